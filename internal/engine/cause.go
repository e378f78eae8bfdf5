package engine

// Cause is why a snapshot is taken.
type Cause uint8

const (
	NoCause Cause = iota

	// Somebody wants a file to copy.
	CauseSave
	CauseBgSave
	CauseShutdown // the process waits for it, so it does not pause
	CauseRule

	// The log, the memory or the disk needs one.
	CauseRewrite
	CauseGrowth
	CauseMemory
	CauseExpired
	CauseLoaded
	CauseReadBack
	CausePurge
	CauseHurried

	// Another node needs one.
	CauseMember
	CauseRelief

	CauseDamage
	CauseRetry
	causeFound
	causeLeave
)

// purpose is what a snapshot is needed for.
type purpose uint8

const (
	forStart purpose = iota // the next start loads it
	forUser
	forUpkeep
	forNode
)

var causes = [...]struct {
	purpose purpose
	text    string // only for log lines
}{
	CauseSave:     {forUser, "SAVE"},
	CauseBgSave:   {forUser, "BGSAVE"},
	CauseShutdown: {forUser, "SHUTDOWN"},
	CauseRule:     {forUser, "save rule"},
	CauseRewrite:  {forUpkeep, "BGREWRITEAOF"},
	CauseGrowth:   {forUpkeep, "log growth"},
	CauseMemory:   {forUpkeep, "completed records in memory"},
	CauseExpired:  {forUpkeep, "result files are nearly dead"},
	CauseLoaded:   {forUpkeep, "the start had no recent checkpoint"},
	CauseReadBack: {forUpkeep, "a new result file cannot be read"},
	CausePurge:    {forUpkeep, "purge"},
	CauseHurried:  {forUpkeep, "result files can be compressed better"},
	CauseMember:   {forNode, "a new node needs it"},
	CauseRelief:   {forNode, "a node with a full disk or a damaged file needs it"},
	CauseDamage:   {forStart, "the newest one is damaged"},
	CauseRetry:    {forStart, "the last one failed"},
	causeFound:    {forStart, "founding a cluster"},
	causeLeave:    {forStart, "leaving the cluster"},
}

// String implements fmt.Stringer.
func (c Cause) String() string { return causes[c].text }

func (c Cause) purpose() purpose { return causes[c].purpose }

// ShortensLog tells whether a snapshot with this cause is what Redis calls a rewrite of the log.
func (c Cause) ShortensLog() bool { return c.purpose() == forUpkeep }
