// Package mutants measures the tests with bugs that nobody chose. It draws a seeded sample of small
// changes from the code in which a bug loses records, and runs the plain tests of that area with each:
//
//	SAMSA_FIRST_SEED=1 go test ./internal/test/mutants -run Sample -mutants=100 -timeout 1h -v
//
// Nine in ten of the mutants that change behaviour must be caught. In an area's critical files, all
// mutants of comparisons, min and max must be:
//
//	go test ./internal/test/mutants -run Critical -critical -timeout 3h -v
//
// Give a survivor a small, direct test, or delete the needless code. If it cannot change behaviour,
// copy its line of the report to the area's file in testdata/equivalent, below a comment that gives
// the reason. -only runs it again.
//
// A mutant's name and rank do not depend on other functions, so a seed keeps most of its sample
// while the code changes. The sample is divided equally among the areas.
//
// A mutant is a changed operator, a reversed comparator, a dropped argument of min or max, a deleted statement, a branch
// that is never taken, or a loop that stops after one iteration. Logging, locking and err != nil are not mutated.
//
// Each area is built once, and each test runs once with probes that record which mutants would affect it. A mutant then
// runs only against those tests, the quickest first, so a small sample is hardly quicker. -budget 1s skips the slower
// tests in a first pass, and -tests PATTERN selects them by name. -exclude FILE leaves out the mutants of an earlier
// report, to measure with a fresh sample.
package mutants
