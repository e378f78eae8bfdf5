package command

// SentinelClients are the connections that take this node for a Sentinel. Each node is one, on the port that also
// serves its data.
type SentinelClients interface {
	// NoteMasters is called for SENTINEL MASTERS. TakesForSentinel reports whether the client has sent nothing
	// but its login before that.
	NoteMasters()
	TakesForSentinel() bool
	// Asker returns the client if it keeps the Sentinel that answers first, otherwise nil.
	Asker() Asker
}

// Asker is a client that should choose another node than the leader as its Sentinel. SendAway and Answered may be
// used in a Block.
type Asker interface {
	// SendAway returns true if the client has probably chosen this node before it led. After the first time, it
	// does so only for a moment.
	SendAway() bool
	// Delay returns true if the answer should come late. Then Answered must be called with it.
	Delay() bool
	Answered()
}
