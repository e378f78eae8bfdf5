package termtext

import (
	"fmt"
	"time"
)

// Span returns a duration as flags take it, rounded to its two largest units: 45s, 5m10s, 1d12h or 30d.
func Span(d time.Duration) string {
	const names = "dhms"
	units := []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second}
	for i, unit := range units[:len(units)-1] {
		next, finer := units[i+1], units[min(i+2, len(units)-1)]
		if d.Round(finer) < unit {
			continue
		}
		d = d.Round(next)
		if d%unit == 0 {
			return fmt.Sprintf("%d%c", d/unit, names[i])
		}
		return fmt.Sprintf("%d%c%d%c", d/unit, names[i], d%unit/next, names[i+1])
	}
	return max(d, 0).Round(time.Second).String()
}
