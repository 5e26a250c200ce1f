package replicatest

import "errors"

// Shrink searches for a smaller set of faults with which a failed seed violates the same invariant.
// It reruns the seed with some faults skipped (delta debugging). play must call [Run] after seeding
// raft's randomness from the same seed, and is called at most tries times.
//
// The returned result violates the same rule as r. Its faults that are not marked Spared are
// sufficient to reproduce the violation.
func Shrink(opt Options, r Result, tries int, play func(Options) Result) Result {
	rule := violatedRule(r.Err)
	needed := injectedFaults(r)
	for step := max(len(needed)/2, 1); len(needed) > 0 && tries > 0; {
		shorter := false
		for at := 0; at < len(needed) && tries > 0; {
			without := opt
			without.Spare = faultsToSkip(len(r.Faults), needed, at, min(at+step, len(needed)))
			tries--
			if got := play(without); got.Err != nil && violatedRule(got.Err) == rule {
				r, shorter = got, true
				needed = injectedFaults(got)
				continue
			}
			at += step
		}
		if step == 1 && !shorter {
			break
		}
		step = max(step/2, 1)
	}
	return r
}

// injectedFaults returns the numbers of the faults that were not skipped.
func injectedFaults(r Result) (list []int) {
	for _, f := range r.Faults {
		if !f.Spared {
			list = append(list, f.N)
		}
	}
	return list
}

// faultsToSkip returns an [Options.Spare] value that skips every fault except those in
// needed[:from] and needed[to:]. It also skips the 100 faults after last, which a longer run would
// generate.
func faultsToSkip(last int, needed []int, from, to int) map[int]bool {
	skip := make(map[int]bool)
	for n := 1; n <= last+100; n++ {
		skip[n] = true
	}
	for i, n := range needed {
		if i < from || i >= to {
			delete(skip, n)
		}
	}
	return skip
}

func violatedRule(err error) string {
	if v, ok := errors.AsType[*Violation](err); ok {
		return v.Rule
	}
	return ""
}
