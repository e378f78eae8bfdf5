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
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// postgres is a running PostgreSQL.
type postgres struct {
	process
	password string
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

func (p *postgres) url() string {
	return "postgres://bench:" + p.password + "@" + p.addr() + "/postgres?sslmode=disable"
}

func startPostgres(bin string) (_ *postgres, err error) {
	p := &postgres{password: rand.Text()}
	p.dir, err = leftovers.tempDir()
	if err != nil {
		return nil, err
	}
	if err = p.start(bin); err == nil {
		err = p.awaitLogin()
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
	p.port, err = freePort()
	if err != nil {
		return err
	}
	return run("postgres", "-h", "127.0.0.1", "-p", p.port, "-k", "")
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

// awaitLogin returns when the server accepts connections.
func (p *postgres) awaitLogin() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		c, err := pgconn.Connect(ctx, p.url())
		if err == nil {
			return c.Close(ctx)
		}
		select {
		case <-p.done:
			return err
		case <-ctx.Done():
			return err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (p *postgres) stop() {
	if p.done != nil {
		p.end()
	}
	leftovers.remove(p.dir)
}
