// Package operationtest has the tests of package operation, on every store. They stand apart because they import a
// driver for PostgreSQL. Beside the code, `go mod tidy` would put that driver into the go.sum of every user.
package operationtest
