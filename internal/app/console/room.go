package console

import (
	"math"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/base/fill"
)

const (
	trendNeeds = 30 * time.Second // of samples
	trendLimit = 30 * 24 * time.Hour
)

// room says how much memory or disk is left.
type room struct {
	Name, Amount, Of string
	Percent          int64 // -1 if it is not known
	Trend            string
	Group            string // its address, if there are several
	warns            bool
}

// memoryWarns reports whether memory is full enough for a warning. Normally the server says so. If it has no limit, its
// rule is applied to our samples of the last minute.
func memoryWarns(samples []sample) bool {
	now := last(samples)
	if now.Memory.MaxBytes.Value > 0 {
		return now.Memory.WarningPercent.Value > 0
	}
	return !slices.ContainsFunc(since(samples, now.at.Add(-fill.Patience)), func(s sample) bool {
		return s.sameRun(now) && fill.Level(fill.Percent(s.Memory.Use())) == 0
	})
}

func memoryRoom(samples []sample) room {
	s := last(samples)
	used, limit := s.Memory.Use()
	r := room{Name: "Memory", Amount: size(used), Of: "of " + size(limit), Percent: -1}
	switch {
	case limit == 0:
		r.Of, r.Trend = "used", "The server has no limit. Set maxmemory to see how long it lasts."
		return r
	case s.Memory.MaxBytes.Value == 0:
		r.Of += " in the machine; maxmemory is not set"
	case s.Memory.Evicts:
		r.Of += ", without the keys that may be evicted"
	}
	r.Percent, r.warns = fill.Percent(used, limit), memoryWarns(samples)
	// Not the resident memory, which grows and falls with the garbage collector.
	use := func(s sample) int64 { return s.Memory.UsedBytes.Value }
	if s.Memory.MaxBytes.Value > 0 {
		use = func(s sample) int64 {
			usedBytes, _ := s.Memory.Use()
			return usedBytes
		}
	}
	r.forecast(samples, limit-used, "Records that expire give memory back.", use)
	return r
}

func diskRoom(samples []sample) room {
	s := last(samples)
	used, free := s.Disk.UsedBytes, s.Disk.FreeBytes.Value
	if !s.Disk.FreeBytes.Known {
		return room{Name: "Disk", Amount: size(used), Of: "in log, snapshot and results", Percent: -1, Trend: "This server does not tell how much is free."}
	}
	r := room{Name: "Disk", Amount: size(free), Of: "free; log, snapshot and results take " + size(used), Percent: s.Disk.Percent.Value}
	r.warns = s.Disk.WarningPercent.Value > 0
	r.forecast(samples, free, "That counts all programs that use this disk.", func(s sample) int64 { return -s.Disk.FreeBytes.Value })
	return r
}

// forecast says when the space will run out, but only if its use has grown through the whole period. It compares the
// lowest use in each third of the period. A line through all samples would mistake one large write, or the log between
// two snapshots, for growth.
func (r *room) forecast(samples []sample, leftBytes int64, relief string, use func(sample) int64) {
	now := last(samples)
	first := len(samples) - 1
	for first > 0 && samples[first-1].sameRun(now) && samples[first].at.Sub(samples[first-1].at) <= freshFor {
		first--
	}
	samples = samples[first:]
	period := now.at.Sub(samples[0].at)
	if period < trendNeeds {
		r.Trend = "The trend needs " + span(trendNeeds) + " of watching."
		return
	}
	low := [3]int64{math.MaxInt64, math.MaxInt64, math.MaxInt64}
	for _, s := range samples {
		third := min(2, 3*s.at.Sub(samples[0].at)/period)
		low[third] = min(low[third], use(s))
	}
	early, late := low[1]-low[0], low[2]-low[1]
	seconds := float64(max(leftBytes, 0)) / float64(early+late) * period.Seconds() * 2 / 3
	switch {
	case early < 0 && late < 0:
		r.Trend = "Use has fallen in the last " + span(period) + "."
	case early <= 0 || late <= 0 || early > 4*late:
		r.Trend = "No steady growth in the last " + span(period) + "."
	case seconds > trendLimit.Seconds():
		r.Trend = "Lasts more than " + span(trendLimit) + " at the rate of the last " + span(period) + "."
	default:
		lasts := max(time.Second, time.Duration(seconds*float64(time.Second)))
		r.Trend = "Lasts about " + span(lasts) + " at the rate of the last " + span(period) + ". " + relief
	}
}
