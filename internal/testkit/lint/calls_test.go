package lint

import (
	"go/ast"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// clockCalls are functions that read the system clock or wait for it. Only internal/base/clock
// provides server time T (I10), and applying a record reads no clock (I2).
var clockCalls = map[string][]string{
	"time":                  {"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"},
	"golang.org/x/sys/unix": {"ClockGettime", "Gettimeofday", "Time"},
	"syscall":               {"Gettimeofday", "Time"},
	"context":               {"WithTimeout", "WithDeadline", "WithTimeoutCause", "WithDeadlineCause"},
}

// fileCalls are functions that open or change files. All file access goes through
// internal/base/vfs, so that tests can make each operation fail or lose data that was not
// synced.
var fileCalls = map[string][]string{
	"os": {"Open", "OpenFile", "Create", "CreateTemp", "ReadFile", "WriteFile", "ReadDir", "Rename",
		"Remove", "RemoveAll", "Mkdir", "MkdirAll", "MkdirTemp", "Truncate", "Link", "Symlink", "Chmod",
		"Chown", "Chtimes", "DirFS", "CopyFS", "Stat", "Lstat", "OpenRoot", "OpenInRoot"},
	"io/ioutil":             {"ReadFile", "WriteFile", "ReadDir", "TempFile", "TempDir"},
	"golang.org/x/sys/unix": {"Open", "Openat", "Creat", "Rename", "Unlink", "Mkdir", "Fsync", "Fdatasync", "Pwrite", "Pread", "Ftruncate", "Fallocate"},
	"syscall":               {"Open", "Creat", "Rename", "Unlink", "Mkdir", "Fsync", "Fdatasync", "Pwrite", "Pread", "Ftruncate", "Fallocate"},
}

// exempt lists single calls and source files that are allowed, because their files or times do not belong to
// the store.
var exempt = map[string]string{
	"internal/tool/backup/tailnote.go":                   "a note for a metric, which everybody may read and nobody syncs",
	"internal/base/memlimit/cgroup.go os.DirFS":          "the files of the cgroup, which are no storage",
	"internal/base/systemd/systemd.go unix.ClockGettime": "systemd compares it with its own clock",
	"internal/server/process_linux.go unix.Open":         "memory figures from the proc file system, which is no storage",
}

// exemptPackages may make all of these calls. They never touch the store of their own process.
var exemptPackages = map[string]string{
	"internal/sqltable":         "it runs in the clients",
	"internal/program":          "the files of the configuration, and the log of the process",
	"internal/server/tlsfiles":  "certificates, which expire by the machine's clock",
	"internal/server/health":    "a client in a process of its own",
	"internal/tool/subcommand":  "the paths of a command line, and the pace of a backup",
	"internal/datadir/hostpath": "symbolic links and mount points, which vfs does not have",
	"internal/tool/cli":         "a client in a process of its own",
	"internal/tool/demo":        "a client that starts servers as other processes",
}

func checkClock(t *tree) []finding {
	return checkCalls(t, clockCalls, "internal/base/clock", "T comes from internal/base/clock (I10)")
}

func checkFiles(t *tree) []finding {
	return checkCalls(t, fileCalls, "internal/base/vfs", "files are reached through internal/base/vfs")
}

// checkCalls finds uses of banned functions in production code below internal/, except in
// the one package that may use them, and in internal/app, whose packages are clients. It looks for
// the name, not for a call, so it also finds a function that is used as a value.
func checkCalls(t *tree, banned map[string][]string, home, why string) []finding {
	var out []finding
	for _, s := range t.production() {
		if !isServer(s.dir) || within(s.dir, "cmd") || s.dir == home || exemptPackages[s.dir] != "" || exempt[s.path] != "" {
			continue
		}
		names := importNames(s.file)
		ast.Inspect(s.file, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			ident, ok := sel.X.(*ast.Ident)
			if !ok {
				return true
			}
			call := ident.Name + "." + sel.Sel.Name
			if slices.Contains(banned[names[ident.Name]], sel.Sel.Name) && exempt[s.path+" "+call] == "" {
				out = append(out, find(s.at(n.Pos()), "%s: %s", call, why))
			}
			return true
		})
	}
	return out
}

// importNames maps the name that a file uses for a package to its import path.
func importNames(f *ast.File) map[string]string {
	names := map[string]string{}
	for _, spec := range f.Imports {
		target, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			continue
		}
		name := target[strings.LastIndexByte(target, '/')+1:]
		if spec.Name != nil {
			name = spec.Name.Name
		}
		names[name] = target
	}
	return names
}

// purePackages only convert bytes to bytes. Replay runs through them (I2), so they may use
// no clock, no random numbers, no files and no network.
var purePackages = []string{"slot", "op", "idem", "claim", "resp"}

var impure = []string{"time", "math/rand", "math/rand/v2", "crypto/rand", "os", "net", "syscall", "golang.org/x/sys/unix"}

func checkPure(t *tree) []finding {
	var out []finding
	for _, s := range t.production() {
		if !slices.Contains(purePackages, path.Base(s.dir)) {
			continue
		}
		for _, spec := range s.file.Imports {
			target, err := strconv.Unquote(spec.Path.Value)
			if err == nil && slices.Contains(impure, target) {
				out = append(out, find(s.at(spec.Pos()), "%s is pure and may not import %s (I2)", s.dir, target))
			}
		}
	}
	return out
}

func TestCallsBroken(t *testing.T) {
	provesBroken(t, checkClock, []broken{
		{"reads the clock", map[string]string{
			"internal/shard/a.go":      "package shard\nimport \"time\"\nvar t0 = time.Now()\n",
			"internal/shard/a_test.go": "package shard\nimport \"time\"\nvar t1 = time.Now()\n",
			"internal/base/clock/a.go": "package clock\nimport \"time\"\nvar t0 = time.Now()\n",
			"cmd/server/a.go":          "package main\nimport \"time\"\nvar t0 = time.Now()\n",
		}, []string{"internal/shard/a.go:3: time.Now"}},
		{"under another name, as a value", map[string]string{
			"internal/wal/a.go": "package wal\nimport clk \"time\"\nvar now = clk.Now\nvar after = clk.NewTimer\n",
		}, []string{"internal/wal/a.go:3: clk.Now", "internal/wal/a.go:4: clk.NewTimer"}},
		{"a duration is no clock", map[string]string{
			"internal/wal/a.go": "package wal\nimport \"time\"\nconst second = time.Second\n",
		}, nil},
	})
	provesBroken(t, checkFiles, []broken{
		{"opens a file", map[string]string{
			"internal/wal/a.go":      "package wal\nimport \"os\"\nfunc f() { os.Remove(\"x\") }\n",
			"internal/base/vfs/a.go": "package vfs\nimport \"os\"\nfunc f() { os.Remove(\"x\") }\n",
		}, []string{"internal/wal/a.go:3: os.Remove"}},
		{"by system call", map[string]string{
			"internal/engine/a.go": "package engine\nimport \"golang.org/x/sys/unix\"\nvar sync = unix.Fdatasync\n",
		}, []string{"internal/engine/a.go:3: unix.Fdatasync"}},
	})
	provesBroken(t, checkPure, []broken{
		{"randomness in replay", map[string]string{
			"internal/wal/op/a.go": "package op\nimport \"math/rand/v2\"\nvar x = rand.Int()\n",
			"internal/server/a.go": "package server\nimport \"math/rand/v2\"\nvar x = rand.Int()\n",
		}, []string{"internal/wal/op/a.go:2: internal/wal/op is pure"}},
	})
}
