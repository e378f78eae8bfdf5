package live

import (
	"bytes"
	"strconv"
)

const (
	// choiceDepth is that of the fields of a choice, as in {"choices": [{"index": 0}]}.
	choiceDepth = 3
	// maxChoices bounds the memory. OpenAI allows 128.
	maxChoices = 1024
)

// choices follows the choices of a chat completion, because Perplexity and others send no [DONE]. It sees only the fields
// of a choice itself, so nothing in a model's text or tool call can pass for a finish_reason.
type choices struct {
	states  map[int]meaning // of each choice that has begun, by its index
	doubted bool            // an event was cut off, is not understood or follows an end, so only [DONE] counts

	// These are about the choice that is arriving.
	position int    // in its array. It counts if the choice has no index
	index    []byte // as it was sent, or empty
	field    []byte // the first phraseBytes, without white space, from the brace or comma before the name
	reason   meaning
}

func (c *choices) extendField(b byte) {
	if len(c.field) < phraseBytes {
		c.field = append(c.field, b)
	}
}

func (c *choices) endField() {
	switch name, value, _ := bytes.Cut(c.field[1:], []byte(":")); string(name) {
	case `"index"`:
		c.index = append(c.index[:0], value...)
	case `"finish_reason"`:
		c.reason = meaningOfReason(value)
	}
	c.field = c.field[:0]
}

// meaningOfReason takes a value in JSON. Servers have their own names for a normal end, so each other text is one.
func meaningOfReason(value []byte) meaning {
	switch {
	case !bytes.HasPrefix(value, []byte(`"`)), string(value) == `""`, string(value) == `"null"`:
		return goesOn
	case string(value) == `"error"`, string(value) == `"abort"`:
		return failed
	}
	return finished
}

// endChoice doubts a choice that goes on after its end, because some servers give a finish_reason in each event.
func (c *choices) endChoice() {
	c.endField()
	index, err := c.position, error(nil)
	if len(c.index) > 0 {
		index, err = strconv.Atoi(string(c.index))
	}
	if err != nil || index < 0 || index >= maxChoices || c.states[index] == finished {
		c.doubted = true
	} else {
		c.states[index] = max(c.states[index], c.reason)
	}
	c.position, c.index, c.reason = c.position+1, c.index[:0], goesOn
}

// atEnd returns what the choices say about a stream whose response has ended normally.
func (c *choices) atEnd() meaning {
	if c == nil || c.doubted || len(c.states) == 0 {
		return goesOn
	}
	least := finished
	for _, state := range c.states {
		least = min(least, state)
	}
	return least
}
