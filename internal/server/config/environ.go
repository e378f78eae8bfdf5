package config

import (
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/spelling"
)

// envPrefix is the prefix of variables that set directives: HAPAX_MAXMEMORY_POLICY sets
// maxmemory-policy.
const envPrefix = "HAPAX_"

// envTypoEdits is how many edits may lie between a variable and a directive for it to count
// as a typing error. Other variables belong to other programs and are ignored.
const envTypoEdits = 2

// environment applies the variables, sorted by name.
func (l *loader) environment() {
	for _, e := range slices.Sorted(slices.Values(l.in.Environ)) {
		variable, value, _ := strings.Cut(e, "=")
		suffix, ours := strings.CutPrefix(variable, envPrefix)
		if !ours || strings.TrimSpace(value) == "" {
			continue // an empty variable counts as not set
		}
		name := strings.ReplaceAll(strings.ToLower(suffix), "_", "-")
		if d, _ := find(name); d == nil && !slices.Contains(statementNames, name) {
			if best, n := spelling.Nearest(name, names); best != "" && n <= envTypoEdits {
				l.warn("%s is ignored, there is no directive '%s'; did you mean '%s'?", variable, name, best)
			}
			continue
		}
		if isServiceLink(name, value) {
			l.warn("%s is ignored: %s is the address of a service, not a port", variable, value)
			continue
		}
		l.cfg.Variables++
		l.setOutside(variable, name, []string{value})
	}
}

// isServiceLink recognises the variable that Kubernetes adds to every pod for each Service. One named hapax-metrics
// gives HAPAX_METRICS_PORT=tcp://10.0.0.1:9121.
func isServiceLink(name, value string) bool {
	return (name == "port" || strings.HasSuffix(name, "-port")) && strings.Contains(value, "://")
}
