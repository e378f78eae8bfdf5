package httpidem

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"hash/maphash"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/sqltable"
)

// takeScope returns false if it has refused the request. Only the log gets the reason, not the client.
func (q *request) takeScope() bool {
	if q.m.SharedScope {
		return true
	}
	var err error
	q.scope, err = q.m.Scope(q.r)
	if err == nil {
		err = q.checkScope()
	}
	_, own := errors.AsType[*Problem](err)
	switch {
	case err == nil:
		q.compareHost()
		return true
	case own:
		return q.refuse(httpop.UnknownCaller, err)
	case isOutage(err):
		q.m.log().ErrorContext(q.r.Context(), "httpidem: "+nameOf(q.r)+" gets 503, because Config.Scope has met an outage", "error", err)
		q.fail(Unavailable, err, httpop.StoreUnavailable)
		return false
	}
	q.m.log().WarnContext(q.r.Context(), "httpidem: "+nameOf(q.r)+" gets 403, because Config.Scope has returned no caller", "error", err)
	return q.refuse(httpop.UnknownCaller, err)
}

// checkScope refuses a scope that all callers without an id would share, and warns if they might.
func (q *request) checkScope() error {
	const advice = "Return an error if the id is missing. If the scope is right, set Config.VerbatimScope"
	lost, refused := digest.LostCallerID(q.scope)
	switch {
	case q.scope == "":
		return errors.New("httpidem: the scope is empty")
	case lost == "", q.m.VerbatimScope:
	case refused:
		return fmt.Errorf("httpidem: the scope has %s in place of an id, so callers without one would get each other's responses. %s", lost, advice)
	default:
		q.m.warnOnce(q.r, lost, "has a scope with "+lost+". If that stands for the caller's id, callers get each other's responses. "+advice)
	}
	return nil
}

// isOutage reports whether an error says nothing about the caller. After 403, a client would give up
// an operation that may have run.
func isOutage(err error) bool {
	if err == nil {
		return false
	}
	// The states of SQL for a failed connection, a lack of resources, a cancelled statement and a shutdown.
	state := sqltable.State(err)
	if strings.HasPrefix(state, "08") || strings.HasPrefix(state, "53") || strings.HasPrefix(state, "57") {
		return true
	}
	if request, ok := errors.AsType[*url.Error](err); ok && request.Op != "parse" {
		return true
	}
	if network, ok := errors.AsType[net.Error](err); ok && network.Timeout() {
		return true
	}
	return errors.As(err, new(*net.OpError)) || errors.As(err, new(*net.DNSError)) || leader.Unconnected(err) || leader.Changes(err) ||
		leader.HasCode(err, "MOVED") || slices.ContainsFunc(outages, func(outage error) bool { return errors.Is(err, outage) })
}

var outages = []error{
	context.DeadlineExceeded, syscall.ECONNREFUSED, syscall.ECONNRESET, driver.ErrBadConn, sql.ErrConnDone, hapax.ErrUncertain, hapax.ErrStoreUnavailable,
}

// recentHosts has 32 bits of the hash of a scope, and 32 of its host, for some recent callers. It needs no lock.
type recentHosts [1024]atomic.Uint64

var hostSeed = maphash.MakeSeed()

// compareHost only warns: two hosts may be two tenants, or two names of one service that a retry may use.
func (q *request) compareHost() {
	hosts, name := q.m.hosts, hostName(q.r)
	if hosts == nil || name == "" {
		return
	}
	scope := maphash.String(hostSeed, q.scope)
	now := scope>>32<<32 | maphash.String(hostSeed, name)>>32
	before := hosts[scope%uint64(len(hosts))].Swap(now)
	if before != now && before>>32 == now>>32 {
		q.m.warnOnce(q.r, "hosts", "has a scope that was also seen at another host. If each host has its own users, "+
			"they get each other's responses: return the host from Config.Scope too. If not, set a Config.Route that returns empty text")
	}
}

// hostName returns "" for an IP address and for localhost, which name no tenant.
func hostName(r *http.Request) string {
	name, _, _ := strings.Cut(strings.ToLower(r.Host), ":")
	if name == "localhost" || strings.HasPrefix(name, "[") || strings.Trim(name, "0123456789.") == "" {
		return ""
	}
	return name
}

// mayCompareHost reports whether the user may have made the host a part of the fingerprint.
func (c *Config) mayCompareHost() bool {
	return c.Route != nil || c.Fingerprint != nil ||
		slices.ContainsFunc(c.FingerprintHeaders, func(name string) bool { return strings.HasSuffix(name, "-Host") })
}

func nameOf(r *http.Request) string { return r.Method + " " + r.URL.EscapedPath() }
