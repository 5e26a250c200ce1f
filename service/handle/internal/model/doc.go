// Package model tests that the output of handlers becomes visible exactly once (I25). It has only tests.
//
// A group of single and batch handlers works on records that succeed, fail for a while, wait long, are
// scheduled, or never succeed. Meanwhile members are killed, stopped and cut off, a broker crashes,
// denies writes or has a full disk, and requests are lost and arrive late. The rules are:
//
//	once     each record that has output has that of exactly one handler call
//	failed   no output of a failed call is visible
//	outcome  no record has both output and a dead letter, and each rejected one has either
//	torn     the output of a call is visible completely or not at all
//	order    the output for a key has the order of its records, except for scheduled ones
//	exact    with state, each record changes its key's value once, and its output agrees with that value
//	read     a reader of one key gets its latest committed value
//	early    no ordered batch has a record before each earlier one of its key has been passed
//	overtake each record of an ordered batch succeeds after the earlier ones of its key
//	innocent only a record that fails by itself becomes a dead letter
//	stalled  after the faults, the group handles all records
//
// The seed fixes the records and the faults, but not the order of goroutines. Some races are too rare for
// random faults, and have scripted tests.
//
//	SAMSA_SEEDS=300 go test ./service/handle/internal/model -run Model
//	go test ./service/handle/internal/model -run Mistakes -mistakes
package model
