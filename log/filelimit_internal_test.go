package log

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each script is a sequence of steps. "+a" opens a file of log a, "-a" closes one, and "a" uses the
// log. "?a" takes the least recently used log and expects a, and "?" expects that there is none.
func TestFileLimitFindsLeastRecentlyUsedLog(t *testing.T) {
	for _, script := range []string{
		"?",
		"+a ?a ?",
		"+a +b ?a ?b ?",
		"+a +b a ?b ?a ?",
		"+a +b +c b a +d ?c",
		"+a +b +c a +d c ?b ?a ?d ?c ?",
		"+a a +b a +c a +d a ?b ?c ?d ?a ?",
		"+a +b +c -a ?b ?c ?",
		"+a +b +a -a ?b ?a ?",
	} {
		t.Run(script, func(t *testing.T) {
			f := NewFileLimit(100)
			users := map[string]*logFileUsage{}
			user := func(name string) *logFileUsage {
				if users[name] == nil {
					users[name] = &logFileUsage{closeIdleFiles: func() {}}
				}
				return users[name]
			}
			for step := range strings.FieldsSeq(script) {
				switch name := step[1:]; step[0] {
				case '+':
					f.acquireFile(user(name))
				case '-':
					f.releaseFile(user(name))
				case '?':
					require.Same(t, users[name], f.evictableLogs.popLeastRecentlyUsed(), step)
				default:
					f.markRecentlyUsed(user(step))
				}
			}
		})
	}
}

// If a log cannot close any file, the limit tries it only once and then moves on to the next log.
func TestFileLimitSkipsLogThatCannotCloseFiles(t *testing.T) {
	f := NewFileLimit(2)
	asked := ""
	stubborn, willing := &logFileUsage{}, &logFileUsage{}
	stubborn.closeIdleFiles = func() { asked += "s" }
	willing.closeIdleFiles = func() {
		asked += "w"
		f.releaseFile(willing)
	}
	f.acquireFile(stubborn)
	f.acquireFile(willing)
	f.acquireFile(&logFileUsage{}) // the log that is opening a file does not have to close any
	require.Equal(t, "sw", asked)
	require.Equal(t, 2, f.Open())
	f.acquireFile(&logFileUsage{})
	require.Equal(t, "sws", asked)
	require.Equal(t, 3, f.Open(), "files in use stay open above the limit")
}
