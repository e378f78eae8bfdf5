package shard

import "errors"

// ErrNoMemory means that the system refused memory. The call that returns it has changed nothing.
var ErrNoMemory = errors.New("out of memory")

// ErrWrongType means that the key holds a value of another type. Its text is that of Redis.
var ErrWrongType = errors.New("WRONGTYPE Operation against a key holding the wrong kind of value")
