package settings

import (
	"strings"
	"unicode/utf8"

	"github.com/hapaxkv/hapax/internal/base/textfile"
)

// maxErrorPageBytes is low because each error gets a copy of the page, also while the gateway is overloaded.
const maxErrorPageBytes = 256 << 10

// readErrorPage sets ErrorPage. A SecretWatch notices when its file changes.
func (r *Route) readErrorPage(s *section) {
	const name = "error-page"
	if r.errorPageFile == "" {
		return
	}
	content, err := s.files.read(r.errorPageFile)
	switch page := textfile.Decode(content); {
	case err != nil:
		s.fail(name, "cannot be read: %v", err)
	case len(page) > maxErrorPageBytes:
		s.fail(name, "names a file of more than %dKB. Link to its images and styles", maxErrorPageBytes>>10)
	case !utf8.ValidString(page) || strings.Contains(page, "\x00"):
		s.fail(name, "names a file that is not UTF-8. Save it as UTF-8")
	case !strings.Contains(page, "<"): // it may be a secret, which any browser would get
		s.fail(name, "names a file without HTML. examples/forms/error.html is a sample")
	default:
		r.ErrorPage = page
	}
}
