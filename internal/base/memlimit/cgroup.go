package memlimit

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// OfProcess returns the lowest limit of this process's cgroup and of the groups above it.
func OfProcess() Limit { return read(os.DirFS("/")) }

// hierarchy describes one version of cgroups.
type hierarchy struct {
	fsType     string
	controller string // as /proc/self/cgroup and the mount's options name it. Version 2 names none
	usualMount string
	limitFile  string
}

var hierarchies = []hierarchy{
	{"cgroup", "memory", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"},
	{"cgroup2", "", "/sys/fs/cgroup", "memory.max"},
}

// mount says that the files of the group named root are in dir.
type mount struct{ root, dir string }

// read is OfProcess for the files below root. A machine may have both versions, but only one of them has limits on memory.
func read(root fs.FS) Limit {
	limit := None
	for _, h := range hierarchies {
		group := h.groupIn(textOf(root, "/proc/self/cgroup"))
		for _, m := range h.mountsIn(textOf(root, "/proc/self/mountinfo")) {
			limit = lower(limit, h.limitOf(root, m, group))
		}
	}
	return limit
}

// groupIn returns the path of the process's group, from lines such as "4:memory:/docker/1f0c" and "0::/".
func (h hierarchy) groupIn(lines string) string {
	for line := range strings.SplitSeq(lines, "\n") {
		fields := strings.SplitN(line, ":", 3)
		if len(fields) == 3 && slices.Contains(strings.Split(fields[1], ","), h.controller) {
			return fields[2]
		}
	}
	return "/"
}

// mountEscapes reverses what the kernel does to the paths in mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountsIn returns the mounts of h, from lines such as "40 36 0:36 /docker/1f0c /sys/fs/cgroup/memory ro - cgroup cgroup
// rw,memory". It always includes the usual directory, because a sandbox may show the files without such a mount.
func (h hierarchy) mountsIn(lines string) (mounts []mount) {
	for line := range strings.Lines(lines) {
		before, after, _ := strings.Cut(line, " - ")
		place, kind := strings.Fields(before), strings.Fields(after)
		if len(place) < 5 || len(kind) < 3 || kind[0] != h.fsType {
			continue
		}
		if h.controller == "" || slices.Contains(strings.Split(kind[2], ","), h.controller) {
			mounts = append(mounts, mount{mountEscapes.Replace(place[3]), mountEscapes.Replace(place[4])})
		}
	}
	if !slices.ContainsFunc(mounts, func(m mount) bool { return m.dir == h.usualMount }) {
		mounts = append(mounts, mount{"/", h.usualMount})
	}
	return mounts
}

// limitOf returns the lowest limit that m shows for a group and for the groups above it.
func (h hierarchy) limitOf(root fs.FS, m mount, group string) Limit {
	below, inside := strings.CutPrefix(group+"/", strings.TrimSuffix(m.root, "/")+"/")
	if !inside || strings.HasPrefix(below, "../") {
		return None // the mount shows only other groups
	}
	// A container cannot see the groups above its own. Version 1 still tells their lowest limit.
	_, inherited, _ := strings.Cut(textOf(root, m.dir, below, "memory.stat"), "hierarchical_memory_limit ")
	limit := parse(inherited)
	for dir := path.Join("/", below); ; dir = path.Dir(dir) {
		limit = lower(limit, parse(textOf(root, m.dir, dir, h.limitFile)))
		if dir == "/" {
			return limit
		}
	}
}

// parse reads the first line of text. For no limit, version 2 writes "max", and version 1 a number near 2^63.
func parse(text string) Limit {
	line, _, _ := strings.Cut(text, "\n")
	n, err := strconv.ParseInt(strings.TrimSpace(line), 10, 64)
	if err != nil || n < 0 || n >= 1<<60 {
		return None
	}
	return Limit(n)
}

func lower(a, b Limit) Limit {
	if a == None || b == None {
		return max(a, b)
	}
	return min(a, b)
}

// textOf returns the content of a file, or "" if it cannot be read.
func textOf(root fs.FS, parts ...string) string {
	content, err := fs.ReadFile(root, strings.TrimPrefix(path.Join(parts...), "/"))
	if err != nil {
		return ""
	}
	return string(content)
}
