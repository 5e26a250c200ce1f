package idioms

import (
	"fmt"
	"go/version"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"text/tabwriter"
)

const (
	noFigure    = "-"
	wrongResult = "wrong result"
	unreleased  = "unreleased"

	minReasonWords = 5 // fewer would be found in any upgrade note
)

// A recording has the figures of one release, by the name of a program and its condition. They are
// empty after a wrong result.
type recording map[string]figures

// An exception accepts that a release has made a figure worse. Earlier releases no longer count for it.
type exception struct {
	release string
	run     string // a program, a slash, and a pattern of conditions for path.Match
	figure  figure
	reason  string
}

// A baseline has the contents of testdata.
type baseline struct {
	recordings map[string]recording // by version
	exceptions []exception
}

func isBefore(release, other string) bool {
	if release == unreleased || other == unreleased {
		return release != unreleased
	}
	return version.Compare("go"+release, "go"+other) < 0
}

// best returns the lowest figures of a run among the releases that count.
func (b baseline) best(run string) figures {
	best := make(figures)
	for release, rec := range b.recordings {
		for f, value := range rec[run] {
			isExcepted := slices.ContainsFunc(b.exceptions, func(e exception) bool {
				return e.figure == f && e.matches(run) && isBefore(release, e.release)
			})
			if lowest, ok := best[f]; !isExcepted && (!ok || value < lowest) {
				best[f] = value
			}
		}
	}
	return best
}

func (e exception) matches(run string) bool {
	program, _, _ := strings.Cut(e.run, "/")
	matches, _ := path.Match(e.run, run)
	return matches && strings.HasPrefix(run, program+"/")
}

func readBaseline(testdata fs.FS) (baseline, error) {
	b := baseline{recordings: make(map[string]recording)}
	files, err := fs.Glob(testdata, "*.txt")
	if err != nil {
		return b, err
	}
	for _, file := range files {
		text, err := fs.ReadFile(testdata, file)
		if err != nil {
			return b, err
		}
		if file == "exceptions.txt" {
			b.exceptions, err = parseExceptions(string(text))
		} else {
			b.recordings[strings.TrimSuffix(file, ".txt")], err = parseRecording(string(text))
		}
		if err != nil {
			return b, fmt.Errorf("%s: %w", file, err)
		}
	}
	return b, nil
}

// fieldsOfLines returns the words of each line that is neither empty nor a comment.
func fieldsOfLines(text string) (lines [][]string) {
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 0 && !strings.HasPrefix(fields[0], "#") {
			lines = append(lines, fields)
		}
	}
	return lines
}

func parseRecording(text string) (recording, error) {
	rec := make(recording)
	for _, fields := range fieldsOfLines(text) {
		run, columns := fields[0], fields[1:]
		rec[run] = make(figures)
		if strings.Join(columns, " ") == wrongResult {
			continue
		}
		if len(columns) != len(allFigures) {
			return nil, fmt.Errorf("%s has %d figures instead of %d", run, len(columns), len(allFigures))
		}
		for i, f := range allFigures {
			if columns[i] == noFigure {
				continue
			}
			value, err := f.parse(columns[i])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", run, err)
			}
			rec[run][f] = value
		}
	}
	return rec, nil
}

func (rec recording) write(to io.Writer) error {
	table := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "# Medians of %d runs, written by .ci/idioms. The package comment describes the figures.\n", runsPerMedian)
	fmt.Fprint(table, "# program/condition")
	for _, f := range allFigures {
		fmt.Fprint(table, "\t", f)
	}
	fmt.Fprintln(table)
	for _, run := range slices.Sorted(maps.Keys(rec)) {
		columns := strings.Join(rec[run].columns(), "\t")
		if len(rec[run]) == 0 {
			columns = wrongResult
		}
		fmt.Fprintf(table, "%s\t%s\n", run, columns)
	}
	return table.Flush()
}

func parseExceptions(text string) (all []exception, _ error) {
	for _, fields := range fieldsOfLines(text) {
		const minFields = 3 + minReasonWords
		if len(fields) < minFields || !slices.Contains(allFigures, figure(fields[2])) {
			return nil, fmt.Errorf("%q needs a release, a run, one of the figures %v, and a reason of %d words or more",
				strings.Join(fields, " "), allFigures, minReasonWords)
		}
		all = append(all, exception{release: fields[0], run: fields[1], figure: figure(fields[2]), reason: strings.Join(fields[3:], " ")})
	}
	return all, nil
}
