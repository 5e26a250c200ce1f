package samsa

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// A Start says where a group begins to read a partition, while nothing is committed. The zero
// value is [StartEarliest].
type Start struct {
	latest bool
	at     time.Time
}

// Where to begin.
var (
	// StartEarliest begins at the oldest record that is kept.
	StartEarliest = Start{}
	// StartLatest begins after the newest record at the moment when the group begins to read
	// the partition. Partitions that are younger than the group are read from their first
	// record. Without a group the moment is that of the consumer.
	// If retention has removed records that a group had still to read, the group goes on at
	// the oldest record that is left.
	StartLatest = Start{latest: true}
)

// StartAt begins at the first record with time t or later. If there is none, it begins after
// the newest record.
func StartAt(t time.Time) Start { return Start{at: t} }

type (
	// An Assignor is a func([]GroupMember, []GroupTopic) [][]int. See [Config.Assignors].
	Assignor = group.AssignFunc
	// A GroupMember has Member (its id), Instance, Client, Rack, Topics, and Target (what it had last).
	GroupMember = group.Subscriber
	// A GroupTopic has the Name and ID of a topic, and in Partitions their number.
	GroupTopic = group.Topic

	// ExternalOffsets keeps a group's offsets in the application's own database, so that each
	// record takes effect once. Its methods are Next and Begin.
	ExternalOffsets = consume.ExternalOffsets
	// A StoredPartition is how [ExternalOffsets] names a partition: Topic, TopicID and Partition.
	StoredPartition = consume.StoredPartition
)

// A ConsumerConfig says what a consumer reads. It needs either Topics or Partitions.
type ConsumerConfig struct {
	// Group is the name of the consumer group. Its members share the partitions of Topics, and
	// commit what they have processed. A consumer waits for a topic that does not exist yet.
	Group  string
	Topics []string

	// AllPartitions reads all partitions of Topics without a group, also those that are added later.
	// The consumer commits nothing, so the next one begins at Start again.
	AllPartitions bool

	// Partitions are read without a group. This consumer reads all of them, and waits for those
	// that do not exist yet. If their topic is deleted and created again, it reads the new one
	// from its start.
	Partitions []TopicPartition

	// Start says where to begin while nothing is committed.
	//
	// If retention has deleted the next record, a group goes on at the oldest record that is
	// left. So does a consumer without a group, unless Start is StartLatest: then it goes on
	// after the newest record.
	//
	// Zero means StartEarliest.
	Start Start

	// Manual leaves all commits to [Consumer.Commit]. Only the place where StartLatest or
	// StartAt begins is committed at once.
	//
	// False commits processed records every CommitInterval, and when the consumer ends.
	Manual bool

	// ExternalOffsets is your own database, if it has the offsets at which the group goes on.
	// It needs Group. A partition without an offset there begins at Start, whatever the group
	// has committed: commits then only show the lag. Module offsets/sqloffsets is for SQL.
	//
	// Nil: the group goes on where it has committed.
	ExternalOffsets ExternalOffsets

	// CommitInterval is how often processed records are committed.
	//
	// Zero means 1 s.
	CommitInterval time.Duration

	// CommitRetention is how long the group's commits are kept after its last member has left.
	// Set it for groups with names that are used only once.
	//
	// Zero keeps a commit as long as its topic exists.
	CommitRetention time.Duration

	// Client is a name that [Group.Info] shows to people. It has at most 249 bytes.
	//
	// Empty means no name.
	Client string

	// SessionTimeout is how long the group waits for a silent member. Then its partitions go to
	// other members.
	//
	// Zero means 30 s.
	SessionTimeout time.Duration

	// RebalanceTimeout is how long the group waits for a loop body to finish before it gives
	// the member's partitions to others.
	//
	// Zero means 60 s.
	RebalanceTimeout time.Duration

	// Assignor names the way to share out partitions. If the members of a group name several, most
	// votes decide.
	//
	//	uniform     equally many for each member, and few changes
	//	range       partition 3 of all topics for one member, if they have equally many partitions
	//	roundrobin  all partitions in turn
	//
	// Any other name is one of [Config.Assignors].
	//
	// Empty means "uniform".
	Assignor string

	// InstanceID names this consumer over restarts of its program, such as "mail-0" in a
	// StatefulSet. When it closes or crashes, its partitions wait until SessionTimeout is over. The
	// next consumer with this InstanceID gets them, and the others notice nothing.
	//
	// Each consumer needs its own: never give one to all replicas of a deployment. If another live
	// consumer has it, the loop ends with [ErrInstanceInUse].
	//
	// Empty: when this consumer closes, its partitions go to others at once.
	InstanceID string

	// These functions are called when partitions change hands. OnAssigned receives new
	// partitions. OnRevoked receives partitions that this consumer is giving back, after it has
	// committed them. OnLost receives partitions that other members already have. The consumer
	// waits for each call. No call runs at the same time as a loop body.
	//
	// Nil means no call.
	OnAssigned, OnRevoked, OnLost func([]TopicPartition)
}

