//go:build unix && !linux

package vfs

import "errors"

// Allocate is only supported on Linux.
func Allocate(File, int64) error { return errors.ErrUnsupported }

// DropCache does something only on Linux.
func DropCache(File) {}
