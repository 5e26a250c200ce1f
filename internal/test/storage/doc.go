// Package storage tests how whole brokers write and free their disks, in virtual time. A file's prefix
// names its subject:
//
//   - deletions: disks that take long to remove a file.
//   - drain: a backlog of jobs that has filled the disks drains without an operator.
//   - rounds: brokers that append to memory, commit in rounds and write their segments late.
//   - unhandled: the default retention, and eviction from memory, wait for handlers.
//
// With -mistakes, it plants the opposite of each rule of drain and rounds, and must detect it.
package storage
