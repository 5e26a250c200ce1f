package samsa

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// A Topic is a handle of a topic. See [Client.Topic].
type Topic struct {
	c    *cluster.Router
	name string
}

// A TopicInfo shows a topic's configuration and partitions.
type TopicInfo struct {
	Config     TopicConfig // complete: no field is zero for want of a value
	Partitions []PartitionInfo
}

// Name returns the topic's name.
func (t *Topic) Name() string { return t.name }

// Info returns the topic's configuration and partitions. If the topic does not exist, the error
// matches [ErrUnknownTopic]. See also [Partition.Info].
func (t *Topic) Info(ctx context.Context) (TopicInfo, error) {
	found, err := t.c.Find(ctx, t.name)
	if err != nil {
		return TopicInfo{}, fmt.Errorf("samsa: %w", err)
	}
	info := TopicInfo{Config: found.Config}
	for i := range found.Partitions {
		p, err := t.Partition(PartitionID(i)).Info(ctx)
		if err != nil {
			return info, err
		}
		info.Partitions = append(info.Partitions, p)
	}
	return info, nil
}

// Partition returns a handle of one partition. The partition need not exist.
func (t *Topic) Partition(n PartitionID) *Partition { return &Partition{t: t, n: n} }

// Partitions returns handles of all partitions. The list is empty if the topic does not
// exist. If no controller answers within 5 s, Partitions returns what this client knows.
func (t *Topic) Partitions() []*Partition {
	if partition.CheckName(t.name) == nil {
		t.c.Refresh()
	}
	found, _ := t.c.View.Topic(t.name)
	all := make([]*Partition, len(found.Partitions))
	for i := range all {
		all[i] = t.Partition(PartitionID(i))
	}
	return all
}

// A Partition is a handle of one partition of a topic. See [Topic.Partition].
type Partition struct {
	t *Topic
	n PartitionID
}

// A PartitionInfo shows where a partition is kept, and its offsets. Leader, ISR, ELR and
// replicas come from the metadata, and the offsets from the leader.
type PartitionInfo struct {
	ID             PartitionID
	Leader         BrokerID // 0: none
	Epoch          Epoch
	PartitionEpoch int
	Replicas       []BrokerID // in order of preference; those that are to go come last
	Adding         []BrokerID // those that a reassignment brings, until it is complete
	Removing       []BrokerID // those that go with it
	ISR            []BrokerID // in sync, rising
	ELR            []BrokerID // not in sync, and provably complete, rising
	LastKnownELR   []BrokerID // neither, and the last that were: all of them are needed to elect a leader
	Recovering     bool       // an unclean election was the last, and its leader has not reported yet
	Start          Offset     // the oldest record that is kept
	HighWatermark  Offset     // the end of what is committed; -1: not known
	End            Offset     // the end of what is written
	Lag            []Lag      // of the replicas that do not lead, by rising broker; none without a leader
	// Damage is what is wrong with the leader's copy, or, without one, with the copies of
	// those that are there: file, position and check. Nothing: no copy is known to be damaged.
	Damage map[BrokerID]string
}

// A Lag says how far one replica is behind its leader.
type Lag struct {
	Broker  BrokerID
	Held    Offset // all below it is held there as safely as the topic asks; -1: not heard of by this leader
	Records int64  // from there to the leader's end
}

// ID returns the partition's number.
func (p *Partition) ID() PartitionID { return p.n }

// Info returns the state of the partition. If the partition has no leader, all offsets are -1.
// A new leader may have to wait for other replicas before it knows the high watermark. Info
// waits up to 2 s for it, and then returns -1.
func (p *Partition) Info(ctx context.Context) (PartitionInfo, error) {
	var info PartitionInfo
	var denied error
	begun := time.Now()
	err := p.t.c.Ask(ctx, p.t.name, p.n, func(id partition.ID, st partition.State) (done bool) {
		info = PartitionInfo{
			ID: p.n, Leader: st.Leader, Epoch: st.Epoch, PartitionEpoch: int(st.PartitionEpoch),
			Replicas: slices.Clone(st.Replicas), ISR: slices.Clone(st.ISR), ELR: slices.Clone(st.ELR),
			Adding: st.Adding(), Removing: st.Removing(), LastKnownELR: slices.Clone(st.LastKnownELR),
			Recovering: st.Recovering, Damage: make(map[BrokerID]string),
			Start: -1, HighWatermark: -1, End: -1,
		}
		if st.Leader == partition.NoBroker {
			info.Damage = p.t.c.Damages(ctx, id, st.Replicas)
			return true
		}
		resp, err := p.t.c.Info(ctx, st.Leader, partition.InfoRequest{ID: id})
		if resp.Code == partition.NotAvailable && time.Since(begun) >= 2*time.Second {
			resp.Code, resp.HighWatermark = partition.OK, -1
		}
		if err == nil && resp.Code == partition.Denied {
			denied = fmt.Errorf("samsa: partition %s/%d: %w", p.t.name, p.n, resp.Code)
			return true
		}
		if err != nil || resp.Code != partition.OK {
			return false
		}
		info.Epoch, info.Start, info.HighWatermark, info.End = resp.Epoch, resp.Start, resp.HighWatermark, resp.End
		if resp.Damage != "" {
			info.Damage[st.Leader] = resp.Damage
		}
		for _, id := range slices.Sorted(slices.Values(st.Replicas)) {
			if held := resp.Held(id); id != st.Leader {
				info.Lag = append(info.Lag, Lag{Broker: id, Held: held, Records: int64(resp.End - max(held, resp.Start))})
			}
		}
		return true
	})
	return info, errors.Join(err, denied)
}

