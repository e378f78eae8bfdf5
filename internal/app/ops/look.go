package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
)

// Look returns the operation with this key, including its result.
func Look(ctx context.Context, c Store, key string) (Operation, error) { return c.look(ctx, key) }

func (c server) look(ctx context.Context, key string) (Operation, error) {
	o, err := look(ctx, c.Redis(), key)
	return o, explain(err)
}

var operationID = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)

// IsID reports whether text has the form of the header Hapax-Operation-Id.
func IsID(text string) bool { return operationID.MatchString(text) }

// LookByKeyOrID returns the operation with this key. If there is none, it takes the text for the id of
// an HTTP request or a webhook. prefix is that of the service, or empty for the default.
func LookByKeyOrID(ctx context.Context, c Store, text, prefix string) (Operation, error) {
	o, err := Look(ctx, c, text)
	if err == nil || !IsID(text) || !c.lacks(ctx, text, err) {
		return o, err
	}
	return Look(ctx, c, digest.RecordKey(cmp.Or(prefix, digest.DefaultPrefix), strings.ToLower(text)))
}

func (c server) lacks(ctx context.Context, key string, err error) bool {
	if redis.IsPermissionError(err) { // an operator's ACL usually covers only the prefixes of the services
		err = c.Redis().Get(ctx, key).Err()
		return errors.Is(err, redis.Nil) || redis.IsPermissionError(err)
	}
	return errors.Is(err, ErrNotFound)
}

// look uses only pipelines, because package hapax has no other way to use a connection that watches a key.
func look(ctx context.Context, rdb redis.Cmdable, key string) (Operation, error) {
	pipe := rdb.Pipeline()
	idem, dedup := hapax.On(pipe).IdemInfoWithTokens(ctx, key), lookAtClaim(ctx, pipe, key)
	_, _ = pipe.Exec(ctx) // each command has its own error
	record, idemErr := idem.Result()
	claim, dedupErr := dedup()
	switch {
	case idemErr == nil:
		o := fromIdem(key, record)
		return o, o.readIdemResult(ctx, rdb)
	case dedupErr == nil:
		return claim, claim.readThreeKeys(ctx, rdb)
	case errors.Is(idemErr, hapax.ErrNoRecord), errors.Is(dedupErr, hapax.ErrNoRecord):
		return Operation{}, fmt.Errorf("%w: no record has the key %s", ErrNotFound, QuoteKey(key))
	case !noRecord(idemErr):
		return Operation{}, idemErr
	case !noRecord(dedupErr):
		return Operation{}, dedupErr
	}
	return Operation{}, fmt.Errorf("%w: the key %s holds something else than a record of IDEM or DEDUP", ErrNotFound, QuoteKey(key))
}

// noRecord reports whether INFO has found no record of its kind.
func noRecord(err error) bool {
	return errors.Is(err, hapax.ErrNoRecord) || errors.Is(err, hapax.ErrBadRecord) || errors.Is(err, hapax.ErrWrongType)
}

// readIdemResult uses an AWAIT that does not wait. Unlike BEGIN, it cannot create a record.
func (o *Operation) readIdemResult(ctx context.Context, rdb redis.Cmdable) error {
	if o.State != Done {
		return nil
	}
	if o.owner == runOwner {
		return o.readRunReply(ctx, rdb)
	}
	pipe := rdb.Pipeline()
	await := pipe.Do(ctx, "idem", o.Key, "await", o.fingerprint, 0)
	_, _ = pipe.Exec(ctx)
	reply, err := await.StringSlice()
	if err != nil {
		return err
	}
	if len(reply) != 2 {
		return errJustGone
	}
	o.Result = append([]byte{}, reply[1]...)
	return nil
}

var errJustGone = fmt.Errorf("%w: the record has just expired or was removed", ErrNotFound)

// runOwner is the owner in each record of IDEM RUN (docs/format/idem-record.md).
const runOwner = "\xf1RUN"

// readRunReply reads the record itself, because AWAIT answers conflict for a record of RUN.
func (o *Operation) readRunReply(ctx context.Context, rdb redis.Cmdable) error {
	record, err := rdb.Get(ctx, o.Key).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return err
	}
	_, reply, found := strings.Cut(record, o.fingerprint+o.owner)
	if !found {
		return errJustGone
	}
	o.Result = []byte(reply)
	return nil
}

// The first releases of httpidem.Lease kept an operation under three keys: a DEDUP record without
// options, the fingerprint, and the response of each claim after its fingerprint. Later releases use
// the options, and may write the other two keys too, for older instances.
const fingerprintBytes = 64

func (o *Operation) requestKey() string  { return o.Key + ":request" }
func (o *Operation) responseKey() string { return o.Key + ":" + strconv.FormatInt(o.Fence, 10) }

// readThreeKeys adds what the other two keys know, if the operation has them.
func (o *Operation) readThreeKeys(ctx context.Context, rdb redis.Cmdable) error {
	if !o.HTTP() || o.Mode != Lease || o.Result != nil {
		return nil
	}
	for _, key := range []string{o.responseKey(), o.requestKey()} {
		value, err := rdb.Get(ctx, key).Result()
		if err != nil && !errors.Is(err, redis.Nil) {
			return err
		}
		if len(value) > fingerprintBytes {
			o.Result = []byte(value[fingerprintBytes:])
		}
		if len(value) >= fingerprintBytes {
			o.bound = value[:fingerprintBytes]
			break
		}
	}
	return nil
}

// explain adds the access rules that an operator needs to an error that says that they are missing.
func explain(err error) error {
	switch {
	case err == nil:
		return nil
	case redis.HasErrorPrefix(err, "PROTECTED"):
		return fmt.Errorf("%w\nidem-protect is on. To reopen an operation, or to let a strict one run again, the user needs the rules: +delex skip-idem-protect", err)
	case redis.HasErrorPrefix(err, "NOPERM"):
		return fmt.Errorf("%w\nTo list and show, the user needs the rules: %%R~* +idem +dedup +get, and ~PATTERN for the keys of the operations."+
			" To resolve or erase, also: +@transaction +delex +set +pexpire", err)
	}
	return err
}
