// Package jobtable is the state machine and the stored format of a topic's scheduler. It does no I/O, and
// its times are Unix milliseconds.
//
// The table is a compacted partition with an [Entry] for each ID, and a [Checkpoint]. An [Index] is the
// part of it that its owner keeps in memory. A [Round] applies commands and timers to the index, and
// yields the records of one transaction.
//
//	             no entry   Pending     Delivered   Canceled
//	Send         new job    dropped     dropped     new job
//	Replace      new job    new job     new job     new job
//	Cancel       Unknown    Canceled    TooLate     Done
//	Reschedule   Unknown    new time    TooLate     Unknown
//	Discarded    no entry   Pending     marked      Canceled
//	with Forget  no entry   Pending     no entry    Canceled
//	timer                   Delivered   no entry    no entry
//
// A successor is a Replace that gives way to a pending job; see [Command].Follows.
//
// A delivered job with a [Claim] differs. It is queued, and no timer removes it, until an [End] names its
// claim. From then on, Send starts a new job, and the entry only remembers the outcome for its window.
package jobtable
