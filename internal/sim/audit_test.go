package sim

import (
	"path"
	"strings"

	"github.com/hapaxkv/hapax/internal/auditlog"
	"github.com/hapaxkv/hapax/internal/inspect"
	"github.com/hapaxkv/hapax/internal/vfs"
)

// newAudit returns an exporter for the audit file. It rotates small files, so that this happens
// often.
func newAudit(fs vfs.FS, note func(format string, args ...any)) *auditlog.Exporter {
	_ = fs.MkdirAll("audit") // if this fails, the exporter reports the missing directory
	return auditlog.New(auditlog.Options{
		FS: fs, Path: auditFile, Dir: dataDir, Durable: true, MaxLagBytes: 1 << 40, RotateBytes: 20 << 10, Inline: true,
		Notef: func(format string, args ...any) { note("  audit: "+format, args...) },
		Warnf: func(format string, args ...any) { note("  audit: "+format, args...) },
	})
}

// stepAudit does what the exporter does ten times a second.
func (w *world) stepAudit() {
	if w.audit == nil {
		return
	}
	w.note("audit: %v", w.audit.Step())
}

// proveAudit checks the part of the report about the audit file: it is complete, and agrees
// with the log as far as the log still exists.
func (w *world) proveAudit(report *inspect.CheckReport) {
	w.t.Helper()
	for _, p := range report.Problems {
		if strings.HasPrefix(p.File, path.Dir(auditFile)) {
			w.fail("the audit file: %+v", p)
		}
	}
	for _, note := range report.Notes {
		if strings.HasPrefix(note, path.Dir(auditFile)) {
			w.fail("the audit file says: %s", note)
		}
	}
	total.audited.Add(report.Audit.Transitions)
	total.compared.Add(report.Audit.Compared)
}
