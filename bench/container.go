package main

import "slices"

// The rows about hold mode with and without io_uring, which the default profiles of container runtimes forbid.

const (
	rowWithURing    = "hold, with io_uring"
	rowWithoutURing = "hold, without io_uring"
)

// noURing selects the same code that the server uses when the system refuses io_uring_setup.
var noURing = []string{"--io-uring", "no"}

func containerRows(o options) []contest {
	return []contest{variantContest([]variant{{rowWithURing, nil}, {rowWithoutURing, noURing}}, o.runs, o.holdFromEmpty)}
}

func (o options) holdFromEmpty(c contender) (figures, error) {
	p, err := start(c, keeping...)
	if err != nil {
		return nil, err
	}
	defer p.stop()
	if !c.isHapax() {
		return p.payWatched(p.payments(retention), wholeBatches(o.keys), 1)
	}
	// If this machine forbids io_uring, the row with io_uring gets no figures.
	if used, err := p.info("hapax", "io_uring"); err != nil || used != "1" && !slices.Equal(c.args, noURing) {
		return nil, err
	}
	return p.payWatched(heldPayments(), wholeBatches(o.keys), 1)
}
