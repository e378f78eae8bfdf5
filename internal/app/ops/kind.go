package ops

import (
	"errors"
	"fmt"

	"github.com/hapaxkv/hapax/internal/base/subject"
)

// Kind says what a record is for. Every search, lookup and change in this package checks it.
type Kind = subject.Kind

const (
	KindOperation = subject.KindOperation
	KindMark      = subject.KindMark
	KindInbox     = subject.KindInbox
	KindRegistry  = subject.KindRegistry
	KindNote      = subject.KindNote
)

// These begin the keys of KindInbox and KindRegistry.
const (
	InboxKeyPrefix    = subject.InboxKeyPrefix
	RegistryKeyPrefix = subject.RegistryKeyPrefix
)

// StoreIDKey has the id by which gateways know their store.
const StoreIDKey = subject.StoreIDKey

// Kind classifies the record: see subject.Record.Kind.
func (o Operation) Kind() Kind { return o.record().Kind() }

// isUpgradeMark reports whether the record stands in for an operation with another id. The other records of KindMark
// stand in for an operation in another store.
func (o Operation) isUpgradeMark() bool { return subject.IsUpgradeMark(o.Label) }

// ErrNoOperation is the error for the key of an internal record, which this package never lists, shows or changes. An
// open record of KindMark is not internal in this sense: it counts in the alerts, so a person must be able to find it
// and to end it.
var ErrNoOperation = errors.New("this is no operation")

var ownRecords = map[Kind]string{
	KindInbox: "a record of an inbox, which may have the only copy of a webhook. " +
		"Use 'hapax inbox show' to see the event, 'hapax inbox retry' to deliver it again, and 'hapax inbox erase' to erase it",
	KindRegistry: "what the store remembers of its gateways",
	KindNote:     `a note about the operation whose key is before \xff`,
}

// checkKey returns ErrNoOperation for the key of one of our own records.
func checkKey(key string) error {
	if what, own := ownRecords[Operation{Key: key}.Kind()]; own {
		return fmt.Errorf("%w: %s is %s", ErrNoOperation, QuoteKey(key), what)
	}
	return nil
}
