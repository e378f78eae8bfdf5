//go:build unix && !linux

package vfs

import (
	"errors"
	"os"
)

// Only Linux can tell whether a file has other readers, so a Freer queues nothing here.

func openToCut(string) (f *os.File, sizeBytes int64) { return nil, 0 }
func hasName(*os.File) bool                          { return true }
func cutIfUnshared(*os.File, int64) error            { return errors.ErrUnsupported }
