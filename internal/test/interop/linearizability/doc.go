// Package linearizability tests that a partition is linearizable, and so is every read that promises
// the latest committed state. It records the start, end and result of each write and read, and has
// Porcupine search for a sequential order that explains them.
package linearizability
