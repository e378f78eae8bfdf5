package op

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The bytes are frozen. They are the removal of a library.
func TestNoteOfAnotherCommand(t *testing.T) {
	t.Parallel()
	note := Op{Code: Note, Action: OtherCommand, Command: "del", Key: []byte("ann"), Value: []byte("p:1")}
	const name = "\x00\x03del\x03ann\x03p:1"
	encoded := Append(nil, &note)
	require.Equal(t, "\x0f\x00\x0d"+name+"\x00", string(encoded))
	require.Equal(t, Append(nil, &Op{Code: Library, Key: []byte(name)}), encoded)
	var got Op
	require.NoError(t, Decode(encoded, &got))
	require.Equal(t, note, got)

	for _, bad := range []string{"\x00", name[:len(name)-1], name + "x", "\x00\x21" + strings.Repeat("c", 33) + "\x00\x00"} {
		require.Error(t, Decode(Append(nil, &Op{Code: Library, Key: []byte(bad)}), &got), "%q", bad)
	}
	require.Error(t, Decode([]byte{byte(Note), byte(OtherCommand), 0, 0}, &got), "it has only one encoding")
}