// OffsetAt returns the first committed record with time t or later. If there is none, it
// returns the high watermark, which is the offset of the next record. Records may have times
// out of order, so later records may have earlier times. OffsetAt waits for a leader.
func (p *Partition) OffsetAt(ctx context.Context, t time.Time) (off Offset, err error) {
	err = p.askLeader(ctx, func(id partition.ID, leader BrokerID) (partition.Code, error) {
		resp, err := p.t.c.FindTime(ctx, leader, partition.FindTimeRequest{ID: id, Time: millis(t)})
		off = resp.Offset
		return resp.Code, err
	})
	return off, err
}

// DeleteBefore deletes the records below an offset on all replicas, and returns the new start
// of the partition. -1 deletes all committed records. The disk space is freed segment by segment.
// Until the upgrade of a cluster is complete, the new start is that of the batch with the offset.
//
// An offset above the high watermark is refused with an error that matches [ErrOutOfRange].
// DeleteBefore waits for a leader and for MinISR replicas. If it fails, call it again.
func (p *Partition) DeleteBefore(ctx context.Context, before Offset) (start Offset, err error) {
	if err := cluster.NotOwn(p.t.name); err != nil {
		return -1, cluster.Wrap(fmt.Sprintf("partition %s/%d", p.t.name, p.n), err)
	}
	err = p.askLeader(ctx, func(id partition.ID, leader BrokerID) (partition.Code, error) {
		resp, err := p.t.c.DeleteBefore(ctx, leader, partition.DeleteBeforeRequest{ID: id, Before: before})
		if start = resp.Start; before == -1 && start > 0 {
			before = start // asked again, it is not to take what has come since
		}
		return resp.Code, err
	})
	if errors.Is(err, ErrOutOfRange) {
		err = fmt.Errorf("%w: offset %d", err, before)
	}
	return start, err
}

func (p *Partition) askLeader(ctx context.Context, attempt func(partition.ID, BrokerID) (partition.Code, error)) error {
	return p.t.c.AskLeader(ctx, p.t.name, p.n, attempt)
}

// AwaitReassigned waits until no reassignment of the partition is under way. It returns nil if
// the topic is deleted meanwhile.
func (p *Partition) AwaitReassigned(ctx context.Context) error {
	what := fmt.Sprintf("await the reassignment of %.300s/%d", p.t.name, p.n)
	id, err := p.t.c.Place(ctx, p.t.name, p.n)
	if err != nil {
		return cluster.Wrap(what, err)
	}
	return cluster.Wrap(what, p.t.c.Until(ctx, func() bool {
		st, ok := p.t.c.View.State(id)
		return !ok || st.Target == nil
	}))
}

// Records reads the partition from an offset on, without a group. At the end it waits for new
// records. The loop ends without an error when ctx ends.
//
// If the record at from is deleted or not written yet, the error matches [ErrOutOfRange].
// Records waits for a topic that does not exist. If the topic has no such partition, the error
// matches [ErrUnknownPartition].
func (p *Partition) Records(ctx context.Context, from Offset) iter.Seq2[Record, error] {
	return received(p.t.c.Records(ctx, p.t.name, p.n, from))
}

// received returns a loop over records as an application gets them.
func received(all iter.Seq2[consume.Record, error]) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for rec, err := range all {
			if err != nil {
				yield(Record{}, err)
				return
			}
			if !yield(fromConsume(&rec), nil) {
				return
			}
		}
	}
}

// Range reads the partition from one offset up to, but not including, another, and then ends. It
// never waits for new records. -1 as the end means the high watermark when the loop begins.
//
// If some of these records are deleted or not written yet, the error matches [ErrOutOfRange]. If ctx
// ends first, the last error matches that of ctx. Range waits for a leader.
func (p *Partition) Range(ctx context.Context, from, to Offset) iter.Seq2[Record, error] {
	return received(p.t.c.Range(ctx, p.t.name, p.n, from, to))
}

// find returns where start is in the partition now. It waits for a leader.
func (p *Partition) find(ctx context.Context, start Start) (Offset, error) {
	if !start.at.IsZero() {
		return p.OffsetAt(ctx, start.at)
	}
	_, oldest, end, err := p.t.c.Bounds(ctx, p.t.name, p.n)
	if start.latest {
		return end, err
	}
	return oldest, err
}
