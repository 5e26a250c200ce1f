// Package logread reads the compacted partitions in which a service keeps its jobs, states and dead letters.
// Their readers have only an index of offsets in memory.
//
// A [Reader] reads in sequence, or at given offsets. A [ReadAhead] reads many records in another order than that
// of the log. A [Tail] and [AwaitRecords] keep an index up to date.
package logread
