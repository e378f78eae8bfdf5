package ops_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/base/timetext"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

func TestTheSpellingsOfAPeriod(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 5, 1, 30, 0, 0, time.FixedZone("", 3*3600)) // in UTC, it is still the 4th
	for _, c := range []struct {
		text, since, until string
		isInformal         bool
	}{
		{"today", "2027-01-04T00:00:00Z", "2027-01-05T00:00:00Z", true},
		{"Yesterday", "2027-01-03T00:00:00Z", "2027-01-04T00:00:00Z", true},
		{"1w", "2026-12-28T22:30:00Z", "2026-12-28T22:30:00Z", true},
		{"2027-01-03 20:00", "2027-01-03T20:00:00Z", "2027-01-03T20:00:00Z", true},
		{"2027-01-03 20:00:05", "2027-01-03T20:00:05Z", "2027-01-03T20:00:05Z", true},
		{"2027-01-03", "2027-01-03T00:00:00Z", "2027-01-04T00:00:00Z", false},
		{"2027-01-03 20:00 +01:00", "2027-01-03T19:00:00Z", "2027-01-03T19:00:00Z", false},
		{"2027-01-03 20:00:05 UTC", "2027-01-03T20:00:05Z", "2027-01-03T20:00:05Z", false},
		{"1d12h", "2027-01-03T10:30:00Z", "2027-01-03T10:30:00Z", false},
		{"1m", "2027-01-04T22:29:00Z", "2027-01-04T22:29:00Z", false},
	} {
		since, err := ops.ParseSince(c.text, now)
		require.NoError(t, err)
		until, err := ops.ParseUntil(c.text, now)
		require.NoError(t, err)
		require.Equal(t, []string{c.since, c.until}, []string{since.Time.UTC().Format(time.RFC3339), until.Time.UTC().Format(time.RFC3339)}, c.text)
		require.Equal(t, c.isInformal, since.Informal != "", c.text)
		if c.isInformal {
			require.Contains(t, since.Note(), c.since)
			require.Contains(t, until.Note(), c.until)
			_, err := timetext.ParseTimeOrAge(c.text, now)
			require.Error(t, err, "a command that changes things takes %q", c.text)
		}
	}
	for _, text := range []string{"", "0w", "-1w", "99999w", "tomorrow", "2027-01-03 25:00", "20:00"} {
		_, err := ops.ParseUntil(text, now)
		require.ErrorContains(t, err, "is not a time")
	}
}

func TestTheEndOfAPeriodAppliesBeforeTheLimit(t *testing.T) {
	b, ctx := newDiskBench(t), t.Context()
	until := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	paid := func(key string, afterEnd time.Duration) string {
		return b.backdate(b.finished("p:", "ann POST /pay "+key, "r"), until.Add(afterEnd), until.Add(afterEnd+time.Minute))
	}
	paid("later", time.Minute)
	paid("at-the-end", 0)
	last, first, timeless := paid("last", -time.Millisecond), paid("first", -time.Hour), digest.RecordKey("p:", digest.Of("strict"))
	require.NoError(t, b.rdb.Do(ctx, "idem", timeless, "begin", "f", "o ann POST /pay strict", 3600_000).Err())
	require.NoError(t, b.rdb.Do(ctx, "idem", timeless, "complete", "f", "o ann POST /pay strict", "r").Err())
	b.checkpoint()

	s := b.through(&scans{})
	for q, want := range map[*ops.Query][]string{
		{Caller: "ann"}: {last, first, timeless}, {Caller: "ann", Limit: 1}: {last}, {Caller: "ann", Since: until.Add(-time.Minute)}: {last, timeless},
		{Key: "last"}: {last}, {Key: "at-the-end"}: nil, {Key: "strict"}: {timeless},
	} {
		q.Until = until
		found, err := inboxops.FindKey(ctx, s, inboxops.Query{Query: *q}, nil)
		require.NoError(t, err)
		var keys []string
		for _, o := range found.Operations {
			if keys = append(keys, o.Key); o.Key == timeless {
				require.Contains(t, found.TimelessNote(), "outside the period: 1.")
			}
		}
		require.Equal(t, want, keys, "%+v", q)
	}

	events := storetest.Open(t, s.Inbox())
	events.Put("e1")
	entry, _ := events.Entry("e1")
	for want, end := range []time.Time{entry.Received, entry.Received.Add(time.Microsecond)} {
		found, err := inboxops.FindKey(ctx, s, inboxops.Query{Key: "e1", Until: end}, nil)
		require.NoError(t, err)
		require.Len(t, found.Events, want)
	}
}
