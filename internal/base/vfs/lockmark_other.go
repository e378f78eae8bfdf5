//go:build unix && !linux

package vfs

func markLocked(string) (unmark func()) { return func() {} }

func isMarkedLocked(string) bool { return false }
