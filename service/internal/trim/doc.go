// Package trim deletes the records of a topic that its groups have finished. It serves the topics of processes, and
// those that an App keeps until they are handled.
//
// A [Trimmer] works in rounds. In each, it computes a bound for every partition, below which no group needs a record.
// It stores nothing and needs no coordination, so any number of trimmers may serve one topic.
//
// # Rules
//
//   - D1. The bound is the lowest commit of the named groups. A group without a commit holds the whole partition.
//   - D2. In a public topic (see [Target]), the same applies to every other group that reads it: one that subscribes to it, or
//     has a commit for it, even a pending one.
//   - D3. After any error, nothing is deleted. That includes permissions that could hide a group.
//   - D4. Records are deleted only below the bounds of two rounds that are [Delay] apart. A backup that has read a
//     commit therefore still finds the records after it. A listing of the groups is not atomic, so this also
//     covers progress that moves to another group during one round.
//   - D5. A commit counts only up to the first record that has replaced a lost one. A commit beyond the end of its
//     partition does not count at all, because its group starts over.
//   - D6. A bound belongs to one topic ID, and is void once its partition has lost records.
//   - D7. The name of a process stands for its input group. A commit that another group has taken over does not count.
//   - D8. A topic that is compacted, has a key history or is being restored is left alone.
//   - D9. A handler's commit stays behind the jobs that wait for a retry or for their key. It counts from the first
//     unfinished record without a copy in the wait topic, as long as the topic that the commit names exists.
//
// Otherwise, the commit of a handler passes a record only if that is finished, or has a copy in a wait or dead-letter
// topic. The commit of a share group is its oldest unfinished record.
package trim
