//go:build integration && linux && amd64

package architectures

import (
	"debug/elf"
	"debug/gosym"
	"encoding/binary"
	"os"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// isFused reports whether an instruction of arm64 is FMADD, FMSUB, FNMADD or FNMSUB.
func isFused(instruction uint32) bool { return instruction>>24 == 0x1f }

// The compiler for arm64 turns a*b + c into one instruction, also across statements and inlined calls. That rounds
// once where amd64 rounds twice. Only math.FMA does so on both.
func TestNothingIsFusedUnasked(t *testing.T) {
	t.Parallel()
	file, err := elf.Open(arm64Binary(t))
	harness.WantEqual(t, nil, err)
	defer file.Close()
	text := file.Section(".text")
	code, err := text.Data()
	harness.WantEqual(t, nil, err)
	lines, err := file.Section(".gopclntab").Data()
	harness.WantEqual(t, nil, err)
	table, err := gosym.NewTable(nil, gosym.NewLineTable(lines, text.Addr))
	harness.WantEqual(t, nil, err)

	asked := 0
	for _, f := range table.Funcs {
		// The console's floats only draw charts.
		if !strings.HasPrefix(f.Name, module) || strings.HasPrefix(f.Name, module+"/internal/app/console") {
			continue
		}
		for pc := f.Entry; pc < f.End; pc += 4 {
			if !isFused(binary.LittleEndian.Uint32(code[pc-text.Addr:])) {
				continue
			}
			if name, line, _ := table.PCToLine(pc); strings.Contains(sourceLine(name, line), "math.FMA(") {
				asked++
			} else {
				t.Errorf("%s:%d: %s has a fused multiply-add. Put float64() around the product", name, line, f.Name)
			}
		}
	}
	if asked == 0 {
		t.Error("not even the instructions of math.FMA were found")
	}
}

const module = "github.com/hapaxkv/hapax"

// sourceLine returns a line of a file that the binary names, with or without -trimpath.
func sourceLine(name string, number int) string {
	text, err := os.ReadFile(strings.Replace(name, module+"/", "../", 1))
	if err != nil {
		return "" // it is inlined from another module
	}
	return strings.Split(string(text), "\n")[number-1]
}
