package main

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/hapaxkv/hapax/internal/app/ops"
)

var leadingDays = regexp.MustCompile(`^[-+]?\d{1,6}d`)

// intoSpan reads a duration. It also takes days, as in 7d or 1d12h.
func intoSpan(d *time.Duration) func(string) error {
	return func(text string) (err error) {
		*d, err = time.ParseDuration(leadingDays.ReplaceAllStringFunc(text, func(days string) string {
			n, _ := strconv.Atoi(days[:len(days)-1]) // the pattern has checked it
			return strconv.Itoa(24*n) + "h"
		}))
		if err != nil {
			return errors.New("it must be a time such as 90s, 5m, 2h or 7d")
		}
		return nil
	}
}

// intoMoment reads a time, or how long ago it was.
func intoMoment(t *time.Time) func(string) error {
	return func(text string) (err error) {
		var ago time.Duration
		if intoSpan(&ago)(text) == nil && ago > 0 {
			*t = time.Now().Add(-ago)
			return nil
		}
		*t, err = ops.ParseTime(text)
		if err != nil {
			return fmt.Errorf("%w. You can also give an age, such as 2h or 3d", err)
		}
		return nil
	}
}
