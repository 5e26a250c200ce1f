// Package handle calls a function for each record of some topics, and calls it again if it fails.
//
//	cfg := handle.Config{Group: "mail", Topics: []string{"orders"}}
//	err := handle.Run(ctx, client, cfg, func(ctx context.Context, rec samsa.Record) error {
//		return mail.Send(ctx, rec.Key, "Thank you")
//	})
//
// All programs that call [Run] with the same group share the records. Each runs several handlers at
// the same time.
//
//	the handler returns     the record
//	nil                     is handled
//	an error, or panics     comes again after Config.Backoff; after Config.Attempts it is a dead letter
//	Permanent(err)          is a dead letter at once
//	Later(d, err)           comes again after d, and the attempt does not count
//
// # What a handler may rely on
//
//   - Each record is handled successfully at least once, or it becomes a dead letter. If the dead
//     letter cannot be written, the record comes again.
//   - Records with the same key come in the order of their partition. The next one comes when the one
//     before is handled or a dead letter. So they never run at the same time. Records without a key
//     have no order, and neither has a dead letter that was sent back.
//   - A record that waits for its next attempt holds up only later records of its key. If a partition
//     has 150 records that are neither handled nor dead letters, Run reads no more of it until there
//     are fewer than 75. So a long outage of what the handlers call makes few dead letters.
//   - Above 64 MiB of open records, Run also pauses the partitions that hold more than their part.
//   - Attempts and waits go on after a restart, and when a partition goes to another member.
//
// # When a record is handled twice
//
//   - A clean stop repeats nothing. Neither does the death of a broker, or a new member. If a handler
//     needs longer than Config.Grace then, its record is repeated.
//   - After the crash of a process, the records that it has handled since its last commit are
//     repeated. That is about a second of work.
//   - If a process cannot reach the cluster for longer than SessionTimeout, it loses its partitions.
//     Then all that it has handled since its last commit is repeated. The contexts of its handlers
//     end. A handler that ignores this may run beside the new owner's.
//
// So make handlers safe for repeats: for example, store the record's topic, partition and offset
// with its result.
//
// # Dead letters
//
// The topic with the name of the group and ".dead" has the dead letters. They never expire.
// [Letters] returns them, and [NewestLetters] begins with the newest. [SendBack] has this group handle
// them again, and [Drop] deletes them. A letter that was sent back waits, without a time limit, for a
// member that has its topic in Config.Topics.
//
// After a record has used up its attempts, the next records of its key get one attempt each, until
// one succeeds. This rule rests while all other records of the partition fail too.
//
// A record may end the process, for example because it needs too much memory. If a partition has
// lost its process three times in a row, its next records run one at a time, while all other handlers
// of the client wait. Each of them that ends the process loses an attempt, and becomes a dead letter
// in the end.
//
// A record waits for 21 minutes at most with the default settings. The topic's Retention must be
// longer than the waits, because an expired record cannot be read again after a restart or rebalance.
// Run then logs the ERROR "open records expired", and counts it in [TopicStats].Expired.
package handle
