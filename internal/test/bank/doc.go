// Package bank tests transactions end to end. It has only tests.
//
// Coins circulate between three topics. To move one, a worker consumes it, sends it to the next
// topic, and books a debit and a credit in a ledger. Meanwhile brokers and workers are killed, paused
// and cut off, and messages are lost and delayed. The workers use a Transactor in one test, and
// handle.Send in another. The checks are:
//
//	sum       each coin is in exactly one topic, beyond the group's committed offset
//	once      each coin has made each of its moves exactly once (I25)
//	torn      a move has its coin, its debit and its credit, or none of them (I21)
//	lost      a move that was reported as committed is visible (I21, I22)
//	aborted   a move that was reported as failed is not visible, and no reader has ever seen it (I22)
//	stalled   after the faults, all coins reach a vault, and no transaction stays open (I23)
//	orphan    no broker has to abort a transaction whose marker it never got (I23)
//	lookup    a lookup by key returns a committed move of the coin, and none before a move that was already visible
//
// With odd seeds, each move also updates a state topic with small segments, whose index files get damaged.
//
// The seed fixes the faults, but not the order of goroutines.
//
//	SAMSA_FIRST_SEED=7 go test ./internal/test/bank -run Bank -kills=1000
package bank
