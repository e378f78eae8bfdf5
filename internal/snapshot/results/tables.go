package results

import (
	"bytes"
	"math"
	"slices"

	"github.com/klauspost/compress/huff0"
)

// zstd codes the literals of each block with a Huffman table of its own. To build that table took 40% of the time to unpack
// a block. So a packer gives many blocks the same table, and an unpacker keeps the tables that it has built. Each block still
// describes its table, and is an ordinary zstd frame. A dictionary would save more, but would be one more format.

const (
	// sampleBytes is from how many literals a packer learns a table.
	sampleBytes = 64 << 10
	// A new table must save this part of a sample, because readers keep only mostTables.
	newTableDivisor = 20
	// A block gets a table of its own if the shared one needs this part more than the entropy of its literals.
	ownTableDivisor = 10

	mostTables = 16
)

// histogram counts each value of a byte.
type histogram = [256]uint32

// Packer makes the blocks of the codec Small. The writers of one goroutine should share one, so that their files have few
// tables. The zero value is ready.
type Packer struct {
	shared      *huff0.Scratch // nil before the first sample is complete
	description []byte         // of its table
	own         huff0.Scratch

	sample       histogram
	sampledBytes int

	plain, coded []byte
}

// pack appends a zstd frame with the records.
func (p *Packer) pack(dst, records []byte) []byte {
	if len(records) > mostSplitBytes {
		return encoder().EncodeAll(records, dst)
	}
	p.plain = matcher().EncodeAll(records, p.plain[:0])
	var f frame
	if !f.split(p.plain) || f.coded || !p.code(f.literals) {
		return append(dst, p.plain...)
	}
	f.literals, f.coded = p.coded, true
	return f.appendTo(dst)
}

// code makes p.coded of the literals. It returns false if that saves nothing.
func (p *Packer) code(literals []byte) bool {
	var counts histogram
	for _, c := range literals {
		counts[c]++
	}
	p.learn(&counts, len(literals))
	table, description := &p.own, []byte(nil) // its output begins with the description
	p.own.Reuse = huff0.ReusePolicyNone
	if least := entropyBytes(&counts, len(literals)); p.shared != nil && p.shared.EstimateSize(&counts) <= least+least/ownTableDivisor {
		table, description = p.shared, p.description
	}
	streams, _, err := huff0.Compress4X(literals, table)
	p.coded = append(append(p.coded[:0], description...), streams...)
	const longerHeaderBytes = 3
	return err == nil && len(p.coded)+longerHeaderBytes < len(literals)
}

func entropyBytes(counts *histogram, total int) int {
	bits := 0.0
	for _, n := range counts {
		if n > 0 {
			bits += float64(float64(n) * math.Log2(float64(total)/float64(n)))
		}
	}
	return int(bits / 8)
}

// learn adds literals to the sample. After each sample, it changes the shared table if that is worth it.
func (p *Packer) learn(counts *histogram, total int) {
	for c, n := range counts {
		p.sample[c] += n
	}
	if p.sampledBytes += total; p.sampledBytes < sampleBytes {
		return
	}
	sample := p.sample
	p.sample, p.sampledBytes = histogram{}, 0
	for c := range sample {
		sample[c]++ // so the table has a code for every byte
	}
	next := &huff0.Scratch{Reuse: huff0.ReusePolicyMust}
	if next.BuildCTable(&sample) != nil {
		return
	}
	if nextBytes := next.EstimateSize(&sample); p.shared != nil && p.shared.EstimateSize(&sample) <= nextBytes+nextBytes/newTableDivisor {
		return
	}
	if description, err := next.AppendTable(nil); err == nil { // a table for noise has no description
		p.shared, p.description = next, description
	}
}

// unpacker reads zstd frames. It is for one goroutine, and the zero value is ready.
type unpacker struct {
	kept   []table // those that were needed twice, the least used last
	newest table   // so blocks with tables of their own displace none of these

	literals, plain []byte
}

type table struct {
	description []byte
	built       *huff0.Scratch
}

// unpack appends the contentBytes of a frame to buf.
func (u *unpacker) unpack(buf, payload []byte, contentBytes int) ([]byte, error) {
	var f frame
	if contentBytes > mostSplitBytes || !f.split(payload) || !f.coded || !u.decode(&f) {
		return decoder().DecodeAll(payload, buf)
	}
	f.header, f.literals, f.coded = nil, u.literals, false
	u.plain = slices.Grow(f.appendTo(appendWideHeader(u.plain[:0], contentBytes)), slackBytes)
	return decoder().DecodeAll(u.plain, buf)
}

// decode makes u.literals of the coded literals of f.
func (u *unpacker) decode(f *frame) bool {
	if len(f.literals) == 0 || tableBytes(f.literals[0]) >= len(f.literals) {
		return false
	}
	end := tableBytes(f.literals[0])
	built := u.find(f.literals[:end])
	if built == nil {
		return false
	}
	u.literals = slices.Grow(u.literals[:0], f.literalBytes)
	literals, err := built.Decoder().Decompress4X(u.literals[:0:f.literalBytes], f.literals[end:])
	u.literals = u.literals[:f.literalBytes]
	return err == nil && len(literals) == f.literalBytes
}

// find returns the table with this description, or nil if that is malformed.
func (u *unpacker) find(description []byte) *huff0.Scratch {
	if i := slices.IndexFunc(u.kept, func(t table) bool { return bytes.Equal(t.description, description) }); i >= 0 {
		u.kept[i/2], u.kept[i] = u.kept[i], u.kept[i/2] // tables in use stay away from the end
		return u.kept[i/2].built
	}
	if t := u.newest; bytes.Equal(t.description, description) {
		u.kept, u.newest = slices.Insert(u.kept[:min(len(u.kept), mostTables-1)], 0, t), table{}
		return t.built
	}
	built, _, err := huff0.ReadTable(description, u.newest.built)
	if err != nil {
		u.newest = table{}
		return nil
	}
	u.newest = table{append(u.newest.description[:0], description...), built}
	return built
}
