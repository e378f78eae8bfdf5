// Package harness builds the real binaries, and runs them for the end-to-end tests in the folders beside it. These are a
// module of their own, so that the server's go.mod has no client libraries.
//
// Each test starts its own servers, on free loopback ports and in temporary directories. It
// stops them by their process id.
package harness
