// Package linearizability tests that a partition is linearizable. It records the start, end and
// result of each append and read, and has Porcupine search for a sequential order that explains
// them.
package linearizability
