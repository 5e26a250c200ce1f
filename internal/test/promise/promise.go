// Package promise checks the lists of the API and the flags that the latest release has promised.
//
// A list has one line for each fact that a program or script may rely on. If a line no longer
// holds, users need an upgrade step. Write it under "## From RELEASE" in docs/run/upgrading.md,
// keep the line, and append a quotation of the step:
//
//	field samsa.Config.Old int // step: Replace `Config.Old` with `Config.New`
//
// Make no other edits. The next release records a new list, which has no quotations.
package promise

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

const (
	headerFormat = "# Recorded at release %s - see internal/test/promise before you edit a line."
	stepMarker   = " // step:"

	minQuoteWords = 4 // fewer could be found in an unrelated step
)

// A List holds the promises of one release.
type List struct {
	Release string
	Lines   []string

	quotes map[string]string // of upgrade steps, by line
}

// Write records the lines that a release promises.
func Write(file, release string, lines []string) error {
	text := fmt.Sprintf(headerFormat, release) + "\n" + strings.Join(lines, "\n") + "\n"
	return os.WriteFile(file, []byte(text), 0o644)
}

// Read parses a file that Write has recorded.
func Read(file string) (List, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return List{}, err
	}
	header, body, _ := strings.Cut(string(text), "\n")
	list := List{quotes: make(map[string]string)}
	if _, err := fmt.Sscanf(header, headerFormat, &list.Release); err != nil {
		return List{}, fmt.Errorf("the first line of %s names no release; restore it: %w", file, err)
	}
	for line := range strings.Lines(body) {
		line, quote, hasStep := strings.Cut(strings.TrimSpace(line), stepMarker)
		list.Lines = append(list.Lines, line)
		if hasStep {
			list.quotes[line] = joinWords(quote)
		}
	}
	return list, nil
}

// Problems describes each line that is missing from current and has no upgrade step, and each
// quotation that is wrong or needless. upgrading is the text of docs/run/upgrading.md.
func (l List) Problems(current []string, upgrading string) (problems []string) {
	heading := "## From " + l.Release
	_, steps, _ := strings.Cut(upgrading, "\n"+heading+"\n")
	steps, _, _ = strings.Cut("\n"+steps, "\n## ")
	steps = joinWords(steps)

	holds := make(map[string]bool)
	for _, line := range current {
		holds[line] = true
	}
	for _, line := range l.Lines {
		quote, hasStep := l.quotes[line]
		var problem string
		switch {
		case holds[line] && hasStep:
			problem = "still holds; delete its quotation, and the upgrade step"
		case holds[line]:
			continue
		case !hasStep:
			problem = describeChange(line, current) + fmt.Sprintf(
				"; undo that, or write a step under %q in docs/run/upgrading.md and append %q to the line",
				heading, stepMarker+" WORDS OF THE STEP")
		case len(strings.Fields(quote)) < minQuoteWords:
			problem = fmt.Sprintf("must quote at least %d words of its step", minQuoteWords)
		case !strings.Contains(steps, quote):
			problem = fmt.Sprintf("quotes %q, which is not under %q in docs/run/upgrading.md", quote, heading)
		default:
			continue
		}
		problems = append(problems, line+"\n\t"+problem)
	}
	return problems
}

// describeChange names the current line that starts with the same two words, if there is one.
func describeChange(line string, current []string) string {
	words := strings.Fields(line)
	prefix := strings.Join(words[:min(2, len(words))], " ") + " "
	i := slices.IndexFunc(current, func(other string) bool { return strings.HasPrefix(other, prefix) })
	if i < 0 {
		return "is gone"
	}
	return fmt.Sprintf("is now %q", current[i])
}

// joinWords makes a text independent of its line breaks.
func joinWords(text string) string { return strings.Join(strings.Fields(text), " ") }
