package ops

import (
	"cmp"
	"context"
	"regexp"
	"strings"

	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// Look returns the operation with this key, including its result.
func Look(ctx context.Context, c Store, key string) (Operation, error) { return c.Look(ctx, key) }

var operationID = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)

// IsID reports whether text has the form of the header Hapax-Operation-Id.
func IsID(text string) bool { return operationID.MatchString(text) }

// LookByKeyOrID returns the operation with this key. If there is none, it takes the text for the id of
// an HTTP request or a webhook. prefix is that of the service, or empty for the default.
func LookByKeyOrID(ctx context.Context, c Store, text, prefix string) (Operation, error) {
	o, err := Look(ctx, c, text)
	if err == nil || !IsID(text) || !c.Lacks(ctx, text, err) {
		return o, err
	}
	return Look(ctx, c, digest.RecordKey(cmp.Or(prefix, digest.DefaultPrefix), strings.ToLower(text)))
}
