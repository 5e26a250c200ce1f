// Package local (engine internals) runs a broker's local replica of one partition. Applications use
// package samsa instead.
//
// It switches the replica between the leader and follower roles, feeds inputs to the state machines
// of package replica, and executes their outputs on the log. It also reads the log for followers
// and consumers, and delays their requests until there is something to return.
//
// A [Replica] starts no goroutines, reads no clock and sends no messages. Apart from the log, it
// gets everything that it needs from its [Host], so the broker and the simulator run the same code.
//
// # Source files
//
//   - Taking and ending a role: Assign and EndRole in replica.go
//   - Serving fetches: fetch_response.go, fetch_session.go
//   - Fetching as a follower: follower_fetch.go
//   - The label of a replica that is catching up: behind.go
//   - Conditional appends: conditional.go
//   - Transactions: transaction.go
//   - Retention, and wrong clocks: retention.go, storage_times.go, clock.go
//   - The next timer of an idle replica: deadline.go
package local
