// Package history checks the operations observed by the clients of a partitioned log against the
// log's guarantees, and classifies any violations. Its running time grows only with the length of
// the history, so it can check runs of any length.
//
// A test reports events to a [History] in the order in which they happen: sends and their results,
// deliveries to readers, and the results of admin queries. The start of a call must be reported
// before any event that may result from it. If an event violates a guarantee, the method returns a
// [*Violation]. Finally, [History.CheckFinalLogs] receives the contents of the logs and finds the
// remaining violations.
//
// The system under test guarantees the following:
//   - An acknowledged record stays at its offset permanently, unless its sender chose weaker
//     acknowledgements. A record whose send definitely failed is in no log. Any other record may or
//     may not be in the log.
//   - A record may appear several times, but at most once per send attempt.
//   - In each log, the acknowledged records of one sender are in send order.
//   - A record that was read never changes, and is below the high watermark.
//   - A reader receives consecutive offsets. A group skips no record that it has not processed, and
//     does not go back below its committed offsets.
//   - An accepted commit is never undone.
package history
