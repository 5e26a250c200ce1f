// Package idioms runs small programs of the kinds that users of other logs and queues write, and
// compares them with the releases. A program must get its right result, and none of its figures may
// exceed 1.5 times that of the best release, unless testdata/exceptions.txt says why.
//
//	duration  virtual time from the program's start to its end
//	latency   the longest wait of a record or request; for a backlog, the longest pause between records
//	bytes     of all requests and responses of the program and the brokers
//	requests  their number
//	heap      the peak growth of the live heap without the brokers' files, if the program holds a backlog
//	repeats   how often records were finished again, if the program crashes
//
// The program's client is dialled. Links carry 1 Gbit/s with round trips of 1 ms, and an fsync takes
// 1 ms. Computing takes no virtual time, so the figures say nothing about CPU time.
//
// .ci/idioms builds these files against a release to record it, so they may import only promised
// packages. They need not build with any earlier release, whose figures stay as they were recorded.
//
// A figure below a floor for noise passes. One beyond its bound is measured five times, and the median decides.
//
// If you add a program or change its costs, delete its old lines, record it for the latest release with
// -run TestIdioms/PROGRAM, and name that release in its since. If it does not build there, set since to unreleased. If
// a figure varies too much between runs, drop it with withUnsteady.
package idioms
