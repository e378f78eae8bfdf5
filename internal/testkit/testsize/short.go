//go:build !release

package testsize

const long = false
