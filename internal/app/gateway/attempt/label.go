package attempt

import "regexp"

// TraceInLabel is how a record names the request that has begun it. The label is the only part of a record that
// every release keeps in every mode, and never sends to a client.
var TraceInLabel = regexp.MustCompile(` trace=([0-9a-f]{32})-([0-9a-f]{16})$`)
