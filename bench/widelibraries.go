package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
)

// wideScript measures a client library in that library's language. It prints a line of JSON for each row.
type wideScript struct {
	dir   string // below clients
	shell string // gets the server's URL as $0
	rows  []string
}

var wideScripts = []wideScript{
	{"python", `PYTHONPATH=src exec "$(./check.sh which)" tests/bench_wide.py "$0"`, []string{
		"Python, an argument of 100 KB: dicts",
		"Python, an argument of 100 KB: pydantic models",
		"Python, a value of 100 KB: pydantic models",
		"Python, WSGI with canonical_json, 100 KB",
		"Python, ASGI with canonical_json, 100 KB",
		"Python, Celery, an argument of 100 KB",
	}},
	{"js", `make -C ../.. clients/js/node_modules >&2 && npm run pretest >&2 && exec node test/bench-wide.mjs "$0"`, []string{
		"Node, an argument of 100 KB",
		"Node, the replay of a value with computed doubles",
		"Fastify, a JSON body of 100 KB",
	}},
}

// scriptLine has a figure for each turn. Powertools is empty if that library cannot take the row's input.
type scriptLine struct {
	Row                    string
	CPU, Value, Powertools []float64
}

func wideLibraryRows() (all []contest) {
	for _, s := range wideScripts {
		var rows []row
		for _, name := range s.rows {
			rows = append(rows, row{name: name})
		}
		all = append(all, contest{rows, func(r *run) ([]string, [][][]figures, error) {
			output, err := s.run(r.all[0])
			if err != nil {
				return nil, nil, err
			}
			results, err := s.read(output)
			return []string{hapax}, results, err
		}})
	}
	return all
}

// run returns what the script prints. Its server keeps no log, because only the client's CPU counts.
func (s wideScript) run(c contender) ([]byte, error) {
	p, err := start(c, inMemory...)
	if err != nil {
		return nil, err
	}
	defer p.stop()
	var output, complaints bytes.Buffer
	cmd := exec.Command("sh", "-c", `cd "$(git rev-parse --show-toplevel)/clients/$1" && `+s.shell, "redis://"+p.addr(), s.dir)
	cmd.Stdout, cmd.Stderr = &output, &complaints
	done, err := leftovers.start(cmd)
	if err != nil {
		return nil, err
	}
	<-done
	if !cmd.ProcessState.Success() {
		return nil, fmt.Errorf("%s: %s", cmd.ProcessState, &complaints)
	}
	return output.Bytes(), nil
}

// read returns the turns by row, for one server.
func (s wideScript) read(output []byte) (results [][][]figures, err error) {
	var names []string
	for text := range bytes.Lines(output) {
		var line scriptLine
		if err := json.Unmarshal(text, &line); err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
		turns := make([]figures, len(line.CPU))
		for i := range turns {
			turns[i] = figures{metricCPU: line.CPU[i], metricValue: line.Value[i]}
			if len(line.Powertools) > 0 {
				turns[i][metricPowertools] = line.Powertools[i]
			}
		}
		names, results = append(names, line.Row), append(results, [][]figures{turns})
	}
	if !slices.Equal(names, s.rows) {
		return nil, fmt.Errorf("the script has measured %q, and not %q", names, s.rows)
	}
	return results, nil
}
