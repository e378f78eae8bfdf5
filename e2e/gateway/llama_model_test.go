//go:build llama

package gateway

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// ggufFile writes GGUF, the file format of llama.cpp's models.
type ggufFile struct {
	keys, tensors, weights bytes.Buffer
	keyCount, tensorCount  uint64
}

// The format's numbers for the types of values.
const ggufUint32, ggufFloat32, ggufString, ggufArray uint32 = 4, 6, 8, 9

func writeGGUF(to *bytes.Buffer, values ...any) {
	for _, value := range values {
		if text, ok := value.(string); ok {
			writeGGUF(to, uint64(len(text)), []byte(text))
		} else if err := binary.Write(to, binary.LittleEndian, value); err != nil {
			panic(err)
		}
	}
}

func (f *ggufFile) addKey(name string, typeAndValue ...any) {
	f.keyCount++
	writeGGUF(&f.keys, append([]any{name}, typeAndValue...)...)
}

func (f *ggufFile) addTensor(name string, weights []float32, shape ...uint64) {
	const plainFloats = uint32(0)
	f.tensorCount++
	writeGGUF(&f.tensors, name+".weight", uint32(len(shape)), shape, plainFloats, uint64(f.weights.Len()))
	writeGGUF(&f.weights, weights)
}

func (f *ggufFile) String() string {
	const version, alignmentBytes = uint32(3), 32
	var all bytes.Buffer
	writeGGUF(&all, []byte("GGUF"), version, f.tensorCount, f.keyCount, f.keys.Bytes(), f.tensors.Bytes())
	writeGGUF(&all, make([]byte, (alignmentBytes-all.Len()%alignmentBytes)%alignmentBytes), f.weights.Bytes())
	return all.String()
}

// saveTinyModel writes a model of 100 KB that says " word" for ever, so that the tests need no download.
// Its one layer does nothing, and only that token has a weight in the output.
func saveTinyModel(t *testing.T) (path string) {
	const width = 32
	tokens := []any{"<unk>", "<s>", "</s>"}
	for b := range 256 {
		tokens = append(tokens, fmt.Sprintf("<0x%02X>", b))
	}
	tokens = append(tokens, "▁word")

	var f ggufFile
	f.addKey("general.architecture", ggufString, "llama")
	for name, value := range map[string]uint32{"context_length": 4096, "embedding_length": width, "feed_forward_length": width, "block_count": 1, "attention.head_count": 1} {
		f.addKey("llama."+name, ggufUint32, value)
	}
	f.addKey("llama.attention.layer_norm_rms_epsilon", ggufFloat32, float32(1e-5))
	f.addKey("tokenizer.ggml.model", ggufString, "llama")
	f.addKey("tokenizer.ggml.tokens", append([]any{ggufArray, ggufString, uint64(len(tokens))}, tokens...)...)

	ones := slices.Repeat([]float32{1}, width)
	f.addTensor("token_embd", slices.Repeat(ones, len(tokens)), width, uint64(len(tokens)))
	f.addTensor("output", append(make([]float32, width*(len(tokens)-1)), ones...), width, uint64(len(tokens)))
	for _, name := range []string{"output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"} {
		f.addTensor(name, ones, width)
	}
	for _, name := range []string{"attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"} {
		f.addTensor("blk.0."+name, make([]float32, width*width), width, width)
	}
	return harness.SaveFile(t, "tiny.gguf", f.String())
}
