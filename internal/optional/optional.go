// Package optional declares methods that were added to public interfaces after their release.
//
// The caller probes for an interface of this package, and falls back silently if it is missing. Samsa's
// own implementation must therefore assert the same interface at compile time. Add a new method to
// the engine's interface itself.
package optional

import (
	"context"
	"sync/atomic"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A MetadataCache is a produce.Cluster that serves topic lookups from local metadata, without
// waiting. Topic is produce.Topic, which this package cannot import.
type MetadataCache[Topic any] interface {
	// CachedTopic returns a topic. The error matches partition.UnknownTopic if there is none.
	CachedTopic(name string) (Topic, error)
	// Outdated returns a flag that is set at the next metadata change. The producer reads it for
	// each record.
	Outdated() *atomic.Bool
}

// A TopicConfigCache is a produce.Cluster that knows the configuration of the topics in its metadata.
type TopicConfigCache interface {
	CachedTopicConfig(id partition.UUID) (partition.TopicConfig, bool)
}

// PartitionAvailability is a [MetadataCache] that knows the leader and the ISR of each partition.
type PartitionAvailability interface {
	// AcceptsRecords reports whether the metadata lets a partition acknowledge a record, without waiting.
	AcceptsRecords(id partition.ID, acks partition.Acks) bool
}

// A DispatchCluster is a produce.Cluster that can start attempts without a goroutine for each. Its methods
// never wait. StartAttempt and SendRequests are not called concurrently.
type DispatchCluster interface {
	// CanStartAttempt reports whether StartAttempt is likely to succeed for a partition.
	CanStartAttempt(id partition.ID) bool
	// RemoteLeader returns a partition's leader, or NoBroker if there is none or it is the client's own broker.
	RemoteLeader(id partition.ID) partition.BrokerID
	// StartAttempt begins the work of produce.Cluster.Produce. If wait is nil, nothing was written.
	// Otherwise the caller must call SendRequests, and then wait once, which returns what Produce would.
	// Until then, notify is called as soon as wait would not block. It must not block.
	StartAttempt(req partition.ProduceRequest, batch log.Batch, notify func()) (wait func(context.Context) (partition.ProduceResponse, error))
	// SendRequests sends the attempts that StartAttempt has collected, at most one for each partition.
	// It reports whether there were any.
	SendRequests() bool
}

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

// PartitionAges is a consume.Cluster that knows which partitions are younger than the consumer.
type PartitionAges interface {
	CreatedLater(partition.ID) bool
}

// A StartBaseline is a consume.Cluster that knows where the partitions ended when the consumer was created.
type StartBaseline interface {
	// EndAtCreation returns the offset up to which a partition was readable then, without waiting. It is
	// 0 for a younger partition. If it is not known, the consumer starts at CreationTime.
	EndAtCreation(partition.ID) (end log.Offset, known bool)
	// CreationTime is in Unix milliseconds.
	CreationTime() int64
}

// A PositionValidator is a consume.Cluster that knows where partitions have lost records.
type PositionValidator interface {
	// LossyEpoch returns the partition's [partition.State.LossyEpoch], without waiting.
	LossyEpoch(id partition.ID) log.Epoch
	// ValidateOffset returns where a reader continues that had reached offset in a leader epoch: at
	// offset, or at the first offset that the partition has lost since, if that is lower.
	ValidateOffset(ctx context.Context, topic string, id partition.ID, offset log.Offset, epoch log.Epoch) (log.Offset, error)
}

// An EpochSource is a consume.Cluster that completes commits without a leader epoch.
type EpochSource interface {
	// WithEpoch returns a group's commit with the partition's current leader epoch, if it has none.
	WithEpoch(group string, p offsets.PartitionCommit) offsets.PartitionCommit
}

// ReadPermissions is a consume.Cluster whose metadata may hide topics.
type ReadPermissions interface {
	// ReadDenial returns an error if the client could not read a topic that its metadata lacks.
	ReadDenial(ctx context.Context, topic string) error
}

// A PatternMatcher is a consume.Cluster that resolves the patterns in the consumer's Config.Topics to
// topic names. A group's coordinator sees only the names.
type PatternMatcher interface {
	// WatchMatches calls update with the names to subscribe to, at first and after each change,
	// until ctx is done.
	WatchMatches(ctx context.Context, update func(names []string))
	// MatchesSettled reports whether the latest update reflects the client's current metadata.
	MatchesSettled() bool
}

// A MetadataSyncer is a [PatternMatcher] that can wait until its metadata is current.
type MetadataSyncer interface {
	Sync(context.Context) error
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

// A LinkedCluster is a consume.Cluster whose brokers may be in this process.
type LinkedCluster interface {
	// PollLink returns the link for [idle.NewPoll], which may be nil.
	PollLink() idle.Condition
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
