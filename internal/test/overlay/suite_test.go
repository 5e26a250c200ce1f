package overlay

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

const subjectDir = "testdata/subject"

func replace(old, replacement string) []Edit {
	return Replace("internal/test/overlay/"+subjectDir+"/subject.go", old, replacement)
}

func TestDetectorAcceptsOnlyFailuresThatTheBugCauses(t *testing.T) {
	sample.Heavy(t)
	t.Setenv("SAMSA_FIRST_SEED", "11") // must not reach the subject, which fails with this seed
	cases := []struct {
		bug              Bug
		violation, fails string
	}{
		{bug: Bug{Edits: replace("c.n += n", "c.n = n")}, violation: "seed 1 violates sum:"},
		{bug: Bug{Edits: replace("c.n += n", "c.n += min(n, 2)")}, violation: "seed 3 violates sum:"},
		{bug: Bug{Edits: replace("min(n, 10)", "min(@, low)")}, violation: "seed 2 violates limit:"},
		{
			bug:       Bug{Rules: "other sum", Edits: slices.Concat(replace("n, 10", "n, 0"), replace("n * step", "n % 4"))},
			violation: "seed 4 violates sum:",
		},
		{bug: Bug{Test: "Double", Edits: replace("time * 2", "time + 2")}, violation: "Double fails"},
		{bug: Bug{Test: "Double", Seed: 1, Edits: replace("time * 2", "time")}, fails: "none of 5 seeds"},
		{bug: Bug{Test: "Double", Rules: "sum", Edits: replace("time * 2", "time")}, fails: "does not detect"},
		{bug: Bug{Test: "Double", Edits: replace("time * 2", "time + 3")}, fails: "does not detect"},
		{bug: Bug{Test: "Seed", Edits: replace("n * step", "n * 2")}, violation: "Seed fails"},
		{bug: Bug{Rules: "sum", Edits: replace("n, 10", "n, 0")}, fails: "none of 5 seeds"},
		{bug: Bug{Seed: 11, Edits: replace("n, 10", "n, 0")}, fails: "without the bug too"},
	}
	s := Suite{Common: replace("const step = 1", "@; const low = 1"), Search: "-test.run=Seed", Seeds: 5}
	for _, c := range cases {
		s.Bugs = append(s.Bugs, c.bug)
	}
	binary, err := Build(t.TempDir(), subjectDir, s.Common, s.Bugs)
	require.NoError(t, err)
	d := &detector{Suite: s, binary: binary}
	for i, c := range cases {
		violation, err := d.detect(i)
		if c.fails != "" {
			require.ErrorContains(t, err, c.fails, "case %d", i)
			continue
		}
		require.NoError(t, err, "case %d", i)
		require.Equal(t, c.violation, violation, "case %d", i)
	}
}

func TestBuildNamesTheBugThatItRejects(t *testing.T) {
	for want, edits := range map[string][]Edit{
		"0 times":                    replace("absent", ""),
		"outside of function bodies": replace("step = 1", "step = 2"),
		"expected":                   replace("time * 2", "time *"),
		"subject.go-with-bug-1:16: undefined: missing": replace("time * 2", "missing"),
	} {
		bugs := []Bug{{Name: "sound", Edits: replace("n, 10", "n, 0")}, {Name: "broken", Edits: edits}}
		_, err := Build(t.TempDir(), subjectDir, nil, bugs)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "broken")
		require.NotContains(t, err.Error(), "sound")
	}
}
