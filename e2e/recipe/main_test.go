// Package recipe runs the examples of docs/without-a-library.md through one table of faults.
package recipe

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// example returns the command line of a program that pays as the user app, in database 2 of the server at addr.
// Words before the program's name are variables.
type example func(addr string) []string

func script(t *testing.T, interpreter, file string) example {
	interpreter = testserver.Need(t, interpreter)
	return func(addr string) []string {
		return []string{"HAPAX_URL=redis://app:secret@" + addr + "/2", interpreter, file}
	}
}

func ruby(t *testing.T) example { return script(t, "ruby", "../examples/ruby/pay.rb") }

func php(t *testing.T) example { return script(t, "php", "../examples/php/pay.php") }

func TestRuby(t *testing.T) {
	t.Parallel()
	runFaults(t, ruby(t), quick)
}

func TestPHP(t *testing.T) {
	t.Parallel()
	runFaults(t, php(t), quick)
}

func TestThePageListsTheFinalErrorsOfTheExamples(t *testing.T) {
	t.Parallel()
	list, code := regexp.MustCompile(`(?s)STALE.*?BADRECORD`), regexp.MustCompile(`[A-Z]+`)
	finalErrors := func(file string) string {
		return strings.Join(code.FindAllString(list.FindString(string(harness.Read(t, file))), -1), " ")
	}
	onThePage := finalErrors("../docs/without-a-library.md")
	harness.WantText(t, "the page's list", onThePage, "OOM")
	harness.WantEqual(t, onThePage, finalErrors("../examples/ruby/pay.rb"))
	harness.WantEqual(t, onThePage, finalErrors("../examples/php/pay.php"))
}
