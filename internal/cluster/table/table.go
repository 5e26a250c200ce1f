package table

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Table is a view of a topic that a background goroutine keeps current. It is safe for concurrent
// use.
type Table struct {
	*view
	router       *cluster.Router
	name         string
	firstCluster partition.UUID // the cluster in which the table was opened
	clock        tombstoneClock
	stop         context.CancelFunc
	stopped      chan struct{}
}

// Open returns a table once it has caught up with its topic. It calls decode, on one goroutine, for
// each record that becomes an entry. The record has no key or epoch, and decode may retain its value.
// The table runs until it or the router is closed.
func Open(ctx context.Context, router *cluster.Router, name string, decode func(*consume.Record) Value) (*Table, error) {
	topic, err := router.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	if settingsKnown := topic.Config.MaxBatchBytes != 0; settingsKnown && !topic.Config.Compact {
		return nil, fmt.Errorf("%w: the topic is not compacted, so retention would delete the table's entries; set TopicConfig.Compact", partition.InvalidTopic)
	}
	runCtx, stop := context.WithCancel(router.Context())
	t := &Table{view: newView(), router: router, name: name, firstCluster: router.View.Cluster(), stop: stop, stopped: make(chan struct{})}
	decodeUnlessClosed := func(rec *consume.Record) (value Value) { // Close must not wait for a whole table to be decoded
		if runCtx.Err() == nil {
			value = decode(rec)
		}
		return value
	}
	unregister := t.registerTestHooks()
	go func() {
		defer close(t.stopped)
		defer unregister()
		defer router.WatchOutages(t.dependencies).Stop()
		f := fetcher{router: router, name: name, clock: &t.clock, state: newState(decodeUnlessClosed), view: t.view, streams: make(map[streamID]*stream), done: make(chan *fetch)}
		f.run(runCtx)
		t.publish(nil, status{err: cluster.ErrClosed})
	}()
	if err := t.Sync(ctx); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func (t *Table) dependencies() cluster.Dependencies {
	return cluster.Dependencies{Topics: []string{t.name}, Idle: true}
}

// Close stops the table, and waits for its goroutines.
func (t *Table) Close() {
	t.stop()
	<-t.stopped
}

// Sync waits until the table reflects everything that was committed before the call. That may lie
// behind an open transaction, so Sync waits for those too, unless [Table.skipUndecided] applies.
func (t *Table) Sync(ctx context.Context) error {
	if err := cluster.AwaitBufferedOutput(ctx, t.name); err != nil {
		return err
	}
	return t.syncTo(ctx, func(info partition.InfoResponse) log.Offset { return info.HighWatermark })
}

// syncTo waits until the table has read each partition up to the offset that end selects.
func (t *Table) syncTo(ctx context.Context, end func(partition.InfoResponse) log.Offset) error {
	for {
		clusterID := t.router.View.Cluster()
		topic, infos, err := t.currentBounds(ctx)
		if errors.Is(err, partition.TopicDeleted) {
			continue
		} else if err != nil {
			return err
		}
		reached, err := t.awaitGoal(ctx, clusterID, newSyncGoal(topic, infos, end))
		if reached || err != nil {
			return err
		}
	}
}

func (p progress) covers(goal progress) bool {
	return p.epoch >= goal.epoch && p.start >= goal.start && p.position >= goal.position
}

// currentBounds returns the topic's ID, and the offsets of its partitions.
func (t *Table) currentBounds(ctx context.Context) (partition.UUID, []partition.InfoResponse, error) {
	var topic partition.Topic
	err := t.syncMetadata(ctx)
	if err == nil {
		topic, err = t.router.Find(ctx, t.name)
	}
	if err != nil {
		return topic.ID, nil, err
	}
	numbers := parallel.Numbers[partition.PartitionID](len(topic.Partitions))
	infos, err := parallel.Map(ctx, numbers, func(ctx context.Context, n partition.PartitionID) (partition.InfoResponse, error) {
		return t.leaderInfo(ctx, partition.ID{Topic: topic.ID, Partition: n})
	})
	return topic.ID, infos, err
}

// syncMetadata waits until the client's metadata is current, and the topic does not await a restore.
func (t *Table) syncMetadata(ctx context.Context) error {
	if err := t.router.Sync(ctx); err != nil {
		return err
	}
	if err := t.router.WaitUntil(ctx, func() bool { return !t.router.AwaitsRestore(t.name) }); err != nil {
		return fmt.Errorf("the cluster was replaced, and the topic has not been restored: %w", err)
	}
	return nil
}

// leaderInfo returns the offsets of a partition. If its topic was replaced, the error is TopicDeleted.
func (t *Table) leaderInfo(ctx context.Context, id partition.ID) (info partition.InfoResponse, err error) {
	err = t.router.AskLeader(ctx, t.name, id.Partition, func(found partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		if found != id {
			return partition.TopicDeleted, nil
		}
		info, err = t.router.Info(ctx, leader, partition.InfoRequest{ID: id})
		return info.Code, err
	})
	return info, err
}

// Wait waits until the table has read the record at offset, which was written in the given leader
// epoch. If id.Topic is zero, it stands for the current topic.
func (t *Table) Wait(ctx context.Context, id partition.ID, offset log.Offset, epoch log.Epoch) error {
	if id.Topic == (partition.UUID{}) {
		topic, err := t.router.Find(ctx, t.name)
		if err != nil {
			return err
		}
		id.Topic = topic.ID
	}
	goal := progress{position: offset + 1, epoch: epoch}
	for verified := false; ; verified = true {
		reached := false
		err := t.await(ctx, t.router.View.Cluster(), id.Topic, nil, func(s status) (stop bool) {
			if s.topic != id.Topic || int(id.Partition) >= len(s.partitions) {
				return false
			}
			p := s.partitions[id.Partition]
			reached = p.covers(goal)
			mayPredateRestore := !verified && s.cluster != t.firstCluster && (p.epoch < goal.epoch || p.position > offset+cluster.MinGap)
			reached = reached && !mayPredateRestore
			return reached || mayPredateRestore || p.epoch > goal.epoch
		})
		if reached || err != nil {
			return err
		}
		// The cluster, the topic or its leader has changed, so the record may be gone.
		if err := t.syncMetadata(ctx); err != nil {
			return err
		}
		info, err := t.leaderInfo(ctx, id)
		if err != nil {
			return err
		}
		if info.End <= offset {
			return fmt.Errorf("%w: partition %d ends at offset %d, so the record at %d was lost", partition.OutOfRange, id.Partition, info.End, offset)
		}
		if t.isInRestoreGap(ctx, id, offset, info.Stable()) {
			return fmt.Errorf("%w: the record at offset %d of partition %d was lost in a restore", partition.OutOfRange, offset, id.Partition)
		}
		goal.epoch = info.Epoch
	}
}

// isInRestoreGap reports whether the table has followed a restore that has left offset unused.
func (t *Table) isInRestoreGap(ctx context.Context, id partition.ID, offset, stable log.Offset) bool {
	topic, _ := t.router.View.TopicByID(id.Topic)
	return t.router.View.Cluster() != t.firstCluster &&
		t.router.Gaps().OffsetsInGaps(ctx, topic, id.Partition, offset, min(offset+cluster.MinGap, stable)) == cluster.MinGap
}

// await waits until stop returns true for the table's status in the given cluster, or until the
// client's metadata lacks the topic or is that of another cluster. recheck, which may be nil, signals
// that stop may have another result for the same status.
func (t *Table) await(ctx context.Context, clusterID, topic partition.UUID, recheck <-chan struct{}, stop func(status) bool) error {
	for {
		_, metadataChanged := t.router.View.Changed()
		s := t.currentStatus()
		if s.err != nil {
			return s.err
		}
		_, exists := t.router.View.TopicByID(topic)
		if t.router.View.Cluster() != clusterID || s.cluster == clusterID && stop(s) || !exists {
			return nil
		}
		select {
		case <-s.changed:
		case <-metadataChanged:
		case <-recheck:
		case <-ctx.Done():
			return t.router.Explain(ctx, context.Cause(ctx), t.dependencies())
		}
	}
}
