// Package window (engine internals) implements the idempotent producer's rules for the batches in
// flight to one partition. Applications use package samsa instead.
//
// A producer must resend a batch if the response is lost, or if the broker dies between writing the
// batch and responding. A [BatchID] in each batch header lets the leader detect such duplicates
// (KIP-98), so each record is written only once.
//
// # Rules
//
//   - A producer picks a random producer ID for each partition. It therefore needs no initial
//     request, and a failure in one partition never renumbers the batches of another.
//   - At most [Limit] batches are in flight, because a log remembers only the last [Limit] batches
//     of each producer; see [DeepLimit] for the exception. Their results are reported in order.
//   - Only the oldest batch is retried. Each later batch gets one pipelined attempt; if that fails,
//     the batch waits until it is the oldest, or in a deep window until a retry has succeeded.
//   - A batch gets a new BatchID only if it was certainly never written. An attempt without a
//     response may still write the batch, so the batch then either keeps its BatchID or fails with
//     an unknown outcome.
//   - After a gap in the sequence numbers, the producer starts a new epoch. Once the log has a
//     batch of the new epoch, it rejects delayed batches of older epochs.
//   - A transaction has one producer ID and epoch for all partitions, so a gap aborts it.
//
// The package does no I/O and does not read the clock, so the producer and the simulator run the
// same code.
package window
