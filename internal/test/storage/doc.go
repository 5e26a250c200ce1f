// Package storage tests how whole brokers write and free their disks, in virtual time. A file's prefix
// names its subject:
//
//   - deletions: disks that take long to remove a file.
//   - drain: a backlog of jobs that has filled the disks drains without an operator.
//   - rounds: brokers that append to memory, commit in rounds and write their segments late.
//   - unhandled: the default retention, and eviction from memory, wait for handlers.
//
// With -mistakes, it plants the opposite of each rule of drain and rounds, and must detect it.
//
//	go test ./internal/test/storage -run 'RoundMistakes|DrainMistakes' -mistakes
//	go test ./replica/datadir -run Mistakes -mistakes # the order of the steps of a deletion
//
// SAMSA_TESTS=full adds the longer drains. With jobs of 4 kB, a tenth of them postponed, and output delayed by a minute,
// a disk of 32 MiB drains in 19 to 22 minutes of virtual time, and one of 320 MiB in 14. Longer delays take longer.
package storage
