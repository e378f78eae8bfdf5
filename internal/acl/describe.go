package acl

import (
	"slices"
	"strings"
)

// Description is what ACL GETUSER shows.
type Description struct {
	Flags, Passwords []string
	Selectors        []SelectorText // the first has the rules outside of parentheses
}

// SelectorText has the rules of a selector in the form of Redis.
type SelectorText struct{ Commands, Keys, Channels string }

func (r *Rights) Describe() Description {
	d := Description{Flags: r.flags(), Passwords: r.passwords}
	for i := range r.selectors {
		d.Selectors = append(d.Selectors, r.selectors[i].describe())
	}
	return d
}

func (r *Rights) flags() []string {
	flags := []string{"off"}
	if r.Enabled {
		flags[0] = "on"
	}
	if r.NoPass {
		flags = append(flags, "nopass")
	}
	if r.skipsSanitizing {
		flags = append(flags, "skip-sanitize-payload")
	} else {
		flags = append(flags, "sanitize-payload")
	}
	if r.SkipsIdemProtect { // "idem-protect" is not shown: Redis could not load such a line
		flags = append(flags, "skip-idem-protect")
	}
	return flags
}

func (s *selector) describe() SelectorText {
	join := func(rules []string) string { return strings.Join(rules, " ") }
	return SelectorText{Commands: join(s.commandRules()), Keys: join(s.keyRules()), Channels: join(s.channelRules())}
}

func (s *selector) commandRules() []string {
	start := "-@all"
	if s.fromAll {
		start = "+@all"
	}
	return append([]string{start}, s.rules...)
}

func (s *selector) keyRules() (rules []string) {
	if s.allKeys {
		return []string{"~*"}
	}
	for _, k := range s.keys {
		sign := map[Access]string{Read: "%R~", Write: "%W~", Read | Write: "~"}[k.access]
		rules = append(rules, sign+k.pattern)
	}
	return rules
}

func (s *selector) channelRules() (rules []string) {
	if s.allChannels {
		return []string{"&*"}
	}
	for _, pattern := range s.channels {
		rules = append(rules, "&"+pattern)
	}
	return rules
}

func (s *selector) allRules() []string {
	rules := s.keyRules()
	if i := slices.Index(rules, "~*"); i >= 0 && len(rules) > 1 {
		rules[i] = "%RW~*" // a pattern after ~* would be an error
	}
	if !s.allChannels {
		rules = append(rules, "resetchannels")
	}
	return slices.Concat(rules, s.channelRules(), s.commandRules())
}

// Rules returns the rules that give a new user the same rights. A rule may contain any byte.
func (r *Rights) Rules() []string {
	words := r.flags()
	for _, p := range r.passwords {
		words = append(words, "#"+p)
	}
	words = append(words, r.selectors[0].allRules()...)
	for _, s := range r.selectors[1:] {
		rules := s.allRules()
		if slices.ContainsFunc(rules, func(rule string) bool { return strings.HasSuffix(rule, ")") }) {
			rules = []string{strings.Join(rules, " ")} // as a word of its own, this rule would end the selector
		}
		rules[0] = "(" + rules[0]
		rules[len(rules)-1] += ")"
		words = append(words, rules...)
	}
	return words
}

// String returns the rules as ACL LIST shows them.
func (r *Rights) String() string { return joinWords(r.Rules()) }
