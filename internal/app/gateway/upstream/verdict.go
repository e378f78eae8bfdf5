package upstream

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
)

// ending is how a connection has ended.
type ending int

const (
	endedOtherwise ending = iota // by the gateway, by a timeout, or not at all
	endedByClose                 // the peer may have read what it got, and has closed
	endedByReset                 // the peer has discarded bytes
	endedBefore                  // the peer had closed before the first byte of the request arrived, and has rejected it
)

// failedRequest is what is known about a request that got no answer.
type failedRequest struct {
	written  bool // the kernel has accepted a byte of it, and the handshake of TLS has not failed
	declined bool // by HTTP/2
	withheld bool // it asked for a receipt, and no byte of its body was sent
	heard    bool // a byte of a response has arrived, such as the receipt
	ending   ending
}

type verdict int

const (
	mayHaveBegun   verdict = iota
	notSent                // no byte of it has reached the service
	leaseLapsed            // as notSent, but the service is not at fault
	notBegun               // whatever the server is
	receiptMissing         // not begun, if the server that got it sends receipts. See Once.confirm
)

func (f failedRequest) verdict() verdict {
	switch {
	case !f.written:
		return notSent
	case f.declined:
		return notBegun
	case f.heard:
		return mayHaveBegun
	case f.ending == endedBefore:
		return notSent
	case f.withheld && f.ending != endedOtherwise: // silence proves nothing
		return receiptMissing
	}
	return mayHaveBegun
}

// streamError has the fields of the private type of net/http, whose method As accepts such a type.
type streamError struct {
	StreamID uint32
	Code     uint32
	Cause    error
}

func (streamError) Error() string { return "stream error" }

// declined reports whether a service has promised by HTTP/2 that it has not begun the request (RFC 9113,
// section 8.7). net/http does not export the error for GOAWAY. A test notices if its text changes.
func declined(err error) bool {
	const refusedStream = 7
	var stream streamError
	return errors.As(err, &stream) && stream.Code == refusedStream ||
		err.Error() == "http2: Transport received Server's graceful shutdown GOAWAY"
}

// certificateRefused reports whether the service has ended the handshake because of the gateway's
// certificate. With TLS 1.3, a client learns that only after it has written its request.
func certificateRefused(err error) bool {
	alert, ok := errors.AsType[*net.OpError](err)
	return ok && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate")
}

// permanent reports whether err needs a person, so that another try is useless.
func permanent(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted || certificateRefused(err)
}
