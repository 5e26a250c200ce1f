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
)

// Start says where to read a partition that has no committed offset. It also applies if the
// records at the consumer's offset are gone.
type Start uint8

const (
	// Earliest: at the oldest record that is kept.
	Earliest Start = iota
	// Latest: behind the newest record at that moment, which a group remembers. A partition
	// that is younger than the group is read from its first record. Where records are gone, a
	// group goes on at the oldest one that is left.
	Latest
	// At: at Config.From, without a group. That records are gone is then an error,
	// which matches partition.OutOfRange.
	At
	// AtTime: at the first record at or after Config.Since. Where records are gone it
	// goes on as Earliest does.
	AtTime
)

// A Config says what a consumer reads and how. It needs a Group and Topics, or
// Partitions, or Topics with AllPartitions.
type Config struct {
	// Group shares the partitions of Topics among its members and keeps what is
	// committed. It needs Topics.
	Group  string
	Topics []string

	// AllPartitions reads all partitions of Topics without a group, and commits nothing.
	AllPartitions bool

	// Partitions are read without a group, all by this consumer. Nothing is committed.
	// If their topic is deleted and created again, the consumer reads the new one from its
	// start. With the Start At it gets an error that matches partition.UnknownTopic.
	Partitions []Place

	// Start says where to begin without a committed offset, and where to go on when
	// the records at an offset are gone: removed by retention, or cut from the log by
	// an election that gave up data.
	//
	// Zero is Earliest.
	Start Start

	// From is where the Start At begins, in each of Partitions.
	From log.Offset

	// Since is where the Start AtTime begins, in milliseconds since the Unix epoch.
	Since int64

	// Manual leaves committing to the caller: nothing is committed but by Commit.
	//
	// Zero commits what is finished, in the background and on the way out.
	Manual bool

	// External has the offsets at which the group goes on. What the group commits then only
	// shows its lag. It needs Group.
	//
	// Nil: the group goes on where it has committed.
	External ExternalOffsets

	// CommitInterval is how often what is finished is committed.
	//
	// Zero means 1 s.
	CommitInterval time.Duration

	// Member is this consumer's id within its group. No other consumer may use it, before or
	// after. Client names the consumer for people, and Rack says where it runs.
	//
	// Empty means a random Member, and no Client or Rack.
	Member, Client, Rack string

	// Instance makes the consumer a static member: if it closes, its partitions wait for the next
	// consumer with this Instance, until the session would have ended.
	//
	// Empty means none.
	Instance string

	// Home is the broker that the consumer's client belongs to.
	//
	// Zero means a dialled client, which belongs to no broker.
	Home group.Home

	// Seen is the newest metadata that the client has. What is newer is younger than a group
	// that begins with this consumer.
	Seen log.Offset

	// CommitRetention is how long the group's commits are kept after its last member has left.
	//
	// Zero is for as long as their topics exist.
	CommitRetention time.Duration

	// Assignor names how the group shares out partitions.
	//
	// Empty means the coordinator's default.
	Assignor string

	// SessionTimeout is how long the group does without a heartbeat before it gives
	// the member's partitions away. RebalanceTimeout is how long it waits for the
	// loop to let go of partitions.
	//
	// Zero means 30 s, and 60 s.
	SessionTimeout, RebalanceTimeout time.Duration

	// MaxWait bounds how long a read waits for records. It is woken by data, so a
	// shorter wait gains nothing.
	//
	// Zero means 500 ms.
	MaxWait time.Duration

	// FetchBytes bounds one answer of a broker, BufferBytes what has been fetched and
	// not yet handed out. A larger batch comes alone. Batches stay compressed until their turn.
	// BufferBytes also bounds the decompressed batches and decoded headers of one Poll, which may
	// exceed it by one batch. Paused partitions have a separate limit of four times BufferBytes.
	//
	// Zero means 1 MiB, and 8 MiB.
	FetchBytes, BufferBytes int

	// OnAssigned, OnRevoked and OnLost tell of partitions that came, are being given
	// back (what is finished has been committed), or have been given to others
	// already. None runs beside a loop body, so that a Close which does not get the body
	// back calls none; each holds up the consumer.
	OnAssigned, OnRevoked, OnLost func([]Place)

	// Counts adds up what the consumer does. Consumers may share it.
	//
	// Nil means that the consumer has its own.
	Counts *Counts

	// Logger is told of faults that are retried.
	//
	// Nil is silent.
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
		c.BufferBytes = 8 << 20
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

// validate reports every problem of a complete config at once.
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
	if errs = append(append(errs, c.checkNames()...), c.checkAmounts()...); len(errs) > 0 {
		return fmt.Errorf("bad ConsumerConfig: %w", errors.Join(errs...))
	}
	return nil
}

// checkNames finds those that nothing can have: what they name would be waited for.
func (c Config) checkNames() (errs []error) {
	const maxTopics = 1 << 16 // a coordinator decodes no more
	if c.Group != "" && len(c.Topics) > maxTopics {
		errs = append(errs, fmt.Errorf("Topics has %d names; the limit for a group is %d", len(c.Topics), maxTopics))
	}
	for _, name := range c.Topics {
		errs = append(errs, partition.CheckName(name))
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

// checkAmounts finds times that the brokers cannot be told, and sizes below zero.
func (c Config) checkAmounts() (errs []error) {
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
