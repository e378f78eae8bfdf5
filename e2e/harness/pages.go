package harness

import (
	"strings"
)

// Block is a fenced block, with the line of its opening fence.
type Block struct {
	Line int
	Text string
}

func FencedBlocks(text, tag string) []Block {
	var out []Block
	var b *Block
	for i, line := range strings.Split(text, "\n") {
		switch {
		case b == nil && strings.TrimSpace(line) == "```"+tag:
			b = &Block{Line: i + 1}
		case b != nil && strings.TrimSpace(line) == "```":
			out = append(out, *b)
			b = nil
		case b != nil:
			b.Text += line + "\n"
		}
	}
	return out
}
