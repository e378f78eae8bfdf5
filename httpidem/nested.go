package httpidem

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// ownedKey is the key in a handler's context under which the middleware notes its operation. The
// middleware can be around a handler twice, for example around a router and around a route. The
// inner one must not take the record of the outer one for that of another request.
type ownedKey struct{ prefix, id string }

var (
	errNested = errors.New("httpidem: the middleware is around this handler twice, with different backends: " +
		"give both the same backend, or each its own Config.KeyPrefix")
	errWeakerOuter = errors.New("httpidem: outer middleware has taken this request, and its mode or retention allows a " +
		"second run that the route forbids: set the outer Config.Methods without this method, and the route's with it")
)

// shares reports whether inner middleware with this backend would claim o's record. If o has taken the request only by
// default, the backends may have different modes. Then join decides whether o's mode is safe enough.
func (o *owned) shares(inner Backend) bool {
	return sameRecords(o.m.backend, inner) || o.need == implied && o.m.backend.parts().records == inner.parts().records
}

// join runs the handler under the claim of the outer middleware. It answers 503 instead if the outer one has taken the
// request only by default, and would allow a second run that the route forbids.
func (q *request) join(outer *owned) {
	has, asks := outer.m.service.Terms, q.m.service.Terms
	fitsMode := has.Mode == asks.Mode || has.Mode == operation.Hold && asks.Mode == operation.Lease
	if outer.need == implied && (!fitsMode || has.ClaimRetention() < asks.ClaimRetention()) {
		outer.running.undone.Store(true)
		q.m.warnOnce(q.r, "outer", "gets 503: "+errWeakerOuter.Error())
		q.fail(Unavailable, errWeakerOuter, httpop.StoreUnavailable)
		return
	}
	outer.op.KeepFor(asks.Retention)
	q.run(q.w, q.r)
}
