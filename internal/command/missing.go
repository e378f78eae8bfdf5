package command

import (
	"slices"
	"strings"
)

// missingNames are the commands of Redis up to 8.10 and of Valkey up to 9.1. Names that are
// also in the table are ignored. A name that ends in a dot is a module of Redis 8 and
// stands for all of its commands.
const missingNames = `
commandlog hotkeys migrate replconf restore-asking
client|capa client|import-source memory|malloc-stats module|load module|loadex module|unload
clusterscan trimslots
commandlog|get commandlog|help commandlog|len commandlog|reset
hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop
cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations cluster|migrateslots cluster|migration
cluster|slot-stats cluster|syncslots
sentinel|config sentinel|debug sentinel|flushconfig sentinel|info-cache sentinel|is-master-down-by-addr sentinel|monitor
sentinel|pending-scripts sentinel|remove sentinel|reset sentinel|set sentinel|simulate-failure
sentinel|get-primary-addr-by-name sentinel|is-primary-down-by-addr sentinel|primaries sentinel|primary
script|debug script|show
blmovem himport lmovem

pfdebug pfselftest
vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim
arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop
arring arscan arseek arset
bf. cf. cms. ft. json. tdigest. topk. ts.
`

var missing = func() map[string]bool {
	set := map[string]bool{}
	for name := range strings.FieldsSeq(missingNames) {
		set[name] = true
	}
	return set
}()

// Missing reports whether Redis or Valkey has this command and Hapax does not. Case does
// not matter. A subcommand is written as "memory|malloc-stats".
func Missing(name string) bool {
	name = strings.ToLower(name)
	module := name[:strings.IndexByte(name, '.')+1] // "" if there is no dot
	return missing[name] || missing[module]
}

// missingCategories are the ACL categories of Redis 8 that have only missing commands.
var missingCategories = []string{"@array", "@bloom", "@cms", "@cuckoo", "@json", "@search", "@tdigest", "@timeseries", "@topk"}

// missingInRules is Missing for what an access rule names. That may also be a category, or a first argument
// of a command without subcommands, as in replconf|ack.
func missingInRules(name string) bool {
	container, _, _ := strings.Cut(name, "|")
	return Missing(name) || slices.Contains(missingCategories, name) || Missing(container) && !strings.Contains(missingNames, container+"|")
}

// missingNote tells the client that it made no typing error: the command exists in Redis,
// but not here. The note follows the error text of Redis, because clients compare the
// beginning.
func missingNote(name string) string {
	if !Missing(name) {
		return ""
	}
	return "(Hapax does not have " + strings.ToUpper(strings.Replace(name, "|", " ", 1)) + ")"
}
