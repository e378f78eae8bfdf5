package acl

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// DefaultUser is the name of the user that every connection begins with.
const DefaultUser = "default"

// User is one user. Connections keep a pointer to it, so a change of its rights reaches all of
// them at once.
type User struct {
	Name   string
	rights atomic.Pointer[Rights]
}

// Rights returns the present rights.
func (u *User) Rights() *Rights { return u.rights.Load() }

func (u *User) give(r *Rights) {
	r.Full = slices.ContainsFunc(r.selectors, func(s selector) bool { return s.full() })
	u.rights.Store(r)
}

// Users are all users of a server. All methods are safe from any goroutine.
type Users struct {
	Default  *User // always there
	Catalog  *Catalog
	Log      Log
	Failures Failures

	mu          sync.Mutex
	byName      map[string]*User
	required    string // requirepass
	allChannels bool   // acl-pubsub-default allchannels
}

// NewUsers returns users of whom only the default user exists. It needs no password and may do
// everything.
func NewUsers(c *Catalog) *Users {
	u := &Users{Default: &User{Name: DefaultUser}, Catalog: c}
	u.byName = map[string]*User{DefaultUser: u.Default}
	u.Log.SetMax(defaultEntries)
	u.Default.give(u.initialDefault())
	return u
}

// initialDefault returns the rights of a default user that no rules describe.
func (u *Users) initialDefault() *Rights {
	r := newRights(u.Catalog, true)
	r.Enabled, r.NoPass = true, u.required == ""
	if !r.NoPass {
		r.passwords = []string{digestOf(u.required)}
	}
	r.selectors[0].allKeys = true
	r.selectors[0].startFrom(true)
	return r
}

// Require makes password the only one of the default user. With "", any password is right. A call
// with the same password as before changes nothing, so that other rules for this user stay.
func (u *Users) Require(password string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if password == u.required {
		return
	}
	u.required = password
	r := u.Default.Rights().clone()
	initial := u.initialDefault()
	r.NoPass, r.passwords = initial.NoPass, initial.passwords
	u.Default.give(r)
}

// AllChannels says whether new users may use all channels (acl-pubsub-default).
func (u *Users) AllChannels(yes bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.allChannels = yes
}

// Get returns a user, or nil.
func (u *Users) Get(name string) *User {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.byName[name]
}

// All returns the users in the order of their names.
func (u *Users) All() []*User {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.SortedFunc(maps.Values(u.byName), func(a, b *User) int { return strings.Compare(a.Name, b.Name) })
}

// Login returns the user if the password is right, otherwise nil. It takes as long for a name that
// does not exist.
func (u *Users) Login(name, password string) *User {
	digest := digestOf(password)
	if user := u.Get(name); user != nil && user.Rights().accepts(digest) {
		return user
	}
	return nil
}

// Set applies rules to a user, all or none. It creates the user if there is none.
func (u *Users) Set(name string, rules []string) error {
	if hasSpaces(name) {
		return redisError("Usernames can't contain spaces or null characters")
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	user := u.byName[name]
	rights := newRights(u.Catalog, u.allChannels)
	if user != nil {
		rights = user.Rights().clone()
	}
	if err := rights.applyAll(rules, u.allChannels); err != nil {
		return err
	}
	if user == nil {
		user = &User{Name: name}
		u.byName[name] = user
	}
	user.give(rights)
	return nil
}

// ruleError is the error for one rule of several.
type ruleError struct {
	rule   string
	word   string // the rule itself, or the part of a selector that is wrong
	number int    // of the rule, from 1
	why    error
}

func (e ruleError) Error() string {
	return "Error in ACL SETUSER modifier '" + e.rule + "': " + e.why.Error()
}

// applyAll stops at the first rule that is wrong.
func (r *Rights) applyAll(rules []string, allChannels bool) error {
	rules, err := joinSelectors(rules)
	if err != nil {
		return err
	}
	for i, rule := range rules {
		if err := r.apply(rule, allChannels); err != nil {
			wrong, inSelector := err.(ruleError)
			if !inSelector {
				wrong = ruleError{rule: rule, word: rule, why: err}
			}
			wrong.number = i + 1
			return wrong
		}
	}
	return nil
}

// joinSelectors joins the words of a selector in parentheses to one rule.
func joinSelectors(words []string) ([]string, error) {
	var rules []string
	for i := 0; i < len(words); i++ {
		from := i
		if strings.HasPrefix(words[i], "(") {
			for !strings.HasSuffix(words[i], ")") {
				if i++; i == len(words) {
					return nil, redisError("Unmatched parenthesis in acl selector starting at '" + words[from] + "'.")
				}
			}
		}
		rules = append(rules, strings.Join(words[from:i+1], " "))
	}
	return rules, nil
}

// Delete removes users and returns how many there were. The default user cannot be removed.
func (u *Users) Delete(names []string) (deleted int, err error) {
	if slices.Contains(names, DefaultUser) {
		return 0, redisError("The 'default' user cannot be removed")
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, name := range names {
		if user := u.byName[name]; user != nil {
			u.remove(user)
			deleted++
		}
	}
	return deleted, nil
}

func (u *Users) remove(user *User) {
	delete(u.byName, user.Name)
	user.rights.Store(&Rights{Deleted: true})
}
