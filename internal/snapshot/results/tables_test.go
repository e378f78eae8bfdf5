package results

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
)

// contents make about n bytes of different kinds.
var contents = map[string]func(rnd *rand.Rand, n int) []byte{
	"JSON": payment,
	"hex":  hexDigits,
	"base64": func(rnd *rand.Rand, n int) []byte {
		return base64.StdEncoding.AppendEncode(nil, randomBytes(rnd, n))[:n]
	},
	"Chinese": func(rnd *rand.Rand, n int) (b []byte) {
		for len(b) < n {
			b = fmt.Appendf(b, "%c", 0x4e00+rnd.IntN(500))
		}
		return b
	},
	"noise":       randomBytes,
	"noise twice": func(rnd *rand.Rand, n int) []byte { return bytes.Repeat(randomBytes(rnd, n/2+1), 2) },
	"one byte":    func(_ *rand.Rand, n int) []byte { return make([]byte, n) },
}

func randomBytes(rnd *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(rnd.Uint32())
	}
	return b
}

// Each block is an ordinary frame for the library's decoder, and its encoder wrote the older files.
func TestFramesAreOrdinaryZstd(t *testing.T) {
	plain, err := zstd.NewReader(nil)
	require.NoError(t, err)
	defer plain.Close()
	var p Packer
	var u unpacker
	for _, name := range []string{"JSON", "hex", "noise", "Chinese", "one byte", "base64", "noise twice", "JSON"} {
		rnd := rand.New(rand.NewPCG(1, 2))
		for i := range 200 {
			sizes := []int{1 + i, 924 + i, 1 + rnd.IntN(6000), mostSplitBytes - 100 + i}
			for _, n := range sizes {
				records := contents[name](rnd, n)
				packed := p.pack(nil, records)
				got, err := plain.DecodeAll(packed, nil)
				require.True(t, err == nil && bytes.Equal(records, got), "%s, %d bytes: %v", name, n, err)
				for _, payload := range [][]byte{packed, encoder().EncodeAll(records, nil)} {
					got, err = u.unpack(make([]byte, 0, len(records)), payload, len(records))
					require.True(t, err == nil && bytes.Equal(records, got), "%s, %d bytes: %v", name, n, err)
				}
			}
		}
	}
}

// descriptionIn returns the description of a frame's Huffman table, or "".
func descriptionIn(packed []byte) string {
	var f frame
	if !f.split(packed) || !f.coded {
		return ""
	}
	return string(f.literals[:tableBytes(f.literals[0])])
}

func TestBlocksShareTablesAndGrowLittle(t *testing.T) {
	const blocks, blockBytes = 400, 3300
	var p Packer
	var u unpacker
	for _, name := range []string{"JSON", "Chinese", "base64", "hex"} {
		rnd, tables, packedBytes, ownBytes := rand.New(rand.NewPCG(3, 4)), map[string]bool{}, 0, 0
		for i := range blocks {
			records := contents[name](rnd, blockBytes)
			packed := p.pack(nil, records)
			packedBytes, ownBytes = packedBytes+len(packed), ownBytes+len(encoder().EncodeAll(records, nil))
			_, err := u.unpack(make([]byte, 0, len(records)), packed, len(records))
			require.NoError(t, err)
			if i >= blocks/2 {
				tables[descriptionIn(packed)] = true
			}
		}
		require.Less(t, packedBytes, ownBytes+ownBytes/10, name)
		require.Less(t, len(tables), blocks/20, name)
		require.Contains(t, tables, string(p.description), name)
		require.True(t, u.keeps(p.description), name)
	}
}

func (u *unpacker) keeps(description []byte) bool {
	for _, t := range u.kept {
		if bytes.Equal(t.description, description) {
			return true
		}
	}
	return false
}

func TestEachBlockIsReadWithItsOwnTable(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	var records, packed [3 * mostTables][]byte
	for i := range records {
		records[i] = payment(rnd, 3000)
		packed[i] = new(Packer).pack(nil, records[i])
	}
	var u unpacker
	for range 2000 {
		i := rnd.IntN(len(records))
		for range 1 + rnd.IntN(2) {
			got, err := u.unpack(make([]byte, 0, len(records[i])), packed[i], len(records[i]))
			require.True(t, err == nil && bytes.Equal(records[i], got), err)
		}
	}
	require.Len(t, u.kept, mostTables)
}

// A block whose checksum is right may still have any bytes. The unpacker must make nothing else of them than the library does.
func TestChangedFrameIsNotMisread(t *testing.T) {
	records := payment(rand.New(rand.NewPCG(7, 8)), 3000)
	packed := new(Packer).pack(nil, records)
	require.NotEmpty(t, descriptionIn(packed))
	var u unpacker
	for bit := range 8 * len(packed) {
		flipped := bytes.Clone(packed)
		flipped[bit/8] ^= 1 << (bit % 8)
		for _, payload := range [][]byte{flipped, packed[:bit/8], packed} {
			want, refused := decoder().DecodeAll(payload, make([]byte, 0, len(records)))
			got, err := u.unpack(make([]byte, 0, len(records)), payload, len(records))
			if refused == nil {
				require.True(t, err == nil && bytes.Equal(want, got), "bit %d: %v", bit, err)
			} else if err == nil { // the unpacker does not use the sizes in the frame's header
				require.Equal(t, records, got, "bit %d", bit)
			}
		}
	}
}
