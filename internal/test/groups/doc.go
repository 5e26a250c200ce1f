// Package groups tests the offsets and the lifetime of groups on whole brokers, in virtual time. A file's
// prefix names its subject:
//
//   - lag: the lag of groups with many and new partitions, and the deletion of their offsets.
//   - leftover: the removal of idle groups and unused handler topics.
//   - resets: a group whose position was set without reading skips no record that gets the offset of a
//     lost one.
package groups
