// Package pace (engine internals) adapts the size and timeout of requests to the speed of the
// network link. Applications should not import it.
//
// A fetch normally requests as many bytes as a healthy link transfers quickly. On a slow link that
// request times out, and so would every identical retry. A [Pace] first makes the following
// requests smaller, and then extends their timeout. The producer sizes its batches the same way.
//
// # Guarantees
//
//   - After a timeout, the next request is for half as many bytes. After a second consecutive
//     timeout, it is for a single batch.
//   - If that batch does not arrive in time either, the timeout doubles until it does, up to
//     [Longest].
//   - After a full response, the request size grows only if twice as much data would have arrived
//     in time, so a steady link causes no further timeouts.
//
// The package does not read the clock; the caller measures all durations.
package pace
