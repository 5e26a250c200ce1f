package consume

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/topics"
)

// Start selects where to start reading a partition that has no committed offset. It also applies
// when the records at the consumer's offset no longer exist.
type Start uint8

const (
	// Earliest starts at the oldest retained record.
	Earliest Start = iota
	// Latest starts after the newest record that can be read, and a group commits that offset. A
	// partition created after the group is read from its first record. If a group's next records
	// have been deleted, it continues at the oldest remaining record.
	Latest
	// At starts at Config.From, and cannot be used with a group. Missing records cause an error
	// that matches partition.OutOfRange.
	At
	// AtTime starts at the first record whose timestamp is at or after Config.Since. If records
	// have been deleted, it continues as Earliest does.
	AtTime
)

// A Config configures a [Consumer]. It must set either Group and Topics, or Partitions, or Topics
// and AllPartitions.
type Config struct {
	// Group names the consumer group, which distributes the partitions of Topics among its members
	// and stores their commits. It requires Topics.
	Group  string
	Topics []string

	// AllPartitions reads all partitions of Topics without a group, and commits nothing.
	AllPartitions bool

	// Partitions lists partitions to read without a group. Nothing is committed. If their topic is
	// deleted and recreated, the consumer reads the new topic from its start, unless Start is At,
	// which causes an error that matches partition.UnknownTopic.
	Partitions []TopicPartition

	// Start selects where to start without a committed offset, and where to continue if the records
	// at an offset were removed by retention. After a truncation, as by an unclean election, it applies
	// only if the position has no leader epoch; otherwise reading continues at the first lost offset.
	//
	// Zero means Earliest.
	Start Start

	// From is the start offset in each of Partitions if Start is At.
	From log.Offset

	// Since is the start time, in Unix milliseconds, if Start is AtTime.
	Since int64

	// Uncommitted also delivers the records of open and aborted transactions.
	//
	// By default, delivery skips aborted records, and waits at the first open transaction.
	Uncommitted bool

	// Manual disables automatic commits, so that the caller must call Commit.
	//
	// By default, processed records are committed in the background, at the end of a loop, and by
	// Close.
	Manual bool

	// External stores the offsets at which the group resumes. The group's own commits then serve
	// only to show its lag. It requires Group.
	//
	// Nil means that the group resumes at its committed offsets.
	External ExternalOffsets

	// CommitInterval is the interval between automatic commits.
	//
	// Zero means 1 s.
	CommitInterval time.Duration

	// Member is the consumer's member ID in its group, and must never be used by another consumer.
	// Client is a human-readable name for the consumer, and Rack is the rack that it runs in.
	//
	// An empty Member means a random ID. Client and Rack are optional.
	Member, Client, Rack string

	// Instance makes the consumer a static member. When it closes, its partitions are reserved for
	// the next consumer with the same Instance until the session would have timed out.
	//
	// Empty means that the member is not static.
	Instance string

	// Home is the broker process in which the consumer's client is embedded.
	//
	// Zero means a remote client.
	Home group.Home

	// Seen is the latest metadata offset that the client knows. If this consumer creates the group,
	// partitions created after that offset are younger than the group.
	Seen log.Offset

	// CommitRetention is how long the group's commits are kept after its last member has left.
	//
	// Zero keeps them as long as their topics exist.
	CommitRetention time.Duration

	// Assignor names the strategy by which the group assigns partitions.
	//
	// Empty means the coordinator's default.
	Assignor string

	// SessionTimeout is how long the group waits for a heartbeat before it reassigns the member's
	// partitions. RebalanceTimeout is how long it waits for the member to release revoked
	// partitions.
	//
	// Zero means 30 s and 60 s, respectively.
	SessionTimeout, RebalanceTimeout time.Duration

	// MaxWait limits how long a fetch waits at the broker for records. A fetch returns as soon as
	// records arrive, so a shorter wait does not reduce latency.
	//
	// Zero means 500 ms, and 5 s for idle partitions if the transport detects dead peers, as TCP does.
	MaxWait time.Duration

	// FetchBytes limits the size of one fetch response, which may exceed it by one batch.
	//
	// BufferBytes is the amount of fetched but undelivered data at which backlogs are no longer
	// fetched. Live partitions still are, so the data may reach about three times BufferBytes, plus
	// the responses in flight. Batches stay compressed until their delivery starts. Those that are
	// then kept decompressed between turns have a separate limit of four times BufferBytes, or up to
	// six times for live partitions. Paused partitions have four times BufferBytes for each of the two
	// kinds. BufferBytes also limits the decoded headers and finished batches of one Poll. The limits
	// on decompressed batches may be exceeded by one batch.
	//
	// Zero means 1 MiB and 8 MiB, respectively.
	FetchBytes, BufferBytes int

	// OnAssigned, OnRevoked and OnLost are callbacks for partitions that were assigned, that are
	// being released (after their processed records were committed), and that may already belong to
	// other members. They never run concurrently with a loop body, so Close calls none of them if
	// the body does not return in time. Delivery stops while a callback runs.
	OnAssigned, OnRevoked, OnLost func([]TopicPartition)

	// Drainer lets a reader that processes records in the background finish those of revoked
	// partitions, while the consumer delivers from the others. It requires OnRevoked.
	//
	// Nil means that OnRevoked follows a revocation at once.
	Drainer Drainer

	// OnUnread receives the number of a partition's offsets that the consumer has yet to deliver, as of
	// the last response. It serves a reader that queues the polled records again. Poll calls it after
	// each turn, on the caller's goroutine. It must not call the consumer, and may be nil.
	OnUnread func(p TopicPartition, offsets int64)

	// Baseline makes Latest mean the time at which the consumer was created.
	//
	// Nil means the time at which it first reads each partition.
	Baseline Baseline

	// Matcher resolves the patterns in Topics.
	//
	// Nil means that Topics has only names.
	Matcher PatternMatcher

	// Counts accumulates the consumer's statistics. Consumers may share one Counts.
	//
	// Nil gives the consumer its own.
	Counts *Counts

	// Logger receives warnings, such as errors that the consumer retries.
	//
	// Nil disables logging.
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	c.Topics, c.Partitions = slices.Clone(c.Topics), slices.Clone(c.Partitions)
	if c.CommitInterval == 0 {
		c.CommitInterval = time.Second
	}
	if c.SessionTimeout == 0 {
		c.SessionTimeout = 30 * time.Second
	}
	if c.RebalanceTimeout == 0 {
		c.RebalanceTimeout = 60 * time.Second
	}
	if c.MaxWait == 0 {
		c.MaxWait = 500 * time.Millisecond
	}
	if c.FetchBytes == 0 {
		c.FetchBytes = 1 << 20
	}
	if c.BufferBytes == 0 {
		c.BufferBytes = limits.ConsumerBufferBytes
	}
	if c.Member == "" {
		c.Member = rand.Text()
	}
	if c.Counts == nil {
		c.Counts = new(Counts)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Group != "" {
		c.Logger = c.Logger.With("group", c.Group)
	}
	return c
}

// ErrBadConfig matches the error of [New] for an invalid Config.
var ErrBadConfig = errors.New("bad ConsumerConfig")

// validate reports all problems of a config whose defaults have been applied.
func (c Config) validate() error {
	var errs []error
	switch {
	case c.Group != "" && len(c.Partitions) > 0:
		errs = append(errs, errors.New("Group and Partitions are both set; keep one of them"))
	case len(c.Topics) > 0 && len(c.Partitions) > 0:
		errs = append(errs, errors.New("Topics and Partitions are both set; keep one of them"))
	case c.Group == "" && len(c.Topics)+len(c.Partitions) == 0:
		errs = append(errs, errors.New("nothing to read; set Group and Topics, or Partitions"))
	case c.Group == "" && len(c.Topics) > 0 && !c.AllPartitions:
		errs = append(errs, errors.New("Topics is set without Group; set Group, or AllPartitions to read without one"))
	case c.AllPartitions && (c.Group != "" || len(c.Topics) == 0):
		errs = append(errs, errors.New("AllPartitions needs Topics, and no Group"))
	case c.Group != "" && len(c.Topics) == 0:
		errs = append(errs, errors.New("Group is set without Topics; say what it reads"))
	}
	if c.Instance != "" && c.Group == "" {
		errs = append(errs, errors.New("InstanceID is set without Group; set Group and Topics"))
	}
	if c.External != nil && c.Group == "" {
		errs = append(errs, errors.New("ExternalOffsets is set without Group; set Group and Topics"))
	}
	if c.Start == At && len(c.Topics) > 0 {
		errs = append(errs, fmt.Errorf("Start at offset %d needs Partitions", c.From))
	}
	if c.From < 0 {
		errs = append(errs, fmt.Errorf("From is %w: offset %d", partition.OutOfRange, c.From))
	}
	if c.Start > AtTime {
		errs = append(errs, fmt.Errorf("Start has no value %d: %w", c.Start, partition.Unsupported))
	}
	if errs = append(append(errs, c.checkNames()...), c.checkLimits()...); len(errs) > 0 {
		return fmt.Errorf("%w: %w", ErrBadConfig, errors.Join(errs...))
	}
	return nil
}

// checkNames rejects invalid names and partition numbers. Otherwise the consumer would wait forever
// for something that cannot exist.
func (c Config) checkNames() (errs []error) {
	const maxTopics = 1 << 16 // the most that a coordinator decodes
	if c.Group != "" && len(c.Topics) > maxTopics {
		errs = append(errs, fmt.Errorf("Topics has %d names; the limit for a group is %d", len(c.Topics), maxTopics))
	}
	for _, name := range c.Topics {
		if err := topics.Validate(name); err != nil {
			errs = append(errs, fmt.Errorf("%w: Topics has %w", partition.InvalidTopic, err))
		} else if c.Matcher == nil {
			errs = append(errs, partition.CheckName(name))
		}
	}
	for _, p := range c.Partitions {
		errs = append(errs, partition.CheckName(p.Topic))
		if p.Partition < 0 {
			errs = append(errs, fmt.Errorf("partition %v: %w", p, partition.UnknownPartition))
		}
	}
	for _, n := range []struct{ field, name string }{
		{"Group", c.Group}, {"Client", c.Client}, {"InstanceID", c.Instance}, {"Assignor", c.Assignor},
	} {
		if len(n.name) > group.MaxName {
			errs = append(errs, fmt.Errorf("%s has %d bytes; the limit is %d", n.field, len(n.name), group.MaxName))
		}
	}
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// checkLimits rejects negative sizes, and durations that the protocol's millisecond fields cannot
// represent.
func (c Config) checkLimits() (errs []error) {
	const longest = math.MaxInt32 * time.Millisecond
	for _, d := range []struct {
		field string
		value time.Duration
	}{
		{"CommitInterval", c.CommitInterval}, {"SessionTimeout", c.SessionTimeout},
		{"RebalanceTimeout", c.RebalanceTimeout}, {"MaxWait", c.MaxWait},
	} {
		if d.value < time.Millisecond || d.value > longest {
			errs = append(errs, fmt.Errorf("%s is %v; set a time from 1ms to %v", d.field, d.value, longest))
		}
	}
	if d := c.CommitRetention; d != 0 && d < time.Millisecond {
		errs = append(errs, fmt.Errorf("CommitRetention is %v; it may be 1ms or more, or zero", d))
	}
	for _, n := range []struct {
		field string
		value int
	}{{"FetchBytes", c.FetchBytes}, {"BufferBytes", c.BufferBytes}} {
		if n.value < 0 {
			errs = append(errs, fmt.Errorf("%s is %d; it must not be negative", n.field, n.value))
		}
	}
	return errs
}

// groupRetention returns the retention that the member requests; see [group.HeartbeatRequest]. A group of
// handlers may go with its sources, unless it starts at Latest: as a new group, it would skip the records of
// the topics that were created while it was stopped.
func (c Config) groupRetention() time.Duration {
	if c.CommitRetention == 0 && c.Start != Latest && c.servesHandlers() {
		return -time.Millisecond
	}
	return c.CommitRetention
}

// servesHandlers reports whether the consumer is that of package handle.
func (c Config) servesHandlers() bool {
	return slices.ContainsFunc(c.Topics, func(topic string) bool { return group.IsRequeueTopic(c.Group, topic) })
}
