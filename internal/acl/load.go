package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/quotes"
	"github.com/hapaxkv/hapax/internal/base/textfile"
)

// Definitions are users that were read from a configuration and do not exist yet.
type Definitions struct {
	users       *Users
	allChannels bool
	rights      map[string]*Rights
}

// Define returns an empty set of definitions.
func (u *Users) Define() *Definitions {
	u.mu.Lock()
	defer u.mu.Unlock()
	return &Definitions{users: u, allChannels: u.allChannels, rights: map[string]*Rights{}}
}

// Add adds a user with these rules.
func (d *Definitions) Add(name string, rules []string) error {
	if hasSpaces(name) {
		return fmt.Errorf("username '%s' contains invalid characters", name)
	}
	if d.rights[name] != nil {
		return redisError("Duplicate user found. A user can only be defined once in config files")
	}
	r := newRights(d.users.Catalog, d.allChannels)
	d.rights[name] = r
	return r.applyAll(rules, d.allChannels)
}

// Use replaces all users by the definitions. A user that existed before keeps its connections. If
// the default user is not defined, it may do everything, with the password of requirepass.
func (d *Definitions) Use() {
	u := d.users
	u.mu.Lock()
	defer u.mu.Unlock()
	if d.rights[DefaultUser] == nil {
		d.rights[DefaultUser] = u.initialDefault()
	}
	for name, user := range u.byName {
		if d.rights[name] == nil {
			u.remove(user)
		}
	}
	for name, r := range d.rights {
		if u.byName[name] == nil {
			u.byName[name] = &User{Name: name}
		}
		u.byName[name].give(r)
	}
}

// Line returns what ACL LIST will show for a user, or "" if it is not defined.
func (d *Definitions) Line(name string) string {
	if d.rights[name] == nil {
		return ""
	}
	return d.rights[name].Line(name)
}

// Load replaces all users by those of a file, with one "user name rules ..." on each line. With an
// error, nothing has changed. The error names every line that is wrong, but never a password. The
// warnings are about lines that may not say what they seem to.
func (u *Users) Load(path, text string) (warnings []string, err error) {
	d := u.Define()
	var problems strings.Builder
	number := 0
	for line := range strings.Lines(text) {
		number++
		if trimmed := strings.TrimSpace(line); trimmed == "" || trimmed[0] == '#' {
			continue
		}
		words, err := splitWords(line)
		if err != nil {
			fmt.Fprintf(&problems, "%s:%d: %s. ", path, number, err)
		} else if words[0] != "user" || len(words) == 1 {
			fmt.Fprintf(&problems, "%s:%d should start with user keyword followed by the username%s. ", path, number, textfile.Hint(line))
		} else if err := d.Add(words[1], words[2:]); err != nil {
			fmt.Fprintf(&problems, "%s:%d: %s%s. ", path, number, Discreet(err), textfile.Hint(line))
		} else if odd := textfile.Oddity(strings.Join(strings.Fields(line), " ")); odd != "" {
			warnings = append(warnings, fmt.Sprintf("%s:%d has %s, which counts as a part of a name, password or pattern", path, number, odd))
		}
	}
	if problems.Len() > 0 {
		return nil, errors.New(problems.String() + "WARNING: ACL errors detected, no change to the previously active ACL rules was performed")
	}
	if len(d.rights) == 0 {
		warnings = append(warnings, path+" has no users, so the user default may do everything")
	}
	d.Use()
	return warnings, nil
}

// Discreet returns the text of an error of Add for a log. It repeats a word only if that looks like a rule
// without a password.
func Discreet(err error) string {
	var wrong ruleError
	if !errors.As(err, &wrong) {
		return quotes.Printable(strings.TrimSuffix(err.Error(), "."))
	}
	if word := wrong.word; hasSign(word, "+-~%&") && !hasSpaces(word) || wrong.why == errDatabases || nearKeyword(strings.ToLower(word)) {
		return "Error in applying operation '" + quotes.Printable(word) + "': " + wrong.why.Error()
	}
	return fmt.Sprintf("%s (rule %d, which is not shown because it may be a password)", wrong.why, wrong.number)
}

// keywords are the rules that are one word.
var keywords = strings.Fields(`on off nopass resetpass reset allkeys resetkeys allchannels resetchannels allcommands nocommands
	alldbs clearselectors sanitize-payload skip-sanitize-payload idem-protect skip-idem-protect`)

// nearKeyword reports whether word is a keyword, except for at most two neighbouring characters.
func nearKeyword(word string) bool {
	return !hasSign(word, "><#!") && slices.ContainsFunc(keywords, func(keyword string) bool {
		a, b := word, keyword
		for a != "" && b != "" && a[0] == b[0] {
			a, b = a[1:], b[1:]
		}
		for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
			a, b = a[:len(a)-1], b[:len(b)-1]
		}
		return max(len(a), len(b)) <= min(2, len(keyword)-1)
	})
}

// Text returns all users in the form that Load reads. It returns an error if Load would get other users from it.
func (u *Users) Text() (string, error) {
	text, again := u.text(), NewUsers(u.Catalog)
	if _, err := again.Load("line", text); err != nil {
		return "", fmt.Errorf("the users could not be read again: %w", err)
	}
	if again.text() != text {
		return "", errors.New("the users would be read again with other permissions")
	}
	return text, nil
}

func (u *Users) text() string {
	var b strings.Builder
	for _, user := range u.All() {
		b.WriteString(user.String() + "\n")
	}
	return b.String()
}

// String returns the line of ACL LIST.
func (u *User) String() string { return u.Rights().Line(u.Name) }

// Line returns the line of ACL LIST for a user with this name.
func (r *Rights) Line(name string) string {
	return joinWords(append([]string{"user", name}, r.Rules()...))
}
