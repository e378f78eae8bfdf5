package claim

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func someToken() [TokenBytes]byte {
	return [TokenBytes]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 255}
}

func someOptions() Options {
	return Options{Fingerprint: []byte("fp"), Attempt: bytes.Repeat([]byte("a"), 16), Label: []byte("l"), Hold: true}
}

// The bytes of the format. If this test fails, existing logs and snapshots can no longer
// be read.
func TestRecordFixtures(t *testing.T) {
	t.Parallel()
	const token = "000102030405060708090a0b0c0d0eff"
	for name, fixture := range map[string]struct {
		record Record
		hex    string
	}{
		"claimed": {
			Record{State: Claimed, RetainMilli: DefaultRetainMilli, Fence: 0x0102030405, MomentMilli: 1_800_000_000_000, Token: someToken()},
			"f14444" + "01" + "01" + "00840c24" + "0504030201000000" + "00505c18a3010000" + token,
		},
		"accepted": {
			Record{State: Accepted, RetainMilli: MaxRetainMilli, Fence: MaxFence, MomentMilli: 1_800_000_000_001, Token: someToken()},
			"f14444" + "01" + "02" + "00c87e9a" + "ffffffffffffff7f" + "01505c18a3010000" + token,
		},
		"held, with all options": {
			Record{State: Claimed, RetainMilli: 1, Fence: 1, Token: someToken(), Options: someOptions()},
			"f14444" + "02" + "01" + "01000000" + "0100000000000000" + "0000000000000000" + token +
				"01" + "02" + "10" + "0100" + "6670" + "61616161616161616161616161616161" + "6c",
		},
		"released": {
			Record{State: Released, RetainMilli: 1, Fence: 1, Token: someToken(), Fingerprint: []byte("fp")},
			"f14444" + "02" + "03" + "01000000" + "0100000000000000" + "0000000000000000" + token + "00" + "02" + "00" + "0000" + "6670",
		},
		"with a result": {
			Record{State: Accepted, RetainMilli: 1, Fence: 1, Token: someToken(), HasResult: true, Result: []byte("ok")},
			"f14444" + "02" + "02" + "01000000" + "0100000000000000" + "0000000000000000" + token + "02" + "00" + "00" + "0000" + "6f6b",
		},
		"least": {
			Record{State: Claimed, RetainMilli: 1, Fence: 1},
			"f14444" + "01" + "01" + "01000000" + "0100000000000000" + "0000000000000000" + "00000000000000000000000000000000",
		},
	} {
		t.Run(name, func(t *testing.T) {
			encoded := Append(nil, &fixture.record)
			require.Equal(t, fixture.hex, hex.EncodeToString(encoded))
			require.Len(t, encoded, fixture.record.Size())
			decoded, err := Decode(encoded)
			require.NoError(t, err)
			require.Equal(t, fixture.record, decoded)
		})
	}
}

func TestMalformed(t *testing.T) {
	t.Parallel()
	good := Append(nil, &Record{State: Accepted, RetainMilli: 1000, Fence: 7, MomentMilli: 5, Token: someToken()})
	bad := map[string][]byte{
		"nothing":           nil,
		"a string":          []byte("hello, this is some value of 41 bytes ..."),
		"last byte missing": good[:RecordBytes-1],
		"a byte too many":   append(bytes.Clone(good), 0),
		"only magic":        good[:3],
	}
	f := func(name string, edit func(b []byte)) {
		b := bytes.Clone(good)
		edit(b)
		bad[name] = b
	}
	f("magic 0", func(b []byte) { b[0]++ })
	f("magic 1, an IDEM record's", func(b []byte) { b[1] = 'I' })
	f("magic 2", func(b []byte) { b[2] = 'd' })
	f("version 0", func(b []byte) { b[versionAt] = 0 })
	f("version 2", func(b []byte) { b[versionAt] = 2 })
	f("state 0", func(b []byte) { b[stateAt] = 0 })
	f("state 3", func(b []byte) { b[stateAt] = 3 })
	f("no retention", func(b []byte) { binary.LittleEndian.PutUint32(b[retainAt:], 0) })
	f("retention over 30 days", func(b []byte) { binary.LittleEndian.PutUint32(b[retainAt:], MaxRetainMilli+1) })
	f("no fence", func(b []byte) { binary.LittleEndian.PutUint64(b[fenceAt:], 0) })
	f("fence 2^63", func(b []byte) { binary.LittleEndian.PutUint64(b[fenceAt:], 1<<63) })
	f("moment before 1970", func(b []byte) { binary.LittleEndian.PutUint64(b[momentAt:], math.MaxUint64) })
	f("moment over 2^62", func(b []byte) { binary.LittleEndian.PutUint64(b[momentAt:], maxMomentMilli+1) })
	require.Len(t, bad["a string"], RecordBytes)
	for name, b := range bad {
		_, err := Decode(b)
		require.ErrorIs(t, err, ErrBadRecord, name)
	}
	f("moment of 2^62", func(b []byte) { binary.LittleEndian.PutUint64(b[momentAt:], maxMomentMilli) })
	latest, err := Decode(bad["moment of 2^62"])
	require.NoError(t, err)
	require.Positive(t, latest.DeadlineMilli())
}

