package acl

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"sync"
)

const (
	freeFailures = 5 // logins after so many failures wait
	knownSources = 10_000
	knownNames   = 16 // for each address
	ipv6Bits     = 64 // one machine can use all addresses with the same first 64 bits

	firstWaitMilli   int64 = 50
	longestWaitMilli int64 = 1000
	forgottenMilli   int64 = 60_000
)

// Failures counts failed logins by address and user, to slow down guessing. After several of them, each
// further login of this user from this address waits, also one with the right password: otherwise an
// attacker would only wait for the quick answers. The wait is short enough for clients that share user
// and address with a broken one. It does not depend on whether the user exists, so it does not tell that.
// The zero value is ready.
type Failures struct {
	mu   sync.Mutex
	from map[string]*source
}

// source has the failures of one address.
type source struct {
	names       []failed // at most knownNames
	others      failed   // all further names together, so trying many names is slow too
	latestMilli int64
}

type failed struct {
	name        uint64 // its hash, because a name can be long (I12)
	times       int
	latestMilli int64
}

var nameSeed = maphash.MakeSeed()

// of returns the failures that count for a name, and whether they are its own.
func (s *source) of(name uint64, nowMilli int64) (f *failed, own bool) {
	forgotten := func(f failed) bool { return nowMilli-f.latestMilli > forgottenMilli }
	s.names = slices.DeleteFunc(s.names, forgotten)
	if forgotten(s.others) {
		s.others = failed{}
	}
	if i := slices.IndexFunc(s.names, func(f failed) bool { return f.name == name }); i >= 0 {
		return &s.names[i], true
	}
	return &s.others, false
}

// sourceOf returns the part of a peer's address that the peer cannot choose freely.
func sourceOf(addr string) string {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return addr // a Unix socket
	}
	ip := ap.Addr().Unmap().WithZone("")
	if ip.Is6() {
		network, _ := ip.Prefix(ipv6Bits) // never fails with this number of bits
		return network.String()
	}
	return ip.String()
}

// Note counts a failed login.
func (f *Failures) Note(addr, user string, nowMilli int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.from == nil {
		f.from = map[string]*source{}
	}
	from, name := sourceOf(addr), maphash.String(nameSeed, user)
	s := f.from[from]
	if s == nil {
		if len(f.from) >= knownSources {
			f.forget(nowMilli)
		}
		s = &source{}
		f.from[from] = s
	}
	s.latestMilli = nowMilli
	count, own := s.of(name, nowMilli)
	if !own && len(s.names) < knownNames {
		s.names = append(s.names, failed{name: name, times: count.times}) // it may have failed as one of the others
		count = &s.names[len(s.names)-1]
	}
	count.times++
	count.latestMilli = nowMilli
}

// forget makes room for one more address (I12).
func (f *Failures) forget(nowMilli int64) {
	for from, old := range f.from {
		if nowMilli-old.latestMilli > forgottenMilli {
			delete(f.from, from)
		}
	}
	for from := range f.from {
		if len(f.from) < knownSources {
			return
		}
		delete(f.from, from)
	}
}

// WaitMilli returns how long a login of this user from this address has to wait. The wait doubles with
// each failure, up to a second. A minute without failures ends it.
func (f *Failures) WaitMilli(addr, user string, nowMilli int64) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.from) == 0 {
		return 0
	}
	s := f.from[sourceOf(addr)]
	if s == nil {
		return 0
	}
	count, _ := s.of(maphash.String(nameSeed, user), nowMilli)
	over := count.times - freeFailures
	if over < 0 {
		return 0
	}
	return min(firstWaitMilli<<min(over, 10), longestWaitMilli)
}
