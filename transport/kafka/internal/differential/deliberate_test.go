package differential

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A difference is a deliberate deviation from Kafka's behavior.
type difference struct {
	behavior string // what the listener does, for the documentation of package kafka
	reason   string

	// mismatches are the lines that a test would otherwise report. In them, * matches any text. Keep
	// them narrow, so that they hide nothing else.
	mismatches []string
}

var mismatchPatterns = sync.OnceValue(func() map[string]*regexp.Regexp {
	patterns := make(map[string]*regexp.Regexp)
	for _, d := range slices.Concat(differences, shareDifferences) {
		for _, text := range d.mismatches {
			patterns[text] = regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(text), `\*`, ".*") + "$")
		}
	}
	return patterns
})

// isDeliberate reports whether differences lists m, and marks the matching patterns as used.
func isDeliberate(m mismatch) (found bool) {
	line := m.String()
	for text, pattern := range mismatchPatterns() {
		if pattern.MatchString(line) {
			used.Store(text, true)
			found = true
		}
	}
	return found
}
