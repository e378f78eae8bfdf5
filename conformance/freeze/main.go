// Command freeze lets a release write the data of package internal/testkit/releases. tools/freeze.sh
// compiles it with the packages of that release, and runs it:
//
//	freeze TREE POSTGRES-URL OUTPUT-DIRECTORY
//
// TREE has the release, with its programs in bin. It stops at the first error.
package main

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"log"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redis/go-redis/v9"
	_ "modernc.org/sqlite"

	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/internal/testkit/releases"
)

var (
	ctx                  = context.Background()
	tree, binary, outDir string
	scratch              string // for files that are not frozen
	started              []*exec.Cmd
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: freeze TREE POSTGRES-URL OUTPUT-DIRECTORY")
	}
	tree, binary, outDir = os.Args[1], filepath.Join(os.Args[1], "bin/server"), os.Args[3]
	scratch = must(os.MkdirTemp("", "freeze"))
	defer os.RemoveAll(scratch)
	defer killServers()
	freeze := func(name string, store func(dir string) (ask func(releases.Answers))) {
		dir := must(os.MkdirTemp("", "freeze"))
		defer os.RemoveAll(dir)
		ask := store(dir)
		check(releases.Frozen{Dir: dir}.Write(filepath.Join(outDir, name), ask))
		killServers()
	}
	freeze("server", server)
	freeze("results", results)
	freeze("cluster", cluster)
	freeze("backups", backups)
	freeze("quarantine", quarantines)
	freeze("sqlite", sqlite)
	freeze("postgres", postgres)
	freeze("shop-server", shopOnServer)
	freeze("shop-postgres", shopOnPostgres(""))
	freeze("shop-postgres-schema", shopOnPostgres(releases.TableInSchema))
	freezeGateway()
	freezePackages()
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func output(args ...string) string { return string(must(exec.Command(binary, args...).Output())) }

func waitFor(what string, done func() bool) {
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			panic("still waiting for " + what)
		}
	}
}

func freePort() string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

func start(port string, args ...string) *redis.Client {
	cmd := exec.Command(binary, append(args, "--bind", "127.0.0.1", "--port", port,
		"--wal-segment-size", "1mb", "--auto-aof-rewrite-percentage", "0", "--save", "", "--dedup-grace-period", "0")...)
	check(cmd.Start())
	started = append(started, cmd)
	return redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + port, ContextTimeoutEnabled: true})
}

func ready(rdb *redis.Client) *redis.Client {
	waitFor("the server", func() bool { return rdb.DBSize(ctx).Err() == nil })
	return rdb
}

// checkpoint moves the completed records of a server with results-on-disk-after 0 to a result file.
func checkpoint(rdb *redis.Client, dir string) {
	ended := func() bool {
		info := rdb.InfoMap(ctx, "persistence")
		return info.Item("Persistence", "aof_rewrite_in_progress") == "0" && info.Item("Persistence", "aof_rewrite_scheduled") == "0"
	}
	waitFor("the end of an automatic checkpoint", ended)
	check(rdb.BgRewriteAOF(ctx).Err())
	waitFor("the checkpoint", ended)
	if !bytes.Contains(must(os.ReadFile(filepath.Join(dir, "MANIFEST"))), []byte("\ncheckpoint ")) {
		panic("the manifest names no checkpoint")
	}
}

// killDuringPurge kills the servers while the log in dir has a request of PURGE. A purge that ends removes that log.
func killDuringPurge(rdb *redis.Client, dir string) {
	logged := func() bool {
		return slices.ContainsFunc(must(filepath.Glob(filepath.Join(dir, "wal", "*"))), func(file string) bool {
			content, _ := os.ReadFile(file) // the purge may have removed it
			return bytes.Contains(content, []byte("\x01purge"))
		})
	}
	conn := must(net.Dial("tcp", rdb.Options().Addr)) // a client would send it again
	defer conn.Close()
	must(conn.Write([]byte("PURGE\r\n")))
	waitFor("PURGE in the log", logged)
	if killServers(); !logged() {
		panic("the purge was quicker than the kill: try again")
	}
}

// killServers gives the servers no time to put their files in order.
func killServers() {
	for _, cmd := range started {
		_ = cmd.Process.Kill() // it may have ended
	}
	for _, cmd := range started {
		_ = cmd.Wait()
	}
	started = nil
}

// server stores a snapshot, a log after it, a full audit file and the current one.
func server(dir string) func(releases.Answers) {
	audit := filepath.Join(dir, "audit.jsonl")
	check(os.Mkdir(filepath.Join(dir, "data"), 0o700))
	serve := func() *redis.Client {
		return ready(start(freePort(), "--dir", filepath.Join(dir, "data"), "--audit-file", audit))
	}
	rdb := serve()
	check(releases.Fill(ctx, rdb, releases.Parts[0], false))
	check(rdb.Save(ctx).Err())
	waitFor("a line of the audit file", func() bool { return len(must(os.ReadFile(audit))) > 0 })
	waitFor("a new audit file", func() bool {
		check(started[0].Process.Signal(syscall.SIGHUP))
		return len(must(filepath.Glob(audit+".[0-9]*"))) > 0
	})
	check(releases.Fill(ctx, rdb, releases.Parts[1], true))
	check(releases.OnServer(rdb, dir).Store(ctx))
	killServers()
	return func(a releases.Answers) {
		rdb := serve()
		a.AskKeys(ctx, rdb)
		releases.OnServer(rdb, dir).Ask(ctx, a)
		a.AskNames(ctx, rdb)
		a.AskInfo(ctx, rdb)
		a.AskHelp(output)
	}
}

