package acl

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"slices"
	"strings"
)

var (
	errNoSuchPassword error = redisError("The password you are trying to remove from the user does not exist")
	errHash           error = redisError("The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
)

// Rights are what one user may do. They never change while a user has them.
type Rights struct {
	Full    bool // the user may do everything, so Check is not necessary
	Enabled bool // the user may log in
	NoPass  bool // any password is right
	Deleted bool // the user is gone, and its connections must be closed

	// SkipsIdemProtect: idem-protect does not stop the user. Only its own rule grants this, never
	// +@all: most users have +@all, so the protection would stop nobody.
	SkipsIdemProtect bool

	skipsSanitizing bool     // shown only: RESTORE checks every value
	passwords       []string // SHA-256, in hexadecimal digits
	selectors       []selector
}

// newRights returns the rights of a user without any rules: nothing is allowed.
func newRights(c *Catalog, allChannels bool) *Rights {
	return &Rights{selectors: []selector{newSelector(c, allChannels)}}
}

func (r *Rights) clone() *Rights {
	n := *r
	n.passwords = slices.Clone(r.passwords)
	n.selectors = make([]selector, len(r.selectors))
	for i := range r.selectors {
		n.selectors[i] = r.selectors[i].clone()
	}
	return &n
}

// Open reports whether connections have these rights without a login.
func (r *Rights) Open() bool { return r.Enabled && r.NoPass }

// Check decides about a request: the number of its command, its arguments, and which of these are
// keys and channels. at is the argument that is denied.
func (r *Rights) Check(command int, args [][]byte, names []Names) (why Reason, at int) {
	why = DeniedCommand
	for i := range r.selectors {
		w, a := r.selectors[i].check(command, args, names)
		if w == Allowed {
			return Allowed, 0
		}
		if w > why || w == why && a > at {
			why, at = w, a
		}
	}
	return why, at
}

// ReadsAnyKey is Check for a request that also reads keys that it does not name, as SORT BY does. One
// selector must allow the request and reading every key.
func (r *Rights) ReadsAnyKey(command int, args [][]byte, names []Names) bool {
	return slices.ContainsFunc(r.selectors, func(s selector) bool {
		why, _ := s.check(command, args, names)
		return why == Allowed && (s.allKeys || slices.ContainsFunc(s.keys, func(k keyPattern) bool {
			return k.pattern == "*" && k.access&Read != 0
		}))
	})
}

// Hears reports whether any selector allows a subscription to a channel or pattern.
func (r *Rights) Hears(name string, isPattern bool) bool {
	return slices.ContainsFunc(r.selectors, func(s selector) bool { return s.hears(name, isPattern) })
}

// accepts compares in constant time, so that the response time shows nothing about the password.
func (r *Rights) accepts(digest string) bool {
	same := 0
	for _, p := range r.passwords {
		same |= subtle.ConstantTimeCompare([]byte(p), []byte(digest))
	}
	return r.Enabled && (r.NoPass || same == 1)
}

func digestOf(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

func isDigest(s string) bool {
	return len(s) == 2*sha256.Size && strings.Trim(s, "0123456789abcdef") == ""
}

// apply changes the rights by one rule. Rules for commands, keys and channels go to the first
// selector.
func (r *Rights) apply(rule string, allChannels bool) error {
	c := r.selectors[0].catalog
	switch lower := strings.ToLower(rule); {
	case rule == "":
	case lower == "on":
		r.Enabled = true
	case lower == "off":
		r.Enabled = false
	case lower == "skip-sanitize-payload":
		r.skipsSanitizing = true
	case lower == "sanitize-payload":
		r.skipsSanitizing = false
	case lower == "skip-idem-protect":
		r.SkipsIdemProtect = true
	case lower == "idem-protect":
		r.SkipsIdemProtect = false
	case lower == "nopass", lower == "resetpass":
		r.NoPass, r.passwords = lower == "nopass", nil
	case strings.ContainsRune("><#!", rune(rule[0])):
		return r.changePassword(rule[0], rule[1:])
	case rule[0] == '(' && rule[len(rule)-1] == ')':
		s := newSelector(c, allChannels)
		for inner := range strings.FieldsFuncSeq(rule[1:len(rule)-1], isSpace) {
			if err := s.apply(inner); err != nil {
				return ruleError{rule: rule, word: inner, why: err}
			}
		}
		r.selectors = append(r.selectors, s)
	case lower == "clearselectors":
		r.selectors = r.selectors[:1]
	case lower == "reset":
		*r = *newRights(c, allChannels)
	default:
		return r.selectors[0].apply(rule)
	}
	return nil
}

// changePassword adds (> #) or removes (< !) a password, given itself or as its digest.
func (r *Rights) changePassword(sign byte, password string) error {
	digest := password
	if sign == '>' || sign == '<' {
		digest = digestOf(password)
	} else if !isDigest(digest) {
		return errHash
	}
	i := slices.Index(r.passwords, digest)
	switch {
	case sign == '<' || sign == '!':
		if i < 0 {
			return errNoSuchPassword
		}
		r.passwords = slices.Delete(r.passwords, i, i+1)
		return nil
	case i < 0:
		r.passwords = append(r.passwords, digest)
	}
	r.NoPass = false
	return nil
}

// RandomDigits returns n random hexadecimal digits, for a new password.
func RandomDigits(n int) string {
	b := make([]byte, (n+1)/2)
	_, _ = rand.Read(b) // never fails: it ends the process instead
	return hex.EncodeToString(b)[:n]
}
