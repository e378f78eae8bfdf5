package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/tool"
)

// A mirror is a backup directory elsewhere. It is no image of the local one: what is lost or damaged here must stay there.
// So it gets only files that were verified, it replaces only copies that are wrong, and its own manifests decide what it keeps.

// Remote reaches a mirror. Names are paths below the mirror, and the same below the local backup directory.
type Remote interface {
	// String names the mirror in messages.
	String() string
	// List returns the sizes of all files in the directories of manifests, files and parts. A mirror that does not exist has none.
	List() (sizeBytes map[string]int64, err error)
	// Read returns the content of those of these files that it can read, and an error if that is not all.
	Read(names []string) (map[string][]byte, error)
	// Differing returns those of these files that differ from the local ones, as far as the mirror can tell.
	Differing(names []string) ([]string, error)
	// Send copies local files of one directory. Without replace, it skips those that exist. If the mirror is full, vfs.IsNoSpace says so.
	Send(names []string, replace bool) error
	// Put writes a file that has no local copy.
	Put(name string, content []byte) error
	Remove(names []string) error
}

// Mirrored says what has changed in a mirror.
type Mirrored struct {
	Pruned
	Newest   *Generation
	Added    []int // generations
	NewBytes int64
	Replaced []string // files of earlier generations that were damaged or missing
}

// mirror is the state of a mirror during one update.
type mirror struct {
	Remote
	Mirrored
	sizeBytes map[string]int64
	manifests map[string][]byte
	contents
	verified []object // local files that the caller has just read
	// before are the names at the first look. No other file is removed, because it may be of a backup that another node is sending.
	before []string
}

func fileName(o object) string { return path.Join(filesDir, o.name()) }

// look reads the list of files, and the manifests that it has not read yet.
func (m *mirror) look() error {
	if err := m.read(); err != nil {
		return fmt.Errorf("the mirror %s cannot be read: %w", m, err)
	}
	m.listParts()
	return nil
}

func (m *mirror) read() (err error) {
	m.sizeBytes, err = m.List()
	if err != nil {
		return err
	}
	if m.manifests == nil {
		m.manifests, m.before = map[string][]byte{}, slices.Sorted(maps.Keys(m.sizeBytes))
	}
	var numbers []int
	var unread, beside []string
	for name := range m.sizeBytes {
		if path.Dir(name) == generationsDir {
			beside = append(beside, path.Base(name))
		}
		if number, ok := parseGenerationName(path.Base(name)); ok && name == manifestName(number) {
			if numbers = append(numbers, number); m.manifests[name] == nil {
				unread = append(unread, name)
			}
		}
	}
	texts, readErr := m.Read(unread)
	maps.Copy(m.manifests, texts)
	slices.Sort(numbers)
	m.all = nil
	for _, number := range slices.Backward(numbers) {
		g := listed{number: number}
		g.Generation, g.err = parseManifest(number, m.manifests[manifestName(number)])
		if errors.Is(g.err, errNewer) {
			return fmt.Errorf("%s in %s: %w", manifestName(number), m, g.err)
		}
		if g.err == nil {
			g.readMarks(beside)
		}
		if _, fetched := m.manifests[manifestName(number)]; !fetched {
			g.err = errUnread
			if len(readableOf(m.all)) == 0 { // only the newest one says whose backups these are
				err = cmp.Or(readErr, errUnread)
			}
		}
		g.whole = g.err == nil && !slices.ContainsFunc(g.objects(), m.lacks)
		m.all = append(m.all, g)
	}
	return err
}

// supersedes reports whether the mirror has a later generation than g, or another one with its number.
func (m *mirror) supersedes(g listed) bool {
	if len(m.all) == 0 || m.all[0].number < g.number {
		return false
	}
	newest := m.all[0]
	return newest.number > g.number || newest.err == nil && g.err == nil && !bytes.Equal(newest.encode(), g.encode())
}

func (m *mirror) lacks(o object) bool {
	sizeBytes, found := m.sizeBytes[fileName(o)]
	return !found || sizeBytes != o.sizeBytes
}

func (m *mirror) find(number int) (listed, bool) {
	i := slices.IndexFunc(m.all, func(g listed) bool { return g.number == number })
	if i < 0 {
		return listed{}, false
	}
	return m.all[i], true
}

// update sends newest and the earlier generations of d that the mirror lacks. It removes old ones only after it has seen
// newest there. It returns a result as soon as it has.
func (m *mirror) update(d *Directory, newest *Generation, o *Options) (*Mirrored, error) {
	err := m.send(d, newest, o)
	if vfs.IsNoSpace(err) {
		removed, kept := o.planFor(newest, m.all, m.tailsWith(d), func(g listed) bool { return g.whole })
		if err = m.remove(removed, kept); err == nil {
			err = m.look()
		}
		if err == nil {
			err = m.send(d, newest, o)
		}
	}
	if err == nil {
		err = m.look()
	}
	if err != nil {
		return nil, err
	}
	switch g, found := m.find(newest.Number); {
	case found && g.err == nil && !bytes.Equal(g.encode(), newest.encode()):
		return nil, fmt.Errorf("another backup has written its own generation %d there meanwhile. Let only one machine at a time write to a mirror", g.number)
	case !g.whole:
		return nil, errors.New("the copy has ended without an error, but files are missing there or damaged. Check the mirror, and the settings of rclone")
	}
	m.Newest = newest
	p, kept := o.plan(m.all, m.tailsWith(d))
	m.Spared, m.Incomplete, m.Unlisted, m.Unread = p.Spared, p.Incomplete, p.Unlisted, p.Unread
	if err := m.remove(p.Removed, kept); err != nil {
		return &m.Mirrored, err
	}
	return &m.Mirrored, m.tails.prune(m, kept)
}

