// Package clienttest has the tests of package hapax, the Go client. Most of them run against a real server.
package clienttest
