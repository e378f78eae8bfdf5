package ops

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// This file finds the rows of a file that are valid CSV, but would not be read as they were meant. Their operations
// would get no record, and run again. Each finding is only a warning, because a correct file can look the same.

// layout says how the rows of one file are split into columns.
type layout struct {
	FileOptions
	header    []string
	separator string
}

var (
	// keyLike matches one word that has letters and digits, or a prefix, such as refund-7 or billing:march.
	keyLike = regexp.MustCompile(`^[^\s"]*(\pL[^\s"]*\d|\d[^\s"]*\pL|\pL:\w)[^\s"]*$`)
	// titleLike matches a text with a year, or the name of a file.
	titleLike = regexp.MustCompile(`(^|\D)20\d\d(\D|$)|(?i)\.(csv|tsv|txt|xlsx?)$`)
)

// isSurelyKey reports whether a cell has an id or a key in a form that only Hapax uses.
func isSurelyKey(cell string) bool {
	id, ofLibrary := strings.CutPrefix(cell, libraryPrefix)
	return ofLibrary && id != "" && id[0] != ' ' || IsID(cell) || (&Operation{Key: cell}).HTTP()
}

// checkTitle warns of the rows above the header, where sorting puts them. It is only for a file without outcomes,
// because findHeader refuses an outcome there.
func (l layout) checkTitle(title string, warnings *fileProblems) {
	if !l.AllHappened {
		return
	}
	for i, line := range strings.Split(title, "\n") {
		for column, cell := range strings.Split(line, l.separator) {
			cell = strings.Trim(cell, " \t\"")
			if isSurelyKey(cell) || l.has(column, "key") && keyLike.MatchString(cell) && !titleLike.MatchString(cell) {
				warnings.add(i+1, "%s is above the names of the columns, so it is skipped as a title. If it is an operation, "+
					"its retry can run again: move this row below those names, and repeat the command", QuoteKey(cell))
				break
			}
		}
	}
}

// checkRow warns of cells that have swallowed other cells or rows.
func (l layout) checkRow(line int, cells []string, warnings *fileProblems) {
	for column, cell := range cells {
		isKey, breaks := l.has(column, "key"), strings.Count(cell, "\n")
		switch key := strings.TrimSpace(cell); {
		case isKey && strings.Contains(key, "\n"), breaks > 0 && l.hidesRow(column, cell):
			warnings.add(line, "quotes make one cell of the lines %d to %d, so they are read as one operation, but they look like several rows. "+
				"If they are rows, one can get the outcome or response of another, and the rest are skipped: remove the stray quotes, and repeat the command", line, line+breaks)
		case isKey && l.Create && strings.Contains(key, "\t"):
			warnings.add(line, "the key %s has a tab in it. If the text after the tab is another column, this key does not block the retry: "+
				"remove that text, and repeat the command", QuoteKey(key))
		}
		line += breaks
	}
}

// checkID warns if the column key, which is read, names another operation than the column operation-id. A ledger can
// have a column key of its own.
func (l layout) checkID(line int, cells []string, warnings *fileProblems) {
	keyAt, idAt := slices.Index(l.header, "key"), slices.Index(l.header, idColumn)
	if !l.Create || min(keyAt, idAt) < 0 || max(keyAt, idAt) >= len(cells) {
		return
	}
	if id := word(cells[idAt]); IsID(id) && !strings.Contains(word(cells[keyAt]), id) {
		warnings.add(line, "the columns key and %s name different operations, and only key is read. If %[1]s has the Hapax-Operation-Id, "+
			"its retry can run again: rename the column key, and repeat the command", idColumn)
	}
}

// hidesRow reports whether a cell of several lines has a key or an outcome just where a row would have it.
func (l layout) hidesRow(column int, cell string) bool {
	separatorsOfRow := max(column, slices.Index(l.header, "key"), slices.Index(l.header, "outcome"))
	if strings.Count(cell, l.separator) < separatorsOfRow || json.Valid([]byte(cell)) {
		return false
	}
	for line := range strings.SplitSeq(cell, "\n") {
		for i, piece := range strings.Split(line, l.separator) {
			piece = strings.TrimSpace(piece)
			_, isOutcome := outcomes[word(piece)]
			isKey := isSurelyKey(piece) || l.VerbatimKeys && keyLike.MatchString(piece)
			if l.has(column+i, "key") && isKey || l.has(column+i, "outcome") && isOutcome {
				return true
			}
		}
		column = 0 // only the first line begins in the middle of a row
	}
	return false
}

func (l layout) has(column int, name string) bool {
	return column < len(l.header) && l.header[column] == name
}
