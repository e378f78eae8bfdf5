//go:build !linux

package rawio

import "syscall"

var read, write = syscall.Read, syscall.Write
