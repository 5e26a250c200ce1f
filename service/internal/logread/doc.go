// Package logread reads the compacted partitions in which a service keeps its jobs. Their owners have only an
// index of offsets in memory.
//
// A [Reader] reads in sequence, or a single record. A [ReadAhead] reads many records in another order than that
// of the log. A [Tail] and [AwaitRecords] let the next owner of a partition build its index in advance.
package logread
