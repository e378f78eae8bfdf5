package gateway

import (
	"log"
	"log/slog"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
)

var withoutQuotes = upstream.WithoutQuotes

// LibraryLog returns a logger for net/http, whose lines go to to as warnings.
func LibraryLog(to *slog.Logger) *log.Logger { return log.New(warnings{to}, "", 0) }

type warnings struct{ to *slog.Logger }

func (w warnings) Write(line []byte) (int, error) {
	w.to.Warn(withoutQuotes(strings.TrimSpace(string(line))))
	return len(line), nil
}