// ErrInstanceInUse: another live consumer of the group has the same ConsumerConfig.InstanceID.
var ErrInstanceInUse error = partition.FencedInstance

// A Consumer reads records. One loop or Poll may run at a time. All other methods may be called
// at any time, from any goroutine.
type Consumer struct {
	client *Client
	group  string
	c      *consume.Consumer
}

// NewConsumer returns a consumer. It joins its group with its first loop or Poll. Close it when
// you no longer need it.
func (c *Client) NewConsumer(cfg ConsumerConfig) (*Consumer, error) {
	in := consume.Config{
		Group: cfg.Group, Topics: cfg.Topics, AllPartitions: cfg.AllPartitions, Partitions: consume.Places(cfg.Partitions), Manual: cfg.Manual,
		CommitInterval: cfg.CommitInterval, CommitRetention: cfg.CommitRetention,
		Client: cfg.Client, Home: c.home, Instance: cfg.InstanceID, Assignor: cfg.Assignor,
		SessionTimeout: cfg.SessionTimeout, RebalanceTimeout: cfg.RebalanceTimeout,
		OnAssigned: places(cfg.OnAssigned), OnRevoked: places(cfg.OnRevoked), OnLost: places(cfg.OnLost),
		Logger: c.cluster.Logger, External: cfg.ExternalOffsets, Counts: &c.read,
	}
	in.Seen, _ = c.cluster.View.Changed()
	if cfg.Group != "" {
		in.Member = cluster.NewUUID().String()
	}
	if cfg.Start.latest {
		in.Start = consume.Latest
	}
	if !cfg.Start.at.IsZero() {
		in.Start, in.Since = consume.AtTime, millis(cfg.Start.at)
	}
	inner, err := consume.New(in, c.cluster)
	if err != nil {
		return nil, fmt.Errorf("samsa: %w", err)
	}
	out := &Consumer{client: c, group: cfg.Group, c: inner}
	if err := own(c, c.consumers, out); err != nil {
		return nil, err
	}
	c.cluster.Expect(topicsOf(cfg)...)
	return out, nil
}

// topicsOf returns the topics that a consumer reads.
func topicsOf(cfg ConsumerConfig) []string {
	names := slices.Clone(cfg.Topics)
	for _, p := range cfg.Partitions {
		if !slices.Contains(names, p.Topic) {
			names = append(names, p.Topic)
		}
	}
	return names
}

// Records returns a loop over the records, one at a time. The loop waits for new records.
//
// Asking for the next record says that the previous one is processed. It is committed in the
// background, and when the loop ends. Leaving the loop by break, return or a panic says that
// the current record is not processed. It will be delivered again, unless Commit was called
// with it.
//
// When ctx ends, the loop ends without an error, and commits what is processed, within 5 s. If
// err is not nil, the record is zero and the loop is over. Passing faults are retried and never
// reported. If another loop is running, err is [ErrInUse].
func (c *Consumer) Records(ctx context.Context) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for rec, err := range c.c.Each(ctx) {
			if err != nil {
				yield(Record{}, c.wrap(err))
				return
			}
			if !yield(fromConsume(rec), nil) {
				return
			}
		}
	}
}

// Poll waits for records and returns from 1 to max of them. It says that the records of the
// previous Poll are processed. When ctx ends, Poll returns its error. It returns fewer records
// than are available once their decompressed batches and headers take 8 MiB.
func (c *Consumer) Poll(ctx context.Context, max int) ([]Record, error) {
	recs, err := consume.Poll(ctx, c.c, max, fromConsume)
	return recs, c.wrap(err)
}

// Commit commits the given records, and all records before them in their partitions. It returns
// when they are committed. Without records it commits everything that is processed. If the
// error matches [ErrOutcomeUnknown], the records may or may not be committed.
func (c *Consumer) Commit(ctx context.Context, recs ...Record) error {
	in := make([]consume.Record, len(recs))
	for i, r := range recs {
		in[i].Topic, in[i].TopicID, in[i].Partition = r.Topic, r.topicID, r.Partition
		in[i].Epoch, in[i].Offset = r.Epoch, r.Offset
	}
	return c.wrap(c.c.Commit(ctx, in...))
}

// Seek makes offset the next one to read in a partition. The partition must be assigned to this
// consumer.
func (c *Consumer) Seek(p TopicPartition, offset Offset) error {
	return c.wrap(c.c.Seek(consume.Place(p), offset))
}

