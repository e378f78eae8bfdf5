// Package cause names why a snapshot is taken. The commands, the server and the engine all use these names.
package cause

// Cause is why a snapshot is taken.
type Cause uint8

const (
	None Cause = iota

	// Somebody wants a file to copy.
	Save
	BgSave
	Shutdown // the process waits for it, so it does not pause
	Rule

	// The log or the disk needs one.
	Rewrite
	Growth
	Expired
	Loaded
	Purge
	Repair

	// Another node needs one.
	Member
	Relief

	// The next start needs one.
	Damage
	Retry
	Found
	Leave
	Amend
)

// Purpose is what a snapshot is needed for.
type Purpose uint8

const (
	ForStart Purpose = iota // the next start loads it
	ForUser
	ForUpkeep // Redis calls this a rewrite of the log
	ForNode
)

var causes = [...]struct {
	purpose Purpose
	text    string // only for log lines
}{
	Save:     {ForUser, "SAVE"},
	BgSave:   {ForUser, "BGSAVE"},
	Shutdown: {ForUser, "SHUTDOWN"},
	Rule:     {ForUser, "save rule"},
	Rewrite:  {ForUpkeep, "BGREWRITEAOF"},
	Growth:   {ForUpkeep, "log growth"},
	Expired:  {ForUpkeep, "old result files can be removed"},
	Loaded:   {ForUpkeep, "the start had no recent checkpoint"},
	Purge:    {ForUpkeep, "purge"},
	Repair:   {ForUpkeep, "a result file is damaged"},
	Member:   {ForNode, "a new node needs it"},
	Relief:   {ForNode, "a node with a full disk or a damaged file needs it"},
	Damage:   {ForStart, "the newest one is damaged"},
	Retry:    {ForStart, "the last one failed"},
	Found:    {ForStart, "founding a cluster"},
	Leave:    {ForStart, "leaving the cluster"},
	Amend:    {ForStart, "a restore has added records"},
}

// String implements fmt.Stringer.
func (c Cause) String() string { return causes[c].text }

// Purpose returns what a snapshot with this cause is needed for.
func (c Cause) Purpose() Purpose { return causes[c].purpose }
