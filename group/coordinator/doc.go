// Package coordinator (engine internals) holds the rules for running the coordinators of one partition of
// __consumer_offsets. It does no I/O, reads no clock, and is not safe for concurrent use. So
// group.Service and the simulators run the same code, and differ only in their [Host].
//
// A coordinator changes its state before the records of that change are committed. A [Sequencer]
// keeps replies and markers from revealing such state. [Transactions] runs the state machines of
// package txn on top of it, with their timers and a backup's hold on commits. The state machines of
// groups are in package group, and share the Sequencer.
//
// All state lasts for one term, which begins when the partition's leader has loaded the committed
// records. It ends when the state may be ahead of the log for good: after a failed append, or a
// change of leader.
package coordinator
