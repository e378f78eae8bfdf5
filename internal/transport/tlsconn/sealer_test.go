package tlsconn

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// sealer encrypts records that a client of crypto/tls never sends, with the keys of such a
// client. The client itself must not write.
type sealer struct {
	*link
	version uint16
	secret  []byte // the client's traffic secret of TLS 1.3
	aead    cipher.AEAD
	iv      []byte
	seq     uint64
}

const (
	alertRecord = 21
	dataRecord  = 23
)

// connectSealer connects a client and takes its keys.
func connectSealer(t *testing.T, version uint16) *sealer {
	var log strings.Builder
	config := clientConfig(version)
	config.KeyLogWriter = &log
	config.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256} // TLS 1.2 only
	s := &sealer{link: connect(t, serverConfig(), config), version: version}
	if version == tls.VersionTLS13 {
		if s.client.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
			t.Skip("this processor has no instructions for AES, so crypto/tls prefers another cipher")
		}
		s.setSecret(logged(t, log.String(), "CLIENT_TRAFFIC_SECRET_0")[1])
		return s
	}
	random := logged(t, log.String(), "CLIENT_RANDOM")
	serverRandom := s.down.first[11:43] // of ServerHello, behind the headers of record and message
	keys := prf(random[1], append(append([]byte("key expansion"), serverRandom...), random[0]...), 40)
	s.setKey(keys[:16], keys[32:36])
	s.seq = 1 // the client has sent Finished with this key
	return s
}

// logged returns the two values of a line in the key log.
func logged(t *testing.T, log, label string) (values [2][]byte) {
	for line := range strings.Lines(log) {
		if words := strings.Fields(line); words[0] == label {
			for i := range values {
				var err error
				values[i], err = hex.DecodeString(words[1+i])
				require.NoError(t, err)
			}
			return values
		}
	}
	require.Fail(t, "not in the key log", label)
	return values
}

// prf is the pseudorandom function of TLS 1.2 (RFC 5246, section 5).
func prf(secret, seed []byte, size int) (out []byte) {
	sum := func(parts ...[]byte) []byte {
		h := hmac.New(sha256.New, secret)
		for _, p := range parts {
			h.Write(p)
		}
		return h.Sum(nil)
	}
	for a := sum(seed); len(out) < size; a = sum(a) {
		out = append(out, sum(a, seed)...)
	}
	return out[:size]
}

// expand derives a key of TLS 1.3 (HKDF-Expand-Label of RFC 8446, section 7.1).
func expand(t testing.TB, secret []byte, label string, size int) []byte {
	label = "tls13 " + label
	info := string([]byte{0, byte(size), byte(len(label))}) + label + "\x00"
	out, err := hkdf.Expand(sha256.New, secret, info, size)
	require.NoError(t, err)
	return out
}

func (s *sealer) setSecret(secret []byte) {
	s.secret = secret
	s.setKey(expand(s.t, secret, "key", 16), expand(s.t, secret, "iv", 12))
}

func (s *sealer) setKey(key, iv []byte) {
	block, err := aes.NewCipher(key)
	require.NoError(s.t, err)
	s.aead, err = cipher.NewGCM(block)
	require.NoError(s.t, err)
	s.iv, s.seq = iv, 0
}

// send sends one record.
func (s *sealer) send(kind byte, content string) {
	seq := binary.BigEndian.AppendUint64(nil, s.seq)
	s.seq++
	var record []byte
	if s.version == tls.VersionTLS13 {
		size := len(content) + 1 + s.aead.Overhead()
		record = []byte{dataRecord, 3, 3, byte(size >> 8), byte(size)}
		nonce := append([]byte(nil), s.iv...)
		for i, b := range seq {
			nonce[4+i] ^= b
		}
		record = s.aead.Seal(record, nonce, append([]byte(content), kind), record)
	} else {
		size := 8 + len(content) + s.aead.Overhead()
		record = append([]byte{kind, 3, 3, byte(size >> 8), byte(size)}, seq...)
		extra := append(seq, kind, 3, 3, byte(len(content)>>8), byte(len(content)))
		record = s.aead.Seal(record, append(s.iv[:4:4], seq[:8]...), []byte(content), extra)
	}
	_, _ = s.up.Write(record)
}

// updateKey announces a new key, split into the given number of records, and uses it.
func (s *sealer) updateKey(records int) {
	const message = "\x18\x00\x00\x01\x01" // KeyUpdate, one byte: the server shall do the same
	for i := range records {
		s.send(handshakeRecord, message[i*len(message)/records:(i+1)*len(message)/records])
	}
	s.setSecret(expand(s.t, s.secret, "traffic upd", 32))
}