func TestMalformedExtension(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(r *Record){
		"a long fingerprint":            func(r *Record) { r.Fingerprint = make([]byte, 129) },
		"a short attempt":               func(r *Record) { r.Attempt = make([]byte, 15) },
		"a long attempt":                func(r *Record) { r.Attempt = make([]byte, 129) },
		"a long label":                  func(r *Record) { r.Label = make([]byte, 513) },
		"a long result":                 func(r *Record) { r.State, r.HasResult, r.Result = Accepted, true, make([]byte, 4<<20+1) },
		"a result before ACCEPT":        func(r *Record) { r.HasResult = true },
		"bytes after the label":         func(r *Record) { r.Result = []byte("x") },
		"released with nothing to keep": func(r *Record) { r.State, r.Fingerprint, r.Attempt = Released, nil, nil },
		"state 4":                       func(r *Record) { r.State = 4 },
	} {
		r := Record{State: Claimed, RetainMilli: 1, Fence: 1, Options: someOptions()}
		edit(&r)
		_, err := Decode(Append(nil, &r))
		require.ErrorIs(t, err, ErrBadRecord, name)
	}
	good := Append(nil, &Record{State: Claimed, RetainMilli: 1, Fence: 1, Options: someOptions()})
	for length := range len(good) {
		_, err := Decode(good[:length])
		require.ErrorIs(t, err, ErrBadRecord, length)
	}
	good[flagsAt] |= 4
	_, err := Decode(good)
	require.ErrorIs(t, err, ErrBadRecord, "an unknown flag")
}

func TestTokenOK(t *testing.T) {
	t.Parallel()
	for length, want := range map[int]bool{0: false, 1: true, 32: true, 128: true, 129: false, 1 << 20: false} {
		require.Equal(t, want, TokenOK(make([]byte, length)), length)
	}
}

// Each input is either refused, or is exactly what Append writes for the decoded record.
// So no two inputs mean the same record.
func FuzzDecode(f *testing.F) {
	f.Add([]byte{})
	f.Add(Append(nil, &Record{State: Accepted, RetainMilli: 1, Fence: 1, Options: someOptions(), HasResult: true, Result: []byte("ok")}))
	f.Add(Append(nil, &Record{State: Claimed, RetainMilli: 1, Fence: 1}))
	f.Add(Append(nil, &Record{State: Accepted, RetainMilli: MaxRetainMilli, Fence: MaxFence, MomentMilli: maxMomentMilli, Token: someToken()}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := Decode(b)
		if err != nil {
			return
		}
		require.True(t, inBounds(&r), "%+v", r)
		require.Equal(t, b, Append(nil, &r))
	})
}

// Every record within bounds survives encoding and decoding.
func FuzzEncode(f *testing.F) {
	f.Add([]byte("before"), true, int64(1000), int64(5), int64(1_800_000_000_000), []byte("0123456789abcdef"))
	f.Fuzz(func(t *testing.T, before []byte, accepted bool, retainMilli, fence, momentMilli int64, token []byte) {
		r := Record{State: Claimed, RetainMilli: retainMilli, Fence: fence, MomentMilli: momentMilli}
		if accepted {
			r.State = Accepted
		}
		copy(r.Token[:], token)
		if !inBounds(&r) {
			return
		}
		b := Append(bytes.Clone(before), &r)
		require.True(t, bytes.HasPrefix(b, before))
		got, err := Decode(b[len(before):])
		require.NoError(t, err)
		require.Equal(t, r, got)
	})
}

func inBounds(r *Record) bool {
	return (r.State == Claimed || r.State == Accepted || r.State == Released) && r.RetainMilli >= 1 && r.RetainMilli <= MaxRetainMilli &&
		r.Fence >= 1 && r.MomentMilli >= 0 && r.MomentMilli <= 1<<62
}
