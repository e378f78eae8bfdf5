package main

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/releases"
)

// withRecords freezes the records that store leaves in a new server. ask gets the same server.
func withRecords(name, dir string, store func(port string), ask func(port string, a releases.Answers)) {
	data, port := must(os.MkdirTemp("", "freeze")), freePort()
	defer os.RemoveAll(data)
	defer killServers()
	rdb := ready(start(port, "--dir", data))
	store(port)
	f := releases.Frozen{Dir: dir, Records: must(releases.ReadRecords(ctx, rdb))}
	check(f.Write(filepath.Join(outDir, name), func(a releases.Answers) { ask(port, a) }))
}

func gateway(dir, store string) releases.Gateway {
	return releases.Gateway{
		Program: filepath.Join(tree, "bin/hapax"), Dir: dir, Store: store,
		Listen: "127.0.0.1:" + freePort(), Admin: "127.0.0.1:" + freePort(),
	}
}

func freezeGateway() {
	dir := must(os.MkdirTemp("", "freeze"))
	defer os.RemoveAll(dir)
	withRecords("gateway", dir,
		func(port string) { check(gateway(dir, "127.0.0.1:"+port).Fill(ctx)) },
		func(port string, a releases.Answers) { check(gateway(dir, "127.0.0.1:"+port).Ask(ctx, a)) })
}

// shopOnServer stores the directory of the shop's server, after a purge. Most events are in a result file, and the last one is in the log.
func shopOnServer(dir string) func(releases.Answers) {
	data, port := filepath.Join(dir, "data"), freePort()
	check(os.Mkdir(data, 0o700))
	rdb := ready(start(port, "--dir", data, "--results-on-disk-after", "0"))
	shop := releases.Shop{Gateway: gateway(dir, "127.0.0.1:"+port)}
	check(shop.Fill(ctx))
	checkpoint(rdb, data)
	check(rdb.WithTimeout(time.Minute).Do(ctx, "PURGE").Err())
	check(shop.Crash(ctx))
	killServers()
	return func(a releases.Answers) {
		ready(start(port, "--dir", data))
		check(shop.Ask(ctx, a))
	}
}

// shopOnPostgres stores a dump of the shop's database. table is the parameter of the store's URL, or empty.
func shopOnPostgres(table string) func(dir string) func(releases.Answers) {
	return func(dir string) func(releases.Answers) {
		at, db, drop := newDatabase()
		store := *at
		if schema, _, named := strings.Cut(table, "."); named {
			must(db.Exec("CREATE SCHEMA " + schema))
			store.RawQuery = strings.TrimPrefix(store.RawQuery+"&table="+table, "&")
		}
		shop := releases.Shop{Gateway: gateway(dir, store.String())}
		check(shop.Fill(ctx))
		check(shop.Crash(ctx))
		dump(at, dir)
		return func(a releases.Answers) {
			defer drop()
			check(shop.Ask(ctx, a))
		}
	}
}

func freezePackages() {
	freezeProgram("python", "python3", "clients/python/tests/release_program.py")
	freezeProgram("node", "node", "clients/js/test/release-program.mjs")
}

// freezeProgram freezes the records of a program that prints its answers as JSON.
func freezeProgram(name, interpreter, source string) {
	run := func(port, text string) (a releases.Answers) {
		cmd := exec.Command(interpreter, filepath.Join(tree, source), port, text)
		cmd.Env, cmd.Stderr = append(os.Environ(), "PYTHONPATH="+filepath.Join(tree, "clients/python/src")), os.Stderr
		check(json.Unmarshal(must(cmd.Output()), &a))
		return a
	}
	withRecords(name, "",
		func(port string) { run(port, "stored") },
		func(port string, a releases.Answers) { maps.Copy(a, run(port, "run again")) })
}
