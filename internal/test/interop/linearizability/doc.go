// Package linearizability tests that a partition is linearizable, and so is every read that promises
// the latest committed state. It records the start, end and result of each write and read, and has
// Porcupine search for a sequential order that explains them.
//
//	go test -C internal/test/interop ./linearizability -run LatestReads        # leaders are cut off, paused or replaced
//	go test -C internal/test/interop ./linearizability -run KeyHistories       # History and SendIfUnchanged, per key
//	go test -C internal/test/interop ./linearizability -run Mistakes -mistakes # reverts each confirmation, and rules E2 to E6
package linearizability
