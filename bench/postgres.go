package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

const postgresName = "postgres"

const createTable = `CREATE TABLE operations (key text PRIMARY KEY, fingerprint text NOT NULL, owner text NOT NULL,
	expires timestamptz NOT NULL, result bytea)`

// statements begin and complete an operation. Each changes one row.
var statements = [2]struct{ name, text string }{
	{"begin", `INSERT INTO operations VALUES ($1, $2, $3, now() + interval '1 day') ON CONFLICT DO NOTHING`},
	{"complete", `UPDATE operations SET result = $4 WHERE key = $1 AND fingerprint = $2 AND owner = $3 AND result IS NULL`},
}

// postgres is a running PostgreSQL. Its clients stay connected, because each new connection costs it a process.
type postgres struct {
	process
	password string
	clients  []*pgconn.PgConn
}

// postgresBin returns the directory with the programs of PostgreSQL, or "". Debian keeps them off the PATH.
func postgresBin() string {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if onPath, err := exec.LookPath("initdb"); err == nil {
		found = append(found, onPath)
	}
	for _, initdb := range slices.Backward(found) {
		if real, err := filepath.EvalSymlinks(initdb); err == nil {
			return filepath.Dir(real)
		}
	}
	return ""
}

// postgresFor starts a server for the row. It returns nil if PostgreSQL does not take part.
func (r *run) postgresFor(w *row) (*postgres, error) {
	if !w.inSQL || r.before != "" {
		return nil, nil
	}
	bin := postgresBin()
	if bin == "" {
		fmt.Fprintf(r.progress, "no PostgreSQL on the PATH or in /usr/lib/postgresql: %q runs without it\n", w.name)
		return nil, nil
	}
	version, err := exec.Command(filepath.Join(bin, "postgres"), "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("postgres --version: %w", err)
	}
	if info := (ServerInfo{postgresName, strings.TrimSpace(string(version))}); !slices.Contains(r.report.Servers, info) {
		r.report.Servers = append(r.report.Servers, info)
	}
	return startPostgres(bin, w.clients)
}

func (p *postgres) url() string {
	return "postgres://bench:" + p.password + "@" + p.addr() + "/postgres?sslmode=disable"
}

func startPostgres(bin string, clients int) (_ *postgres, err error) {
	p := &postgres{password: rand.Text()}
	if p.dir, err = leftovers.tempDir(); err != nil {
		return nil, err
	}
	if err = p.start(bin); err == nil {
		err = p.connect(clients)
	}
	if err != nil {
		p.stop()
		return nil, fmt.Errorf("PostgreSQL: %w\n%s", err, p.log.String())
	}
	return p, nil
}

// start creates the files and runs the server. It syncs each commit by default.
func (p *postgres) start(bin string) (err error) {
	secret := filepath.Join(p.dir, "password")
	if err := os.WriteFile(secret, []byte(p.password), 0o600); err != nil {
		return err
	}
	as, err := unprivileged(p.dir, secret)
	if err != nil {
		return err
	}
	run := func(program string, args ...string) (err error) {
		cmd := exec.Command(filepath.Join(bin, program), append(args, "-D", "data")...)
		cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = p.dir, &p.log, &p.log, &syscall.SysProcAttr{Credential: as}
		done, err := leftovers.start(cmd)
		if err == nil {
			p.cmd, p.pid, p.done = cmd, cmd.Process.Pid, done
		}
		return err
	}
	if err := run("initdb", "-U", "bench", "--auth=scram-sha-256", "--pwfile", secret, "-E", "UTF8", "--locale=C", "--no-sync"); err != nil {
		return err
	}
	if <-p.done; !p.cmd.ProcessState.Success() {
		return errors.New("initdb failed")
	}
	if p.port, err = freePort(); err != nil {
		return err
	}
	// The table is empty when the statements are planned, so the planner might not use the index.
	return run("postgres", "-h", "127.0.0.1", "-p", p.port, "-k", "", "-c", "enable_seqscan=off")
}

// unprivileged gives the files to another user if we are root, because PostgreSQL refuses to run as root.
func unprivileged(files ...string) (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil
	}
	u, err := user.Lookup("nobody")
	if err != nil {
		return nil, err
	}
	uid, err := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	err = errors.Join(err, gidErr)
	for _, file := range files {
		err = errors.Join(err, os.Chown(file, uid, gid))
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, err
}

