// Package multiproduce (engine internals) carries the batches of many partitions in one request to their leader. A batch
// in such a request is called a part. The client's side is [Call], and the broker's is [Leader].
//
// A part behaves like a Produce request of its own, because of these rules:
//
//   - M1. Each part has its own permission, result and timeout.
//   - M2. The leader responds at most [Linger] after the first result. The parts without a result
//     are pending, and the response then has a ticket.
//   - M3. An [AwaitRequest] with that ticket continues the pending parts that it lists, cancels the
//     others, and gets a response by the same rules. Without one, they end with their timeouts.
//   - M4. A result says what that of a Produce request would. A part that ends without one may have
//     been written, and its batch may still be read.
//   - M5. A request names a partition only once, and has at most [MaxParts] parts and [MaxBytes] of
//     batches.
//   - M6. The parts in progress on a broker, pending or not, share one memory budget. A part that
//     does not fit gets NotAttempted.
//
// Only first attempts share a request. A retry is a Produce request, and so is subject to the
// transport's limit on calls.
package multiproduce
