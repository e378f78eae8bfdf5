package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

func TestRepeatedFiltersOfEventsAllCount(t *testing.T) {
	cmd := new(cobra.Command)
	selection := addSelection(cmd)
	require.NoError(t, cmd.ParseFlags(strings.Fields("--type a --type b --url /a --url /b --status 500 --status 4xx --sender-id 1 --sender-id 2")))
	s, err := selection(nil)
	require.NoError(t, err)
	matches := func(kind, url, id string, status int) bool {
		return s.Matches(inbox.Entry{Type: kind, URL: url, SenderID: id, Progress: inbox.Progress{}.With(inbox.Attempt{Status: status})})
	}
	require.True(t, matches("a", "/a", "1", 500))
	require.True(t, matches("b", "/b", "2", 404))
	require.False(t, matches("c", "/a", "1", 500))
	require.Error(t, cmd.ParseFlags([]string{"--type="}))
}

func TestAReplacedFilterGetsAWarning(t *testing.T) {
	for line, warns := range map[string]bool{
		"inbox list --state dead --state waiting": true, "inbox pause --route /a --route /b": true, "inbox drop --older 1h --older 2h": true,
		"ops list --label a --label b": true, "ops resolve-many --route /a --route /b": true,
		"inbox list --state dead --state dead": false, "inbox list --type a --type b": false,
	} {
		var stderr strings.Builder
		cmd, flags, err := newRoot().Find(strings.Fields(line))
		require.NoError(t, err)
		cmd.SetErr(&stderr)
		require.NoError(t, cmd.ParseFlags(flags))
		require.Equal(t, warns, strings.Contains(stderr.String(), "takes one value"), line)
	}
}
