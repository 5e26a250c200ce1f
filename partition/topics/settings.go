package topics

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

const (
	// HandlerBatchBytes is the MaxBatchBytes with which package service/handle creates a group's topics.
	HandlerBatchBytes = 32 << 20

	// JobResultTimeout is how long the sender of a job reads the job table for its result. It outlasts a takeover,
	// also with Kafka's session timeout of 45 s.
	JobResultTimeout = 90 * time.Second
)

// settings omits [Cron], which an App declares like a topic of its own, and [Receipts], which belongs to the outbox.
//
// A topic without retention limits is kept forever, or trimmed by its owner. Those of a scheduler and a process have
// the largest batch limit, so that any record fits. Tombstones must outlast the replay of a wait topic, which could otherwise
// read a payload and miss its tombstone.
var settings = [...]partition.TopicConfig{
	DeadLetters: {Partitions: 1, MaxBatchBytes: HandlerBatchBytes, Compact: true},
	Requeue:     {Partitions: 1, MaxBatchBytes: HandlerBatchBytes, Retention: -1, RetentionBytes: -1},
	Forward:     {Partitions: 1, MaxBatchBytes: HandlerBatchBytes, Retention: -1, RetentionBytes: -1},
	Wait:        {MaxBatchBytes: HandlerBatchBytes, Compact: true, TombstoneRetention: time.Hour},
	Control:     {Partitions: 1, Retention: time.Hour},
	JobCommands: {Partitions: 1, MaxBatchBytes: partition.LargestBatch, Retention: -1, RetentionBytes: -1},
	JobTable:    {Partitions: 1, MaxBatchBytes: partition.LargestBatch, Compact: true, MinCompactionLag: JobResultTimeout},
	StateOwner:  {Retention: -1, RetentionBytes: -1},
	Inbox:       {MaxBatchBytes: partition.LargestBatch, Retention: -1, RetentionBytes: -1},
	Timers:      {Partitions: 1, MaxBatchBytes: partition.LargestBatch, Retention: -1, RetentionBytes: -1},
}

// Settings returns the configuration of a new topic with this role, without its replication and signature. The
// caller sets the partitions of a wait topic, and of the forward topic of a state, which follow their source.
func (r Role) Settings(name string) partition.TopicConfig {
	c := settings[r]
	c.Name = name
	return c
}

// NeedsClaim reports whether a writer must request the creation of a topic with this role even if the topic exists.
// The controller takes that request as a claim, which postpones the removal of an unused topic. The other roles are
// written only while their group has members or their source exists. See package internal/broker/leftover.
func (r Role) NeedsClaim() bool { return r == DeadLetters || r == Requeue || r == Forward }