// tailsWith returns the tails of the mirror with the parts of d, which it may get later.
func (m *mirror) tailsWith(d *Directory) tails {
	local, _ := d.tailNames() // the upload of the tail reports this error
	return tailsIn(append(m.tails.partNames(), local...))
}

// send copies the files first, so that each manifest in the mirror has all its files at every moment.
func (m *mirror) send(d *Directory, newest *Generation, o *Options) error {
	local := verified{d, map[object]bool{}, nil}
	for _, f := range m.verified {
		local.intact[f] = true
	}
	wanted, err := m.wanted(d, newest, o)
	if err != nil {
		return err
	}
	wanted = slices.DeleteFunc(wanted, func(g listed) bool { return slices.ContainsFunc(g.objects(), local.lacks) })
	files, err := m.filesFor(wanted, &local)
	if err = errors.Join(err, local.err); err != nil {
		return err
	}
	if err := m.Send(slices.Sorted(maps.Keys(files)), true); err != nil {
		return err
	}
	var marks, fresh, unreadable []string
	for _, g := range wanted {
		marks = append(marks, g.lastingMarks()...)
		name := manifestName(g.number)
		delete(m.manifests, name) // so the next look reads it back
		if _, there := m.sizeBytes[name]; there {
			unreadable = append(unreadable, name)
		} else {
			fresh = append(fresh, name)
		}
	}
	if err := m.Send(marks, false); err != nil {
		return err
	}
	if err := errors.Join(m.Send(fresh, false), m.Send(unreadable, true)); err != nil {
		return err
	}
	for _, g := range slices.Backward(wanted) {
		m.Added = append(m.Added, g.number)
	}
	for _, f := range files {
		m.NewBytes += f.sizeBytes
		if slices.ContainsFunc(m.all, func(g listed) bool { return g.err == nil && slices.Contains(g.objects(), f) }) {
			m.Replaced = append(m.Replaced, fileName(f))
		}
	}
	slices.Sort(m.Replaced)
	return nil
}

// wanted returns the generations of d up to newest that the mirror lacks, and would keep.
func (m *mirror) wanted(d *Directory, newest *Generation, o *Options) ([]listed, error) {
	local, err := d.inventory()
	local = slices.DeleteFunc(local, func(g listed) bool {
		there, found := m.find(g.number)
		return !g.whole || g.number > newest.Number || found && (there.err == nil || errors.Is(there.err, errUnread))
	})
	both := slices.Concat(local, m.all)
	slices.SortStableFunc(both, func(a, b listed) int { return b.number - a.number })
	p, _ := o.plan(slices.CompactFunc(both, func(a, b listed) bool { return a.number == b.number }), m.tailsWith(d))
	return slices.DeleteFunc(local, func(g listed) bool { return slices.Contains(p.Removed, g.number) }), err
}

// filesFor returns the files to send, by name: those that the wanted generations need, and those that the mirror has lost.
func (m *mirror) filesFor(wanted []listed, local *verified) (map[string]object, error) {
	send, reused := map[string]object{}, map[string]object{}
	for f := range neededBy(wanted) {
		if m.lacks(f) {
			send[fileName(f)] = f
		} else {
			reused[fileName(f)] = f
		}
	}
	for _, g := range readableOf(m.all) {
		for _, f := range g.objects() {
			if m.lacks(f) && !local.lacks(f) {
				send[fileName(f)] = f
			}
		}
	}
	differing, err := m.Differing(slices.Sorted(maps.Keys(reused)))
	for _, name := range differing {
		if f, asked := reused[name]; asked {
			send[name] = f
		}
	}
	return send, err
}

// remove removes these generations, and then the files that none of the kept ones needs.
func (m *mirror) remove(numbers []int, kept []listed) error {
	var manifests, files []string
	for _, number := range numbers {
		manifests = append(manifests, manifestName(number))
	}
	if err := m.Remove(manifests); err != nil {
		return err
	}
	m.Removed = append(m.Removed, numbers...)
	needed := neededBy(kept)
	for _, name := range m.before {
		dir, base := path.Dir(name), path.Base(name)
		if _, there := m.sizeBytes[name]; there && dir != TailDir && (isLeftover(dir, base, needed) || isStaleMark(dir, base, kept)) {
			files = append(files, name)
		}
	}
	return m.Remove(files)
}

// verified reads each local file at most once.
type verified struct {
	*Directory
	intact map[object]bool
	err    error // the first error of the environment
}

func (v *verified) lacks(o object) bool {
	if _, known := v.intact[o]; !known {
		err := v.verify(o, v.silentMeter())
		v.intact[o] = err == nil
		if v.err == nil {
			v.err = tool.EnvironmentError(err)
		}
	}
	return !v.intact[o]
}