// connect waits for the server, creates the table, and prepares the clients.
func (p *postgres) connect(clients int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for len(p.clients) < clients {
		c, err := pgconn.Connect(ctx, p.url())
		if err != nil {
			select {
			case <-p.done:
			case <-ctx.Done():
			case <-time.After(20 * time.Millisecond):
				continue
			}
			return err
		}
		if p.clients = append(p.clients, c); len(p.clients) == 1 {
			err = c.Exec(ctx, createTable).Close()
		}
		for _, s := range statements {
			_, prepareErr := c.Prepare(ctx, s.name, s.text, nil)
			err = errors.Join(err, prepareErr)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *postgres) stop() {
	for _, c := range p.clients {
		c.Close(context.Background())
	}
	if p.done != nil {
		p.end()
	}
	leftovers.remove(p.dir)
}

// once is one repetition of a row of whole operations, on an empty table.
func (p *postgres) once(w *row, seconds float64) (figures, error) {
	if err := p.clients[0].Exec(context.Background(), "TRUNCATE operations").Close(); err != nil {
		return nil, err
	}
	length := time.Duration(seconds * float64(time.Second))
	if _, err := p.operate(w, "warm", length/5); err != nil {
		return nil, err
	}
	before, began := p.cpuByProcess(), time.Now()
	waits, err := p.operate(w, "", length)
	if err != nil {
		return nil, err
	}
	took, cpu := time.Since(began), 0.0
	for pid, micro := range p.cpuByProcess() {
		cpu += micro - before[pid]
	}
	slices.Sort(waits)
	done := float64(len(waits) / len(statements) * max(w.pipeline, 1))
	return figures{metricRate: done / took.Seconds(), metricCPU: cpu / done,
		metricP50: waits[len(waits)/2].Seconds() * 1000, metricP99: waits[len(waits)*99/100].Seconds() * 1000}, nil
}

// operate has each client run at least one batch of operations. It returns how long each round trip took.
func (p *postgres) operate(w *row, prefix string, length time.Duration) ([]time.Duration, error) {
	waits, errs := make([][]time.Duration, len(p.clients)), make([]error, len(p.clients))
	until, result := time.Now().Add(length), []byte(sized(w.bytes))
	var all sync.WaitGroup
	for i, c := range p.clients {
		all.Go(func() {
			keys := make([][]byte, max(w.pipeline, 1))
			for n := 0; n == 0 || errs[i] == nil && time.Now().Before(until); n += len(keys) {
				for k := range keys {
					keys[k] = fmt.Appendf(keys[k][:0], "%s%s%012d", prefix, operationPrefix, (n+k)*len(p.clients)+i)
				}
				for step, last := range [][][]byte{nil, {result}} {
					sent := time.Now()
					errs[i] = errors.Join(errs[i], pipeline(c, statements[step].name, keys, last))
					waits[i] = append(waits[i], time.Since(sent))
				}
			}
		})
	}
	all.Wait()
	return slices.Concat(waits...), errors.Join(errs...)
}

// pipeline runs a statement for each key, in one round trip and one transaction.
func pipeline(c *pgconn.PgConn, statement string, keys, last [][]byte) error {
	var batch pgconn.Batch
	binary := []int16{1} // the format of all parameters
	for _, key := range keys {
		batch.ExecPrepared(statement, append([][]byte{key, []byte(fingerprint), []byte(owner)}, last...), binary, nil)
	}
	results, err := c.ExecBatch(context.Background(), &batch).ReadAll()
	if err != nil {
		return err
	}
	if len(results) != len(keys) || slices.ContainsFunc(results, func(r *pgconn.Result) bool { return r.CommandTag.RowsAffected() != 1 }) {
		return fmt.Errorf("%s did not change one row for each key", statement)
	}
	return nil
}

// cpuByProcess is the CPU time of the server and its children, in microseconds.
func (p *postgres) cpuByProcess() map[int]float64 {
	all := map[int]float64{}
	for _, text := range append(strings.Fields(fileText(fmt.Sprintf("/proc/%d/task/%d/children", p.pid, p.pid))), strconv.Itoa(p.pid)) {
		pid, _ := strconv.Atoi(text)
		if micro, err := (&process{pid: pid}).cpuMicro(); err == nil { // a worker may have ended
			all[pid] = micro
		}
	}
	return all
}
