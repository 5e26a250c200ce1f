// Package optional declares methods that were added to public interfaces after their release.
//
// The caller probes for an interface of this package, and falls back silently if it is missing. Samsa's
// own implementation must therefore assert the same interface at compile time. Add a new method to
// the engine's interface itself.
package optional

import (
	"context"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A BufferedAppender is a broker that can append some batches to memory. Its methods never wait.
type BufferedAppender interface {
	// BuffersAppends reports whether TryProduce is likely to succeed for a partition.
	BuffersAppends(id partition.ID) bool
	// TryProduce is one attempt to append a batch, which it does not retain. If wait is nil, nothing was
	// written. Otherwise the caller must call wait once, which returns the code of resp, or TimedOut when
	// its context ends. Until then, notify is called as soon as wait would not block. It must not block.
	TryProduce(req partition.ProduceRequest, batch log.Batch, notify func()) (resp partition.ProduceResponse, wait func(context.Context) partition.Code)
}

// MeteredMetadata is a group.Metadata whose broker limits the state of its coordinators.
type MeteredMetadata interface {
	Meter() *limits.Meter
}

// RestoreMetadata is a group.Metadata that knows restore marks.
type RestoreMetadata interface {
	// RestoreMark returns the mark of a topic that is being restored, and "" for any other topic. It
	// returns false if the topic does not exist.
	RestoreMark(topic partition.UUID) (mark string, exists bool)
}

// A TopicDirectory is a group.Metadata that can list topics, and find them by ID.
type TopicDirectory interface {
	Topics() []partition.Topic
	TopicByID(id partition.UUID) (partition.Topic, bool)
}

// PauseMetadata is a group.Metadata that knows which groups of handlers an operator has paused.
type PauseMetadata interface {
	IsPaused(group string) bool
}

// A TopicChangeSource is a group.Metadata that knows which topics have changed recently.
type TopicChangeSource interface {
	// TopicChanges returns the changes since an earlier [TopicChanges.Offset].
	TopicChanges(after log.Offset) TopicChanges
}

// TopicChanges lists the topics that were created, enlarged, reconfigured or restored. A change of
// a partition's leader or replicas does not count.
type TopicChanges struct {
	Offset   log.Offset                // of the current metadata
	Complete bool                      // false if the change log is too short, or a topic was deleted
	Names    map[partition.UUID]string // by topic ID; valid if Complete
}

// A DeletionChecker is a backup.Store that may keep deleted objects, as a versioned bucket does.
type DeletionChecker interface {
	// CheckDeletion fails if the store knows that it keeps them.
	CheckDeletion(context.Context) error
}

// IdleMetadata is a group.Metadata whose broker knows when it is idle.
type IdleMetadata interface {
	// WhileIdle is the [idle.Condition] under which the broker parks its clients' polls.
	WhileIdle() context.Context
}

// PlacementMetadata is a group.Metadata that knows where partitions are placed.
type PlacementMetadata interface {
	// PreferredLeaders returns the first replica of each partition of a topic, or nil if there is no such topic.
	PreferredLeaders(topic string) []partition.BrokerID
}
