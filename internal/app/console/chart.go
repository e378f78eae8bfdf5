package console

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/app/store"
)

// The size of a chart's viewBox. The style sheet stretches it.
const chartWidth, chartHeight = 600, 100

// measure returns a value for the time between two samples of one run, or false if there is none.
type measure func(before, after sample) (float64, bool)

// perSecond measures a counter. CONFIG RESETSTAT makes it fall.
func perSecond(counter func(store.Traffic) int64) measure {
	return func(before, after sample) (float64, bool) {
		n := counter(after.Traffic) - counter(before.Traffic)
		return float64(n) / after.at.Sub(before.at).Seconds(), n >= 0
	}
}

// commitMilli has no value without writes, because the server's average then stays as it was.
func commitMilli(before, after sample) (float64, bool) {
	return float64(after.Traffic.CommitMicro) / 1000, after.Traffic.LogRecords > before.Traffic.LogRecords
}

func roundTripMilli(_, after sample) (float64, bool) { return after.RoundTrip.Seconds() * 1000, true }

type chart struct {
	Title, Unit, Note string
	Lines             []line
	Values, Times     []string // labels of the axes, from the top and from the left
}

type line struct {
	Name, Class string
	Now, Peak   string
	Path        string
	measure     measure
}

func charts(samples []sample, now time.Time) []chart {
	all := []chart{
		{Title: "Operations", Unit: "per second", Note: "A replay is a retry that gets the first result.", Lines: []line{
			{Name: "New", Class: "first", measure: perSecond(func(t store.Traffic) int64 { return t.New })},
			{Name: "Replays", Class: "second", measure: perSecond(func(t store.Traffic) int64 { return t.Replays })},
		}},
		{Title: "Refused", Unit: "per second", Note: "A conflict is another request under a used key.", Lines: []line{
			{Name: "Conflicts", Class: "conflicts", measure: perSecond(func(t store.Traffic) int64 { return t.Conflicts })},
			{Name: "Errors", Class: "errors", measure: perSecond(func(t store.Traffic) int64 { return t.Errors })},
		}},
		{Title: "Latency", Unit: "milliseconds", Note: "Each write waits for a commit. This is the average.", Lines: []line{
			{Name: "Commit", Class: "first", measure: commitMilli},
			{Name: "Round trip from here", Class: "second", measure: roundTripMilli},
		}},
	}
	window, times := 10*time.Minute, []string{"10 min ago", "5 min ago", "now"}
	switch watched := now.Sub(samples[0].at); {
	case watched < 75*time.Second:
		window, times = time.Minute, []string{"60 s ago", "30 s ago", "now"}
	case watched < 5*time.Minute:
		window, times = 4*time.Minute, []string{"4 min ago", "2 min ago", "now"}
	}
	for i := range all {
		all[i].Times = times
		all[i].draw(since(samples, now.Add(-window-pollEvery)), now, window)
	}
	return all
}

// values returns a value for each sample. It is NaN where the line has a gap: after a restart, a
// change of the leader, an outage, or a time in which nobody looked.
func (l *line) values(samples []sample) (values []float64, peak float64) {
	for i, s := range samples {
		v := math.NaN()
		if i > 0 && s.sameRun(samples[i-1]) && s.at.Sub(samples[i-1].at) <= freshFor {
			if measured, ok := l.measure(samples[i-1], s); ok {
				v, peak = measured, max(peak, measured)
			}
		}
		values = append(values, v)
	}
	return values, peak
}

func (c *chart) draw(samples []sample, now time.Time, window time.Duration) {
	values, top := make([][]float64, len(c.Lines)), 1.0
	for i := range c.Lines {
		var peak float64
		values[i], peak = c.Lines[i].values(samples)
		c.Lines[i].Peak, top = figure(peak), max(top, roundUp(peak))
	}
	c.Values = []string{axisLabel(top), axisLabel(top / 2), "0"}
	for i := range c.Lines {
		var path strings.Builder
		l, drawing := &c.Lines[i], false
		l.Now = "–"
		for j, v := range values[i] {
			if math.IsNaN(v) {
				drawing = false
				continue
			}
			age := now.Sub(samples[j].at)
			x, y := max(0, chartWidth*(1-age.Seconds()/window.Seconds())), chartHeight*(1-v/top)
			if !drawing { // a line without length is drawn as a dot
				fmt.Fprintf(&path, "M%.1f %.1f", x, y)
			}
			fmt.Fprintf(&path, "L%.1f %.1f", x, y)
			drawing = true
			if j == len(samples)-1 && age <= freshFor {
				l.Now = figure(v)
			}
		}
		l.Path = path.String()
	}
}

// roundUp returns the next number that is round, and whose half is round too.
func roundUp(v float64) float64 {
	power := math.Pow(10, math.Floor(math.Log10(max(v, 1))))
	for _, step := range []float64{1, 2, 3, 4, 6, 8} {
		if v <= step*power {
			return step * power
		}
	}
	return 10 * power
}

func axisLabel(v float64) string {
	suffix := ""
	if v >= 1e6 {
		v, suffix = v/1e6, "M"
	} else if v >= 1e3 {
		v, suffix = v/1e3, "k"
	}
	return strconv.FormatFloat(v, 'f', -1, 64) + suffix
}
