package sim

import (
	"bufio"
	"fmt"
	"math"
	"strings"

	"github.com/anishathalye/porcupine"
)

// Linearizability: the replies of real concurrent clients must be possible if all commands on a
// key had run one after the other, each at some moment between its request and its reply. A
// command without a reply may have run at any time after its request, or never. The accounts
// count as one key, because a transaction changes several of them. So do the sets, and the lists.

// accounts are the keys that transactions use. They are in different shards.
var accounts = []string{"t0", "t1", "t2"}

// linearSets are the sets between which members move.
var linearSets = []string{"q0", "q1", "q2"}

// linearLists are the lists between which elements move.
var linearLists = []string{"b0", "b1", "b2"}

// linearRuns are two records of RUN, and the counter that their commands change.
var linearRuns = []string{"r0", "r1", "r2"}

// groupOf returns the keys that count as one key together with this one, or nil.
func groupOf(key string) []string {
	switch key[0] {
	case 't':
		return accounts
	case 'q':
		return linearSets
	case 'b':
		return linearLists
	case 'r':
		return linearRuns
	}
	return nil
}

func firstKey(args []string) string {
	switch args[0] {
	case "XGROUP":
		return args[2]
	case "XREADGROUP":
		return args[len(args)-2]
	}
	return args[1]
}

// operation is a command as a client saw it. For a transaction, args has EXEC, a key, and then
// each queued command as one word.
type operation struct {
	client     int
	args       []string
	reply      string // "" if none came
	from, till int64  // nanoseconds; without a reply, till is endless
}

const endless = math.MaxInt64

// commands returns the commands that the client sends for the operation.
func (o *operation) commands() [][]string {
	if o.args[0] != "EXEC" {
		return [][]string{o.args}
	}
	all := [][]string{{"MULTI"}}
	for _, words := range o.args[2:] {
		all = append(all, strings.Fields(words))
	}
	return append(all, []string{"EXEC"})
}

func (o *operation) wire() string {
	var text strings.Builder
	for _, args := range o.commands() {
		text.WriteString(wire(withLongKey(args)))
	}
	return text.String()
}

// read returns the last reply. For a transaction this is the reply to EXEC.
func (o *operation) read(in *bufio.Reader) (reply string, err error) {
	for range o.commands() {
		if reply, err = readReply(in); err != nil {
			return "", err
		}
	}
	return reply, nil
}

// keyState is the state of one key in the checker's model.
type keyState struct {
	entry entry
	there bool
	dedup linearClaim // for the keys of DEDUP
}

// groupStates are the states of the keys of a group.
type groupStates [3]keyState

// step reports whether the operation can have this reply, and returns the next states. The
// reply is "" if none came.
func (a groupStates) step(o operation, reply string) (bool, groupStates) {
	var st state
	keys := groupOf(o.args[1])
	for i, key := range keys {
		if a[i].there {
			st.set(place{0, key}, a[i].entry)
		}
	}
	var last *call
	s := connection{}
	for _, args := range o.commands() {
		last = run(&st, nil, checkerT, &s, args, reply)
	}
	for i, key := range keys {
		a[i].entry, a[i].there = st[0][key]
	}
	return reply == "" || last.answers(reply), a
}

// steps returns all states that may follow. There are several after an SPOP without a reply.
func (a groupStates) steps(args []string, reply string) (next []any) {
	replies := []string{reply}
	if args[0] == "SPOP" && reply == "" {
		for i, key := range linearSets {
			if key == args[1] && a[i].there {
				replies = itemsOf(a[i].entry.value)
			}
		}
	}
	for _, reply := range replies {
		if ok, b := a.step(operation{args: args}, reply); ok {
			next = append(next, b)
		}
	}
	return next
}

// checkerT is T for the checker. No key expires during these tests.
const checkerT = startMilli

// linearModel runs the simulation's model for one key at a time.
var linearModel = (&porcupine.NondeterministicModel{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, o := range history {
			key := firstKey(o.Input.([]string))
			if group := groupOf(key); group != nil {
				key = group[0]
			}
			byKey[key] = append(byKey[key], o)
		}
		var parts [][]porcupine.Operation
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() []any { return []any{nil} },
	Step: func(s, input, output any) []any {
		args, reply := input.([]string), output.(string)
		if groupOf(firstKey(args)) != nil {
			a, _ := s.(groupStates)
			return a.steps(args, reply)
		}
		k, _ := s.(keyState)
		if ok, next := k.step(args, reply); ok {
			return []any{next}
		}
		return nil
	},
}).ToModel()

func (k keyState) step(args []string, reply string) (bool, keyState) {
	key := firstKey(args)
	if key[0] == 'd' {
		ok, next := k.dedup.step(args, reply)
		return ok, keyState{dedup: next}
	}
	var st state
	if k.there {
		st.set(place{0, key}, k.entry)
	}
	c := run(&st, nil, checkerT, &connection{}, args, reply)
	e, there := st[0][key]
	return reply == "" || c.answers(reply), keyState{entry: e, there: there}
}

// linearizable reports whether there is an order that explains all replies.
func linearizable(history []operation) bool {
	return porcupine.CheckOperations(linearModel, checked(history))
}

// checked returns the operations for the checker.
func checked(history []operation) (ops []porcupine.Operation) {
	for _, o := range history {
		if o.reply == "" && onlyReads[o.args[0]] {
			continue // a read without a reply proves nothing
		}
		ops = append(ops, porcupine.Operation{ClientId: o.client, Input: o.args, Output: o.reply, Call: o.from, Return: o.till})
	}
	return ops
}

// unexplained lists the operations of a key whose replies no order explains. It returns "" if there is no such key.
func unexplained(history []operation) string {
	var text strings.Builder
	for _, ops := range linearModel.Partition(checked(history)) {
		if porcupine.CheckOperations(linearModel, ops) {
			continue
		}
		for _, o := range ops {
			fmt.Fprintf(&text, "client %d, %d to %d ns: %.20q got %.100q\n", o.ClientId, o.Call, o.Return, o.Input, o.Output)
		}
		break
	}
	return text.String()
}
