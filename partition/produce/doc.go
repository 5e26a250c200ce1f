// Package produce (engine internals) implements the producer, which collects records into batches
// and sends them to the leaders of their partitions. Applications use package samsa instead.
//
// A [Producer] relies on a [Cluster] to look up topic metadata and to make single attempts to
// append a batch at a partition's current leader.
//
// # Guarantees
//
//   - The [Receiver] passed to [Producer.Send] gets exactly one result. Within a partition, results
//     are reported in the order of the Send calls, even for records that are rejected immediately.
//   - Within a partition, acknowledged records are stored in the order in which they were sent.
//   - A batch is retried until it gets a final response or its delivery timeout expires. Retries do
//     not duplicate records; see package window.
//   - If an error matches [ErrOutcomeUnknown], the record may be in the log, or may still be
//     written. After any other error, the record is not in the log and never will be.
//   - The send methods copy keys, values and headers before they return.
//   - [Config].BufferBytes limits the size of the pending records, and with their callbacks and
//     contexts they take at most about twice that. If the buffer is full, Send blocks until space
//     is available or its context ends. Only a Receiver's own sends may exceed it.
//   - Once a record is in the buffer, its result is reported no later than when its delivery
//     timeout expires or its context ends, provided that [Cluster.Produce] returns by then. The
//     records of a batch share the deadline of the first one, which is older by at most an eighth
//     of the timeout.
//   - After a timeout, the next attempt gets more time and the following batches are smaller, so
//     records are delivered over any link that can carry them within the delivery timeout.
//
// With [Config].AllowDuplicates, or with acks other than AcksAll, a retried batch may be written
// twice.
//
// # Batches and goroutines
//
// A batch is dispatched when the previous batches have completed or, on an idle partition, when
// Linger has passed, so batches grow under load. A full batch is dispatched immediately, pipelined
// with up to four others, if the link is fast enough. A topic with KeyHistory has small batches, and up to
// 80 in flight.
//
// While many calls of [Producer.SendSync] are waiting, the sender yields the processor before it
// dispatches a batch, so that goroutines that are already runnable can add their records.
//
// The records of [Producer.SendIf] get a batch of their own, which is never pipelined.
//
// A partition has a goroutine only while it has batches. An uncontended call of [Producer.SendSync]
// or [Producer.SendIf] sends its batch on the calling goroutine. While many calls of SendSync are
// waiting, one goroutine sends the batches of all partitions that the client's own broker appends to
// memory, and the small batches for another leader share a request. With even more
// waiting calls, the requests to all leaders leave together; see wave.go.
//
// # Source files
//
//   - Delivering batches: sender.go, and for many partitions at once, dispatcher.go and wave.go
//   - Conditional appends and their retries: send_if.go, condition.go
//
// # Waves
//
// From 64 waiting calls of SendSync, the dispatcher's batches for all leaders, including its own broker, leave together
// in waves, so that a round carries them all. A batch then waits up to two round trips for its leader's previous wave,
// and at most one for the other leaders. A leader takes part only if it has ever responded within 20 ms, and now takes
// 1.5 times its shortest time. Otherwise the network or the disk takes the time, and waiting gains nothing.
package produce
