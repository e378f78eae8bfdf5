package lint

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/wal/op"
)

// The page about records has a row for each opcode, and for no other.
func TestEveryRecordIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/internals/format/records.md")
	if err != nil {
		t.Fatal(err)
	}
	for code := range 256 {
		var unknown *op.UnknownCodeError
		known := !errors.As(op.Decode([]byte{byte(code)}, new(op.Op)), &unknown)
		if documented := strings.Contains(string(page), fmt.Sprintf("\n| %d | ", code)); documented != known {
			t.Errorf("opcode %d: known %t, documented %t", code, known, documented)
		}
	}
}
