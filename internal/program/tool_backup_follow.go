package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/tool/backup"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

const (
	copyPeriod         = time.Second
	defaultEvery       = time.Hour
	defaultMirrorEvery = 10 * time.Second
	// An attempt at a generation reads the whole store, so after failures the pauses grow up to maxRetryPause.
	maxRetryPause = 5 * time.Minute
	// lastUploadTime fits into the 10 s that docker stop allows.
	lastUploadTime = 5 * time.Second
	// reminderPeriod is how often a job says that it still fails.
	reminderPeriod = 10 * time.Minute
)

// following is the state of backup --follow.
type following struct {
	*toolCall
	o        *backupOptions
	places   []string
	follower *backup.Follower

	printing  sync.Mutex
	noteFails bool
}

// job is one step of the follower, repeated.
type job struct {
	name             string
	step             func() error
	period, maxPause time.Duration
	wake             chan struct{} // ends a pause. It may be nil
	local            bool          // a refusal ends the program. One of the mirror must not stop the local copy
}

// follow runs until a signal or a refusal.
func (c *toolCall) follow(o *backupOptions, places []string) error {
	f := &following{toolCall: c, o: o, places: places}
	stopping, stop := context.WithCancelCause(c.handleSignals())
	defer stop(nil)
	uploads, endUploads := context.WithCancel(context.Background())
	defer endUploads()
	o.Mirror = c.mirrorOf(uploads, o)
	o.Published = f.noteGeneration
	every := cmp.Or(o.every, defaultEvery)
	dest := &backup.Directory{FS: vfs.KeepingOwners(), Path: filepath.ToSlash(o.dest)}
	f.follower = dest.Follow(c.storeToBackUp(true), backup.FollowOptions{Options: o.Options, EveryMilli: every.Milliseconds(), Began: f.began})
	defer f.follower.Close()

	// Nobody waits for a generation at the end: it can take long, and can be interrupted at any moment.
	go func() {
		stop(f.repeat(stopping, job{name: "generations", step: f.generate, period: copyPeriod / 4, maxPause: min(every, maxRetryPause), local: true}))
	}()
	var mirroring, sendingTail sync.WaitGroup
	if o.Mirror != nil {
		period := cmp.Or(o.mirrorEvery, defaultMirrorEvery)
		tail := job{name: "tail in the mirror", step: f.mirrorTail, period: period, maxPause: period, wake: make(chan struct{}, 1)}
		generations := job{name: "generations in the mirror", step: func() error { return f.mirrorGenerations(tail.wake) }, period: copyPeriod, maxPause: time.Minute}
		sendingTail.Go(func() { stop(f.repeat(stopping, tail)) })
		mirroring.Go(func() { stop(f.repeat(stopping, generations)) })
	}
	context.AfterFunc(stopping, func() { time.AfterFunc(lastUploadTime, endUploads) })
	stop(f.repeat(stopping, job{name: "tail", step: f.copyLog, period: copyPeriod, maxPause: 2 * copyPeriod, local: true}))

	refusal := context.Cause(stopping)
	if errors.Is(refusal, context.Canceled) {
		refusal = nil
	}
	f.finish(refusal == nil, sendingTail.Wait)
	endUploads()
	mirroring.Wait()
	return refusal
}

// finish copies once more, so that nothing is missing if the server was stopped first. The mirror gets the last parts
// after a refusal too, because the refused store may be the empty one after a lost disk.
func (f *following) finish(mayCopy bool, awaitUpload func()) {
	var err error
	if mayCopy {
		err = f.copyLog()
	}
	if f.o.Mirror != nil {
		awaitUpload()
		err = errors.Join(err, f.mirrorTail())
	}
	if err != nil {
		f.warn("the last copy has failed: %v", err)
	}
	if safeMilli := f.follower.SafeMilli(); safeMilli != 0 {
		f.say("stopped. The backup has the writes up to %s\n", backup.TimeText(safeMilli))
	}
}

// repeat returns a refusal, or nil when ctx has ended.
func (f *following) repeat(ctx context.Context, j job) error {
	var reported time.Time // when the current failure was printed last
	reason, pause := "", j.period
	for ctx.Err() == nil {
		began := time.Now()
		err := explainOwner(j.step(), f.o.dest)
		switch {
		case ctx.Err() != nil:
			return nil
		case j.local && errors.As(err, new(backup.RefusedError)):
			return err
		case err != nil:
			// The texts of one failure can differ, as by the id of a request.
			if since := time.Since(reported); since >= reminderPeriod || err.Error() != reason && since >= reminderPeriod/10 {
				f.warn("%s: %v. Trying again", j.name, err)
				reported, reason = time.Now(), err.Error()
			}
			began, pause = time.Now(), min(2*pause, j.maxPause)
		case reason != "":
			f.say("%s: working now\n", j.name)
			reported, reason, pause = time.Time{}, "", j.period
		}
		select {
		case <-ctx.Done():
		case <-j.wake:
		case <-time.After(pause - time.Since(began)):
		}
	}
	return nil
}

func (f *following) say(format string, args ...any) {
	f.printing.Lock()
	defer f.printing.Unlock()
	fmt.Fprint(f.p.stdout, f.p.named(fmt.Sprintf(format, args...)))
}

func (f *following) warn(format string, args ...any) {
	f.printing.Lock()
	defer f.printing.Unlock()
	f.p.complain("warning: "+format, args...)
}

func (f *following) began(after journal.LSN, continued bool) {
	how := "It begins with a new generation"
	if continued {
		how = "That continues the earlier backup"
	}
	f.say("%s: following the log of %s after record %d. %s\n", f.o.dest, f.path, after, how)
}

// mountedDisks returns the noted disks, or an error if that of one of these places has gone.
func (f *following) mountedDisks(places []string) (backup.Disks, error) {
	return mountedDisks(f.path, places, false)
}

func (f *following) copyLog() error {
	if _, err := f.mountedDisks(f.places[:1]); err != nil {
		return err
	}
	if err := f.follower.Copy(); err != nil {
		return err
	}
	err := noteTail(f.path, f.follower.SafeMilli())
	if err != nil && !f.noteFails {
		f.say("note: the metric hapax_backup_age_seconds will not show the tail: %v\n", err)
	}
	f.noteFails = err != nil
	return nil
}

func (f *following) generate() error {
	if _, err := f.mountedDisks(f.places[:1]); err != nil {
		return err
	}
	made, err := f.follower.Generate()
	if made != nil {
		var text strings.Builder
		printBackup(&text, f.o, made)
		f.say("%s", &text)
	}
	return err
}

func (f *following) noteGeneration(made *backup.Created) {
	places := f.places
	disks, err := f.mountedDisks(places)
	if err != nil { // the mirror's job reports that
		places = places[:1]
	}
	if err := noteBackup(f.path, made, disks, places); err != nil {
		f.say(unnotedBackup, err)
	}
}

func (f *following) mirrorTail() error {
	if _, err := f.mountedDisks(f.places[1:]); err != nil {
		return err
	}
	return f.follower.MirrorTail()
}

// mirrorGenerations wakes the job of the tail, which may have waited for the new generation.
func (f *following) mirrorGenerations(wake chan<- struct{}) error {
	if _, err := f.mountedDisks(f.places[1:]); err != nil {
		return err
	}
	m, err := f.follower.MirrorGenerations()
	if m == nil || len(m.Added)+len(m.Removed)+len(m.Replaced) == 0 {
		return err
	}
	var text strings.Builder
	printMirrored(&text, f.o.mirror, m)
	f.say("%s", &text)
	select {
	case wake <- struct{}{}:
	default:
	}
	return err
}
