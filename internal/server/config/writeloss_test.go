package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/server/config"
)

const stockLines = "appendonly no\nappendfsync everysec\n"

func durability(c *config.Config) string { return c.Text("appendonly") + " " + c.Text("appendfsync") }

func TestStockLinesCountOnlyIfTheUserMeansThem(t *testing.T) {
	for _, c := range []struct {
		file, env, flags, want string
		notes                  int
	}{
		{file: stockLines, want: "yes always", notes: 2},
		{file: stockLines + "save 900 1\n", want: "yes always", notes: 2},
		{file: "include stock.conf\n", want: "yes always", notes: 2},
		{file: stockLines, flags: "--appendonly yes", want: "yes always", notes: 1},
		{file: "appendfsync everysec\nsave \"\"\n", want: "yes always", notes: 1},
		{file: stockLines + "save \"\"\n", flags: "--appendonly yes", want: "yes always", notes: 1},
		{file: "appendfsync no\n", want: "yes no"},
		{file: stockLines + "allow-write-loss yes\n", want: "no everysec"},
		{file: stockLines, flags: "--allow-write-loss yes", want: "no everysec"},
		{file: stockLines, env: "HAPAX_ALLOW_WRITE_LOSS=yes", want: "no everysec"},
		{file: stockLines + "save \"\"\n", want: "no everysec"},
		{file: stockLines + "save \"\"\n", flags: "--save 60 1", want: "no everysec"},
		{file: stockLines, flags: `--save ""`, want: "yes always", notes: 2},
		{file: stockLines, flags: "--appendonly no", want: "no always", notes: 1},
		{file: stockLines, env: "HAPAX_APPENDFSYNC=everysec", want: "yes everysec", notes: 1},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			w := world{env: strings.Fields(c.env), files: map[string]string{"/etc/hapax/a.conf": c.file, "/etc/hapax/stock.conf": stockLines}}
			got, err := w.load(strings.Fields("a.conf " + c.flags)...)
			require.NoError(t, err)
			require.Equal(t, c.want, durability(got))
			require.Len(t, got.Notes, c.notes)
			for _, note := range got.Notes {
				require.Regexp(t, `^\S+\.conf:\d: append.* add allow-write-loss yes$`, note)
			}

			rewritten := got.Rewrite([]byte(c.file), nil)
			_, err = got.ReadBack(rewritten)
			require.NoError(t, err)
			w.env, w.files["/etc/hapax/a.conf"] = nil, string(rewritten)
			again, err := w.load("a.conf")
			require.NoError(t, err)
			require.Equal(t, c.want, durability(again), "%s", rewritten)
			if c.want == "yes always" {
				require.NotContains(t, string(rewritten), "allow-write-loss")
			}
		})
	}
}

func TestRewriteKeepsTheLogBesideAnIncludedStockFile(t *testing.T) {
	for _, file := range []string{"include stock.conf\n", "appendonly yes\nappendfsync always\ninclude stock.conf\n"} {
		w := world{files: map[string]string{"/etc/hapax/a.conf": file, "/etc/hapax/stock.conf": stockLines}}
		c, err := w.load("a.conf")
		require.NoError(t, err)
		c, err = c.Set([][2]string{{"appendfsync", "everysec"}})
		require.NoError(t, err)
		w.files["/etc/hapax/a.conf"] = string(c.Rewrite([]byte(file), nil))
		again, err := w.load("a.conf")
		require.NoError(t, err)
		require.Equal(t, "yes everysec", durability(again), w.files["/etc/hapax/a.conf"])
	}
}
