package admin

import (
	"strconv"

	"github.com/hapaxkv/hapax/internal/command"
)

// INFO: sections of "name:value" lines. The names are those of Redis, so that clients and
// exporters find them. Some tools read fields of features that Hapax does not have. These
// fields have the value that Redis shows when the feature is idle. The sections are written
// in info_sections.go.

// infoSection is one "# Title" of INFO.
type infoSection struct {
	name, title string
	byDefault   bool // part of a plain INFO
	write       func(w *infoWriter, s *command.Stats)
}

// infoSections are in the order of the reply.
var infoSections = []infoSection{
	{"server", "Server", true, infoServer},
	{"clients", "Clients", true, infoClients},
	{"memory", "Memory", true, infoMemory},
	{"persistence", "Persistence", true, infoPersistence},
	{"stats", "Stats", true, infoStats},
	{"replication", "Replication", true, infoReplication},
	{"cpu", "CPU", true, infoCPU},
	{"modules", "Modules", true, func(*infoWriter, *command.Stats) {}}, // Hapax has no modules
	{"commandstats", "Commandstats", false, infoCommandStats},
	{"errorstats", "Errorstats", true, infoErrorStats},
	{"latencystats", "Latencystats", false, infoLatencyStats},
	{"cluster", "Cluster", true, infoCluster},
	{"keyspace", "Keyspace", true, infoKeyspace},
	{"hapax", "Hapax", true, infoHapax},
}

func info(c *command.Ctx) error {
	wanted := wantedSections(c.Args[1:])
	w := infoWriter{asSentinel: c.Clients.TakesForSentinel()}
	s := c.Process.Stats()
	if s.Cluster != nil {
		*s.Cluster = s.Cluster.For(c.Sess.TLS)
	}
	for i := range infoSections {
		if !wanted[i] {
			continue
		}
		if len(w.text) > 0 {
			w.text = append(w.text, "\r\n"...)
		}
		w.text = append(w.text, "# "+infoSections[i].title+"\r\n"...)
		infoSections[i].write(&w, s)
	}
	c.Out.Verbatim("txt", string(w.text))
	return nil
}

// wantedSections marks the sections that args name. "default", "all" and "everything" name
// several. Unknown names are ignored.
func wantedSections(args [][]byte) []bool {
	wanted := make([]bool, len(infoSections))
	for i := range infoSections {
		section := &infoSections[i]
		wanted[i] = len(args) == 0 && section.byDefault
		for _, arg := range args {
			wanted[i] = wanted[i] || command.Is(arg, section.name) || command.Is(arg, "all") || command.Is(arg, "everything") ||
				command.Is(arg, "default") && section.byDefault
		}
	}
	return wanted
}

// infoWriter collects the lines of the reply.
type infoWriter struct {
	text       []byte
	asSentinel bool // the client takes this node for a Sentinel
}

func (w *infoWriter) str(name, value string) {
	w.text = append(w.text, name...)
	w.text = append(w.text, ':')
	w.text = append(w.text, command.OneLine.Replace(value)...)
	w.text = append(w.text, "\r\n"...)
}

func (w *infoWriter) num(name string, n int64) { w.str(name, strconv.FormatInt(n, 10)) }

func (w *infoWriter) count(s *command.Stats, counter int) {
	w.num(command.CounterNames[counter], s.Counters[counter])
}

func (w *infoWriter) flag(name string, on bool) {
	n := int64(0)
	if on {
		n = 1
	}
	w.num(name, n)
}

func (w *infoWriter) float(name string, f float64, digits int) {
	w.str(name, strconv.FormatFloat(f, 'f', digits, 64))
}

func (w *infoWriter) percent(name string, n, of int64) {
	w.str(name, strconv.FormatFloat(100*ratio(n, of), 'f', 2, 64)+"%")
}

// bytes writes a size twice: as a number for programs, and abbreviated for people.
func (w *infoWriter) bytes(name string, n int64) {
	w.num(name, n)
	w.str(name+"_human", humanBytes(n))
}

// zeros writes 0 for fields whose features Hapax does not have.
func (w *infoWriter) zeros(names ...string) {
	for _, name := range names {
		w.num(name, 0)
	}
}

// humanBytes abbreviates n as Redis does: 12B, 1.50K, 2.00M.
func humanBytes(n int64) string {
	const step = 1024
	if n < step {
		return strconv.FormatInt(n, 10) + "B"
	}
	f, units := float64(n)/step, "KMGTPE"
	for f >= step && len(units) > 1 {
		f, units = f/step, units[1:]
	}
	return strconv.FormatFloat(f, 'f', 2, 64) + units[:1]
}