// SeekTime moves every assigned partition to its first record with time t or later. If a
// partition has none, its next new record comes next. SeekTime waits for leaders. If ctx ends
// first, some of the partitions may have been moved.
func (c *Consumer) SeekTime(ctx context.Context, t time.Time) error {
	return c.wrap(c.c.SeekTime(ctx, millis(t)))
}

// Pause stops the delivery of partitions until Resume is called, or until they are revoked.
// Paused partitions do not use the fetch buffer of the others.
func (c *Consumer) Pause(ps ...TopicPartition) error { return c.wrap(c.c.Pause(consume.Places(ps)...)) }

// Resume ends a pause.
func (c *Consumer) Resume(ps ...TopicPartition) error {
	return c.wrap(c.c.Resume(consume.Places(ps)...))
}

// Assigned returns the partitions that this consumer holds now.
func (c *Consumer) Assigned() []TopicPartition { return consume.Named[TopicPartition](c.c.Assigned()) }

// Close waits until the loop body asks for its next record, commits what is processed, and
// leaves the group, within 5 s. [Client.Close], [Broker.Close] and [Broker.Shutdown] do the
// same for their consumers. A second call waits for the first.
//
// Call none of them from a loop body or a call-back. They would wait for that body until the 5
// s are over, and the group would keep its partitions until SessionTimeout. Leave the loop
// first.
func (c *Consumer) Close() error {
	defer disown(c.client, c.client.consumers, c) // until then a Shutdown must wait for it
	return c.wrap(c.close(context.Background()))
}

// close gives up early if the client can reach no broker any more, or if the group's
// coordinator lacks the replicas to commit anything: this broker may be the last that stops.
func (c *Consumer) close(ctx context.Context) error {
	patience := time.Minute // longer than the consumer's own
	if c.client.cluster.Stranded(c.group) {
		patience = time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	defer context.AfterFunc(c.client.cluster.Context(), cancel)()
	return c.c.Close(ctx)
}

// end closes the consumer because its client closes. It logs the error, because no caller takes
// it.
func (c *Consumer) end(ctx context.Context) {
	if err := c.close(ctx); err != nil && c.client.cluster.Context().Err() == nil {
		c.client.cluster.Logger.Warn("consumer closed without leaving its group", "error", err)
	}
}

func (c *Consumer) wrap(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, consume.ErrInUse):
		return ErrInUse
	case errors.Is(err, consume.ErrClosed) && errors.Is(err, ErrOutcomeUnknown):
		return fmt.Errorf("samsa: %w: %w", ErrClosed, err)
	case errors.Is(err, consume.ErrClosed):
		return fmt.Errorf("samsa: %w: this consumer was closed", ErrClosed)
	}
	return fmt.Errorf("samsa: %w", err)
}

func fromConsume(r *consume.Record) Record {
	return Record{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Epoch: r.Epoch, Time: time.UnixMilli(r.Timestamp),
		Key: r.Key, Value: r.Value, Headers: r.Headers, topicID: r.TopicID,
	}
}

func places(f func([]TopicPartition)) func([]consume.Place) {
	if f == nil {
		return nil
	}
	return func(ps []consume.Place) { f(consume.Named[TopicPartition](ps)) }
}

// A Position is what a group has committed in one partition.
type Position struct {
	TopicPartition
	Offset   Offset // of the next record to read; -1: nothing is committed
	Epoch    Epoch  // of the last record read, as in [Record]; -1: not known
	Metadata string // the application's own, at most 4,096 bytes
}

// Committed returns what the group has committed in partitions of this consumer, in their order.
// Without partitions it returns the positions of all that are assigned. You may call it from
// OnAssigned. It waits for the group's coordinator. If a partition is not assigned, the error
// matches [ErrNotAssigned].
func (c *Consumer) Committed(ctx context.Context, ps ...TopicPartition) ([]Position, error) {
	got, err := c.c.Committed(ctx, consume.Places(ps)...)
	out := make([]Position, len(got))
	for i, p := range got {
		out[i] = Position{TopicPartition(p.Place), p.Offset, p.Epoch, p.Metadata}
	}
	return out, c.wrap(err)
}

// CommitAt commits offsets of your own choice, with metadata, in one request. The offsets may be
// lower than before. The consumer goes on reading where it is: only the next member that gets the
// partition begins there. CommitAt needs ConsumerConfig.Manual. Its errors are those of
// [Consumer.Commit].
func (c *Consumer) CommitAt(ctx context.Context, ps ...Position) error {
	in := make([]consume.Position, len(ps))
	for i, p := range ps {
		in[i] = consume.Position{Place: consume.Place(p.TopicPartition), Offset: p.Offset, Epoch: p.Epoch, Metadata: p.Metadata}
	}
	return c.wrap(c.c.CommitAt(ctx, in...))
}
