package dedup_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/dedup"
)

// vector is an entry of testdata/keys.json, which tests in other languages can read too.
type vector struct {
	Name       string `json:"name"`
	Protocol   string `json:"protocol_hex"`
	SenderType string `json:"sender_type_hex"`
	SenderID   string `json:"sender_id_hex"`
	MessageID  string `json:"message_id_hex"`
	Key        string `json:"key"`
}

func vectors(t *testing.T) []vector {
	t.Helper()
	raw, err := os.ReadFile("testdata/keys.json")
	require.NoError(t, err)
	var vs []vector
	require.NoError(t, json.Unmarshal(raw, &vs))
	require.GreaterOrEqual(t, len(vs), 12)
	return vs
}

func unhex(t *testing.T, s string) string {
	t.Helper()
	b, err := hex.DecodeString(s)
	require.NoError(t, err)
	return string(b)
}

func (v vector) message(t *testing.T) dedup.Message {
	return dedup.Message{
		Protocol: unhex(t, v.Protocol), SenderType: unhex(t, v.SenderType),
		SenderID: unhex(t, v.SenderID), MessageID: unhex(t, v.MessageID),
	}
}

// The encoding is written a second time here, in hexadecimal digits.
func TestKeyVectors(t *testing.T) {
	seen := map[string]string{}
	for _, v := range vectors(t) {
		t.Run(v.Name, func(t *testing.T) {
			key, err := v.message(t).Key()
			require.NoError(t, err)
			require.Equal(t, v.Key, key)

			encoding := "000000000000000e" + "68617061782d64656475702d7631"
			for _, part := range []string{v.Protocol, v.SenderType, v.SenderID, v.MessageID} {
				encoding += fmt.Sprintf("%016x", len(part)/2) + part
			}
			require.Equal(t, v.Key, fmt.Sprintf("%x", sha256.Sum256([]byte(unhex(t, encoding)))))

			require.Regexp(t, `^[0-9a-f]{64}$`, key)
			require.Empty(t, seen[key], "two messages share a key")
			seen[key] = v.Name
		})
	}
}

func TestKeyNeedsMessageID(t *testing.T) {
	_, err := dedup.Message{Protocol: "as4", SenderType: "t", SenderID: "s"}.Key()
	require.ErrorIs(t, err, dedup.ErrNoMessageID)
}

func FuzzKeyIsUnambiguous(f *testing.F) {
	f.Add("q", "ab", "c", "m", "q", "a", "bc", "m")
	f.Add("", "", "", "\x00", "", "", "\x00", "")
	f.Fuzz(func(t *testing.T, a, b, c, d, e, g, h, i string) {
		one, two := dedup.Message{Protocol: a, SenderType: b, SenderID: c, MessageID: d}, dedup.Message{Protocol: e, SenderType: g, SenderID: h, MessageID: i}
		k1, err1 := one.Key()
		k2, err2 := two.Key()
		require.Equal(t, d == "", err1 != nil)
		require.Equal(t, i == "", err2 != nil)
		if err1 == nil && err2 == nil {
			require.Equal(t, one == two, k1 == k2)
		}
	})
}
