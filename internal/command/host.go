package command

import (
	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/base/latency"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/search"
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/notify/tracking"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Host is the server as commands see it: everything except the keys. It has several parts.
// Each part has only what some family of commands needs.
type Host struct {
	Clients      Clients
	Access       Access
	Config       Config
	Process      Process
	Snapshots    Snapshots
	Log          Log
	Room         Room
	Transactions Transactions
	Scripts      Scripts
	Searches     Searches
	PubSub       Messages
	Tracking     *tracking.Table
	Users        *acl.Users
	SlowLog      *latency.SlowLog
	Delays       *latency.Events
	Outages      *Outages
	Challenges   *Challenges
	Cluster      Cluster // nil for a standalone server
	Groups       Groups  // nil unless this is a node of a cluster

	Databases int           // how many there are; for SELECT, MOVE, SWAPDB and COPY
	Random64  func() uint64 // pseudo-random, for samples; never use it for a token
}

// Clients are the connections.
type Clients interface {
	SentinelClients
	// Each calls f for every connection, in id order.
	Each(f func(ci *ClientInfo))
	// Own describes the client's own connection.
	Own() ClientInfo
	// Kill closes the connections whose id is in ids and returns how many it closed. It
	// skips self: a handler that closes its own connection sets Session.CloseAfter.
	Kill(ids []int64, self int64) int
	// Unblock wakes a blocked connection. It returns false if the connection is not
	// blocked.
	Unblock(id int64, withError bool) bool
	// Pause holds back all commands until T, or only those that write. A pause that is set
	// already gets neither shorter nor less strict.
	Pause(untilMilli int64, all bool)
	Unpause()
	// Monitor sends the client every command that runs, from now on until Unmonitor. It is an
	// error within a transaction.
	Monitor() error
	Unmonitor()
}

// Access is what users and their permissions have to do with connections and files. Host.Users has the
// users themselves.
type Access interface {
	// Login makes the client this user, if the password is right. It notes a failure.
	Login(user, password string) bool
	// Enforce closes the connections of deleted users, and those with subscriptions that their
	// user may not have any more. It is called after every change of rights.
	Enforce()
	// LoadUsers and SaveUsers read and write aclfile.
	LoadUsers() error
	SaveUsers() error
}

// Config reads and changes the configuration. Each error is a complete error reply.
type Config interface {
	// Get returns the name and value of each parameter that matches any of the glob
	// patterns. Each name appears once.
	Get(patterns []string) [][2]string
	// Set changes all of the parameters or none.
	Set(pairs [][2]string) error
	Rewrite() error
}

// Process is the server's process.
type Process interface {
	// Stats fills what INFO, ROLE and MEMORY report.
	Stats() *Stats
	ResetStats()
	// PurgeMemory returns free memory to the operating system, in the background.
	PurgeMemory()
	// Warn writes a warning to the server's log.
	Warn(text string)
	// WarnOfSweep is Warn at most once a minute, because a program may clear its cache for each request.
	WarnOfSweep(text string)
	// Shutdown begins an orderly stop. The connection gets no reply, unless refused returns
	// true: then the last snapshot failed and the server keeps running.
	Shutdown(m ShutdownMode) (refused func() bool, err error)
	// SleepMilli blocks the calling loop, for DEBUG SLEEP. DebugEnabled says whether DEBUG
	// is allowed.
	SleepMilli(ms int64)
	DebugEnabled() bool
	// UnixMicro is T in microseconds.
	UnixMicro() int64
	// StampMicro is T for TIME. It grows with each call, but stands still within a script.
	StampMicro() int64
}

// Snapshots starts and cancels snapshots. Only one runs at a time.
type Snapshots interface {
	View() SnapshotView
	// Start begins a snapshot, or returns ErrSnapshotRunning. A save that meets a checkpoint is scheduled instead.
	Start(why cause.Cause) (number int64, err error)
	// Schedule starts a snapshot as soon as the running one has ended. Unschedule removes a
	// snapshot that was scheduled for BGSAVE.
	Schedule(why cause.Cause) (number int64)
	Unschedule()
	// Cancel stops the running snapshot.
	Cancel()
	// Over reports whether the snapshot with this number has ended, and the error if it or
	// a later one failed.
	Over(number int64) (over bool, err error)
	// Purged is Over for the purge that serves this request of shard.Tx.RequestPurge.
	Purged(request int64) (over bool, err error)
}

// Searches compares the labels of records away from the event loop.
type Searches interface {
	// Search makes the connection wait for one step of a search, and then calls reply. It is an error within a
	// transaction or a script.
	Search(q search.Query, reply func(out *resp.Writer, p search.Page)) error
}

// Log is the write-ahead log.
type Log interface {
	Synced() journal.LSN
	// Last returns the LSN of the last appended record. The reply waits until the log is
	// durable up to it.
	Last() journal.LSN
}

// Room checks whether memory and disk have room for a write. A command asks before its
// first write.
type Room interface {
	// ToGrow returns nil if a command may append this many bytes more than its arguments
	// have. Otherwise it returns the error that refuses the write.
	ToGrow(bytes int) error
	// ToDelete is for a command that only sometimes grows the data, and that now deletes a
	// key of this many bytes. It returns the error that DEL would get, or nil.
	ToDelete(keyBytes int) error
	// ToFinish is for a command that Ctx.Refused would stop, and that ends an operation or erases its result.
	// recordBytes includes the key. It returns nil if the record may use the reserve of the log.
	ToFinish(recordBytes int) error
}

// Transactions runs MULTI, EXEC and WATCH.
type Transactions interface {
	// Exec runs the queued commands in one transaction and writes the reply of EXEC.
	Exec(m *Multi) error
	// Watch watches a key of the session's database. The session's next Exec runs nothing
	// if the key changes before it, or if there was no room to watch the key. The caller
	// holds the lock of the key's shard.
	Watch(key []byte) error
	// Unwatch stops watching all keys.
	Unwatch()

	// Covered returns the commands behind the IDEM RUN without a command that EXEC is running, or false
	// anywhere else.
	Covered() (queue []Queued, ok bool)
	// RunCovered runs what the present IDEM RUN covers, and writes the reply. The log keeps room for
	// recordBytes more. It returns false if nothing was changed or published, and a command has failed or
	// a watched key has changed.
	RunCovered(recordBytes int) (counts bool)
}

// Messages subscribes the client to channels, and publishes for it.
type Messages interface {
	// Subscribe and Unsubscribe change Session.Subscriptions. Unsubscribe also moves the
	// messages that have arrived to the output, so that none follows its reply.
	Subscribe(kind hub.Kind, name string)
	Unsubscribe(kind hub.Kind, name string)
	UnsubscribeAll()
	// Publish sends a message to a channel or shard channel, and returns how many
	// subscriptions receive it. The message leaves only when everything is durable that the
	// client has seen or written before it, also in the same transaction (I5).
	Publish(kind hub.Kind, channel, payload []byte) (receivers int)

	// These are the methods of hub.Hub.

	Channels(kind hub.Kind, pattern []byte) []string
	Subscribers(kind hub.Kind, channel []byte) int
	Count(kind hub.Kind) int
}

// SnapshotView is the current state of snapshots.
type SnapshotView struct {
	Running          cause.Cause // None, or the command that the running snapshot counts as: Save, BgSave or Rewrite
	Automatic        bool        // no client has asked for the running snapshot
	Started          int64       // how many were started in this process
	SaveScheduled    bool        // another one will start after it, for BGSAVE SCHEDULE
	RewriteScheduled bool        // the same for BGREWRITEAOF
	LastSaveMilli    int64       // T of the last successful snapshot
}

// ErrSnapshotRunning is returned while a snapshot is already running.
const ErrSnapshotRunning = Error("ERR a snapshot is in progress")

// ShutdownMode holds the options of a stop. The server takes a last snapshot if save rules
// are configured, but not with NoSave, and always with Save. If this snapshot fails, the
// server keeps running, unless Force is set. Now concerns replicas only, and Hapax has
// none.
type ShutdownMode struct{ Save, NoSave, Now, Force, Abort bool }
