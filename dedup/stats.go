package dedup

// Stats are the counters of a Consumer since its creation. Claimed equals Accepted + Abandoned
// + Lost + Uncertain + the handlers that are still running.
type Stats struct {
	Claimed     int64 // granted claims
	Duplicates  int64 // messages that were accepted before
	InFlight    int64 // messages that were held already
	ClaimErrors int64 // claims that failed with an error or an invalid answer

	Accepted  int64
	Abandoned int64
	Lost      int64
	Uncertain int64

	AcceptedLater int64 // of Uncertain: accepted after Handle had returned

	Panics      int64 // handlers and sinks that panicked or called runtime.Goexit
	Renewed     int64 // successful renewals
	RenewErrors int64 // failed renewals, not counting lost claims
	AuditErrors int64 // records that the sink failed to store
}

// Stats returns a consistent copy of the counters.
func (c *Consumer) Stats() Stats {
	c.counting.Lock()
	defer c.counting.Unlock()
	return c.stats
}

// count adds one to a field of c.stats.
func (c *Consumer) count(field *int64) {
	c.counting.Lock()
	defer c.counting.Unlock()
	*field++
}

// countOutcome counts the outcome of a claimed message.
func (c *Consumer) countOutcome(o Outcome) {
	switch o {
	case OutcomeAccepted:
		c.count(&c.stats.Accepted)
	case OutcomeAbandoned:
		c.count(&c.stats.Abandoned)
	case OutcomeLost:
		c.count(&c.stats.Lost)
	case OutcomeUncertain:
		c.count(&c.stats.Uncertain)
	}
}
