package promise

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const upgrading = `# Upgrading

Restart one broker at a time.

## From 1.1.0

## From 1.0.0

- Pass a context to
  every call of F.

### Services

- Replace G with H now.

## From 0.9.0

- An earlier step about F.
`

func TestChangedLineNeedsAStepOfItsRelease(t *testing.T) {
	const (
		old     = "func F func()"
		changed = "func F func(context.Context)"
	)
	for _, tt := range []struct{ name, release, quote, current, want string }{
		{"unchanged", "1.0.0", "", old, ""},
		{"removed", "1.0.0", "", "func FF func()", "is gone"},
		{"changed", "1.0.0", "", changed, `is now "` + changed},
		{"step", "1.0.0", "Pass a context to", changed, ""},
		{"step over two lines", "1.0.0", "context to every call", changed, ""},
		{"step in a subsection", "1.0.0", "Replace G with H", changed, ""},
		{"short quotation", "1.0.0", "Pass a context", changed, "at least 4 words"},
		{"step was not written", "1.0.0", "Pass a deadline to", changed, "which is not under"},
		{"step of an earlier release", "1.0.0", "An earlier step about", changed, "which is not under"},
		{"text before the section", "1.0.0", "Restart one broker at", changed, "which is not under"},
		{"empty section", "1.1.0", "Pass a context to", changed, "which is not under"},
		{"missing section", "1.2.0", "Pass a context to", changed, "which is not under"},
		{"change was undone", "1.0.0", "Pass a context to", old, "still holds"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			line := old
			if tt.quote != "" {
				line += " // step: " + tt.quote
			}
			file := filepath.Join(t.TempDir(), "list.txt")
			require.NoError(t, Write(file, tt.release, []string{line}))
			list, err := Read(file)
			require.NoError(t, err)

			problems := list.Problems([]string{tt.current, "func New func()"}, upgrading)
			if tt.want == "" {
				require.Empty(t, problems)
				return
			}
			require.Len(t, problems, 1)
			require.Contains(t, problems[0], tt.want)
		})
	}
}

func TestReadRejectsAListWithoutItsRelease(t *testing.T) {
	file := filepath.Join(t.TempDir(), "list.txt")
	require.NoError(t, os.WriteFile(file, []byte("func F func()\n"), 0o644))
	_, err := Read(file)
	require.ErrorContains(t, err, "names no release")
}
