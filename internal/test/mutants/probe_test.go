package mutants

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var (
	// probePattern matches the line that a probe prints.
	probePattern = regexp.MustCompile(`(?m)probe (\d+)$`)
	// sideEffectPattern recognizes the usual expressions that cannot be evaluated twice.
	sideEffectPattern = regexp.MustCompile(`<-|\.(Add\(-?1\)|Swap\(|(Ui|I)nt\d+\(\))|\)\) [!=]= \(nil\)|rand\.`)
)

// probes returns a variant of the code that behaves as the original, and prints the index of each
// mutant that would affect the running test. The other tests cannot catch that mutant. A comparison
// affects a test if its result differs, and any other mutant if its function is called.
func probes(mutants []mutant) overlay.Bug {
	// Calls of probes nest correctly if the widest expression is wrapped first.
	order := make([]int, len(mutants))
	for i := range order {
		order[i] = i
	}
	width := func(i int) int { return mutants[i].to - mutants[i].from }
	slices.SortStableFunc(order, func(i, j int) int { return width(j) - width(i) })

	byFunction := make(map[overlay.Edit]insertions)
	for _, i := range order {
		m := mutants[i]
		fn := overlay.Edit{File: m.edit.File, Old: m.edit.Old}
		if byFunction[fn] == nil {
			byFunction[fn] = make(insertions)
		}
		byFunction[fn].addProbe(i, m)
	}
	bug := overlay.Bug{Name: "probes"}
	for fn, in := range byFunction {
		fn.New = in.apply(fn.Old)
		bug.Edits = append(bug.Edits, fn)
	}
	return bug
}

// insertions holds the text to insert at each offset of a function.
type insertions map[int]string

func (in insertions) addProbe(index int, m mutant) {
	if !m.comparison || sideEffectPattern.MatchString(m.replacement) {
		in[m.body] += fmt.Sprintf("plantedProbe(%d, true, false);", index)
		return
	}
	in[m.from] += fmt.Sprintf("plantedProbe(%d, ", index)
	in[m.to] = ", " + m.replacement + ")" + in[m.to]
}

func (in insertions) apply(text string) string {
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(in))) {
		text = text[:at] + in[at] + text[at:]
	}
	return text
}

func TestProbesWrapComparisonsAndMarkOtherFunctions(t *testing.T) {
	for body, want := range map[string]string{
		" n++":                    "plantedProbe(0, true, false); n++",
		" return write() == nil":  "plantedProbe(0, true, false); return write() == nil",
		" return a == b":          " return plantedProbe(0, a == b, ((a) != (b)))",
		" return a == t.After(u)": " return plantedProbe(0, a == plantedProbe(1, t.After(u), t.Before(u)), ((a) != (t.After(u))))",
	} {
		fn := "func f() {" + body + " }"
		mutants, err := mutate("f.go", "package p\n"+fn)
		require.NoError(t, err)
		require.Equal(t, []overlay.Edit{{File: "f.go", Old: fn, New: "func f() {" + want + " }"}}, probes(mutants).Edits)
	}
}
