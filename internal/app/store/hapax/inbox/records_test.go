package hapaxinbox

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

func TestOnlyTheLastPartOfAnEventIsShort(t *testing.T) {
	for _, uri := range []string{"/", strings.Repeat("/", partBytes+1)} {
		e := &inbox.Event{URI: uri, Body: make([]byte, partBytes)}
		fillingBytes := partBytes - len(e.EncodeHead(0))%partBytes
		for _, bodyBytes := range []int{0, 1, fillingBytes - 1, fillingBytes, fillingBytes + 1, fillingBytes + partBytes, 2 * partBytes} {
			e.Body = bytes.Repeat([]byte("1234567"), bodyBytes)[:bodyBytes]
			parts, sizeBytes := split(e)
			var joined []byte
			for i, part := range parts {
				require.Equal(t, i == len(parts)-1, len(part.([]byte)) != partBytes, "part %d of %d bytes", i, bodyBytes)
				joined = append(joined, part.([]byte)...)
			}
			require.True(t, bytes.Equal(e.Encode(), joined), bodyBytes)
			require.Equal(t, len(joined), sizeBytes)
		}
	}
}

func TestThePartsOfALongEventShareItsBody(t *testing.T) {
	e := &inbox.Event{Body: make([]byte, 3*partBytes)}
	parts, _ := split(e)
	last := parts[len(parts)-1].([]byte)
	require.Same(t, &e.Body[len(e.Body)-1], &last[len(last)-1])
}