// results stores two checkpoints, their result files, a log after them, and the notes of a backup and a purge.
func results(dir string) func(releases.Answers) {
	data := filepath.Join(dir, "data")
	check(os.Mkdir(data, 0o700))
	serve := func() *redis.Client { return ready(start(freePort(), "--dir", data, "--results-on-disk-after", "0")) }
	rdb := ready(start(freePort(), "--dir", data))
	check(releases.Fill(ctx, rdb, releases.Parts[0], false))
	check(rdb.Save(ctx).Err())
	killServers()
	rdb = serve() // A start moves records with S2, and a checkpoint with zstd.
	checkpoint(rdb, data)
	check(releases.OnServer(rdb, dir).Store(ctx))
	checkpoint(rdb, data)
	check(releases.Fill(ctx, rdb, releases.Parts[1], false))
	output("backup", data, filepath.Join(scratch, "of-results"))
	killDuringPurge(rdb, data)
	return func(a releases.Answers) {
		rdb := serve()
		a.AskKeys(ctx, rdb)
		releases.OnServer(rdb, dir).Ask(ctx, a)
	}
}

// backups stores a backup directory. Generation 1 has the first part in a checkpoint and a result file, and
// generation 2 adds the second part as a log.
func backups(dir string) func(releases.Answers) {
	data, restored, to := must(os.MkdirTemp(scratch, "")), filepath.Join(scratch, "restored"), filepath.Join(dir, "backups")
	rdb := ready(start(freePort(), "--dir", data, "--results-on-disk-after", "0"))
	check(releases.Fill(ctx, rdb, releases.Parts[0], false))
	checkpoint(rdb, data)
	output("backup", data, to)
	check(releases.Fill(ctx, rdb, releases.Parts[1], false))
	output("backup", data, to)
	return func(a releases.Answers) {
		output("restore", to, "--dir", restored, "--resume")
		a.AskKeys(ctx, ready(start(freePort(), "--dir", restored)))
	}
}

// cluster stores the directories of three nodes. They have the first part in a snapshot, in a
// checkpoint, and only in the log.
func cluster(dir string) func(releases.Answers) {
	reservation := must(releases.ReserveNodes())
	serve := func() (leader *redis.Client, nodes []*redis.Client) {
		for _, port := range releases.Nodes {
			check(os.MkdirAll(filepath.Join(dir, port), 0o700))
			nodes = append(nodes, start(port, "--dir", filepath.Join(dir, port), "--cluster-nodes", releases.ClusterNodes, "--results-on-disk-after", "0"))
		}
		if leader = releases.Leader(ctx, nodes); leader == nil {
			panic("no node leads")
		}
		return leader, nodes
	}
	leader, nodes := serve()
	check(releases.Fill(ctx, leader, releases.Parts[0], false))
	check(nodes[0].Save(ctx).Err())
	check(nodes[1].Save(ctx).Err()) // it waits until the node has everything
	checkpoint(nodes[1], filepath.Join(dir, releases.Nodes[1]))
	check(releases.Fill(ctx, leader, releases.Parts[1], false))
	killServers()
	return func(a releases.Answers) {
		defer reservation.Close()
		leader, _ := serve()
		a.AskKeys(ctx, leader)
		a.AskInfo(ctx, leader)
	}
}

func sqlite(dir string) func(releases.Answers) {
	db := must(sql.Open("sqlite", filepath.Join(dir, "tables.db")))
	program := must(releases.OnDatabase(ctx, db, dedup.SQLite, dir))
	check(program.Store(ctx))
	return func(a releases.Answers) { program.Ask(ctx, a) }
}

// notSQL matches the comments of pg_dump, its commands for psql, and its settings.
var notSQL = regexp.MustCompile(`(?m)^(--.*|\\.*|SET .*|SELECT pg_catalog.*|)\n`)

// newDatabase creates a database beside the one of the command line. The caller drops it.
func newDatabase() (at *url.URL, db *sql.DB, drop func()) {
	admin, name := must(sql.Open("pgx", os.Args[2])), fmt.Sprint("hapax_freeze_", time.Now().UnixNano())
	must(admin.Exec("CREATE DATABASE " + name))
	at = must(url.Parse(os.Args[2]))
	at.Path = "/" + name
	return at, must(sql.Open("pgx", at.String())), func() { must(admin.Exec("DROP DATABASE " + name + " WITH (FORCE)")) }
}

func dump(database *url.URL, dir string) {
	text := must(exec.Command("pg_dump", "--inserts", "--no-owner", "--no-privileges", database.String()).Output())
	check(os.WriteFile(filepath.Join(dir, "tables.sql"), notSQL.ReplaceAll(text, nil), 0o600))
}

func postgres(dir string) func(releases.Answers) {
	at, db, drop := newDatabase()
	program := must(releases.OnDatabase(ctx, db, dedup.Postgres, dir))
	check(program.Store(ctx))
	dump(at, dir)
	return func(a releases.Answers) {
		defer drop()
		program.Ask(ctx, a)
	}
}
