package main

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// part is one target of make, with the results of its tests.
type part struct {
	target    string
	passed    int
	failed    []string // names of tests, or of packages that failed outside a test
	skipped   []string // the reason, once for each test
	err       error
	took, cpu time.Duration

	out *log.Logger
	// The output of running Go tests, by package and test. It is shown only if the test fails.
	held map[string]map[string][]string
}

func newPart(target string, out *log.Logger) *part {
	return &part{target: target, out: out, held: map[string]map[string][]string{}}
}

func (p *part) ok() bool { return p.err == nil && len(p.failed) == 0 }

// event is a line of `go test -json`. Test is empty in an event of a whole package.
type event struct{ Action, Package, Test, Output string }

// scriptSkip is how a check.sh says that it runs nothing.
var scriptSkip = regexp.MustCompile(`^clients/\w+: skipped .*?, because (.*)`)

func (p *part) readLine(line string) {
	var e event
	if json.Unmarshal([]byte(line), &e) == nil && e.Action != "" {
		p.readEvent(e)
		return
	}
	if m := scriptSkip.FindStringSubmatch(line); m != nil {
		p.skipped = append(p.skipped, m[1])
	}
	p.out.Print(line)
}

func (p *part) readEvent(e event) {
	if p.held[e.Package] == nil {
		p.held[e.Package] = map[string][]string{}
	}
	held := p.held[e.Package]
	switch e.Action {
	case "build-output":
		p.out.Print(e.Output)
	case "run":
		held[e.Test] = nil
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") && e.Output != "PASS\n" {
			held[e.Test] = append(held[e.Test], e.Output)
		}
	case "pass", "skip", "fail":
		if e.Test == "" {
			p.endPackage(e)
		} else {
			p.endTest(e)
		}
	}
}

// logged matches a message of t.Log or t.Skip.
var logged = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: (.*)$`)

func (p *part) endTest(e event) {
	output := strings.Join(p.held[e.Package][e.Test], "")
	delete(p.held[e.Package], e.Test)
	switch e.Action {
	case "pass":
		p.passed++
	case "skip":
		reason := ""
		for _, m := range logged.FindAllStringSubmatch(output, -1) {
			reason = m[1]
		}
		p.skipped = append(p.skipped, reason)
	case "fail":
		p.out.Print(output)
		// A test fails with its subtest, which has ended before it.
		if name := shortName(e.Package) + " " + e.Test; !p.hasFailed(name + "/") {
			p.failed = append(p.failed, name)
		}
	}
}

func (p *part) endPackage(e event) {
	held := p.held[e.Package]
	if e.Action == "fail" {
		// After a timeout or a crash, tests have no end. Their output has the stacks.
		for _, test := range slices.Backward(slices.Sorted(maps.Keys(held))) {
			if test != "" && len(held[test]) > 0 {
				p.endTest(event{Action: "fail", Package: e.Package, Test: test})
			}
		}
		if name := shortName(e.Package); !p.hasFailed(name + " ") {
			p.failed = append(p.failed, name)
		}
	}
	if e.Action != "skip" { // it has no tests
		p.out.Print(strings.Join(held[""], ""))
	}
	delete(p.held, e.Package)
}

func (p *part) hasFailed(prefix string) bool {
	return slices.ContainsFunc(p.failed, func(name string) bool { return strings.HasPrefix(name, prefix) })
}

func shortName(pkg string) string { return strings.TrimPrefix(pkg, "github.com/hapaxkv/hapax/") }

// junitSuite is the root of a JUnit report, or a suite in it.
type junitSuite struct {
	Suites []junitSuite `xml:"testsuite"`
	Cases  []struct {
		Name    string    `xml:"name,attr"`
		Failure *struct{} `xml:"failure"`
		Error   *struct{} `xml:"error"`
		Skipped *struct {
			Message string `xml:"message,attr"`
			Text    string `xml:",chardata"`
		} `xml:"skipped"`
	} `xml:"testcase"`
}

func (p *part) readJUnit(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	// Node copies control characters from names and messages, although XML forbids them.
	printable := strings.Map(func(c rune) rune {
		if !unicode.IsPrint(c) {
			return ' '
		}
		return c
	}, string(text))
	var root junitSuite
	if err := xml.Unmarshal([]byte(printable), &root); err != nil {
		return fmt.Errorf("its report: %w", err)
	}
	p.readSuite(root)
	return nil
}

// moduleSkip finds the reason for which pytest has skipped a whole file.
var moduleSkip = regexp.MustCompile(`Skipped: (.*)['"]\)$`)

func (p *part) readSuite(s junitSuite) {
	for _, inner := range s.Suites {
		p.readSuite(inner)
	}
	for _, c := range s.Cases {
		switch {
		case c.Failure != nil || c.Error != nil:
			p.failed = append(p.failed, c.Name)
		case c.Skipped == nil:
			p.passed++
		default:
			reason := c.Skipped.Message
			if m := moduleSkip.FindStringSubmatch(c.Skipped.Text); m != nil {
				reason = m[1]
			}
			p.skipped = append(p.skipped, reason)
		}
	}
}
