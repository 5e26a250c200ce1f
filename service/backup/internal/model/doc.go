// Package model tests package backup against a model, with whole brokers in virtual time. It has only tests.
//
// A seed determines a life: a shuffled list of steps that send records, fail brokers, stall a writer
// between two of its requests, or lose the cluster and recover it. Meanwhile three processes run backups to
// a store that fails, hangs and loses responses. One goroutine takes all steps, so the model knows the exact
// state of the cluster before and after each of them.
//
// Afterwards every complete point is restored, from the archive as it was just before that point was
// pruned. A failure names the rule that it violates:
//
//	records   each topic and log is as it was at some time while the point was made
//	table     so is the newest value of each key in a compacted log
//	lookup    with odd seeds, lookups by key agree with that log, under traffic and after a restore, although index files get damaged
//	bank      a group's commit is such a value too, and each transfer below it has been booked
//	sum       each transaction is there entirely, with its commit, or not at all, so all balances sum to 0
//	jobs      each record of a handler ends as handled or as a dead letter
//	offsets   no offset that an earlier cluster has handed out is used again
//	verify    Verify finds no damage
//	pruning   the state of Keep ago stays restorable
//	owner     only an adoption gives the archive to another cluster, and neither Recover nor a copy takes it from a running one
//	result    Run, Once, Recover and Restore fail only for a reason, and succeed only if they did their work
//	idle      without faults the archive catches up, forgets deleted records, shrinks, and is left alone
//
// The seed fixes the steps, but not the order of goroutines, so a replay may need several runs:
//
//	SAMSA_FIRST_SEED=7 SAMSA_SEEDS=1 go test ./service/backup/internal/model -run Model -count=10 -story
//
// With -mistakes, TestMistakesAreDetected plants the opposite of each rule of the design, and requires a violation.
package model
