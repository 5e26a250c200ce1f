package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
)

// memStore is an in-memory Store with configurable latency and failures.
type memStore struct {
	mu          sync.Mutex
	records     []log.Record
	batches     int
	err         error         // returned by Append and Wait
	commitDelay time.Duration // latency of Wait
	appendDelay time.Duration // latency of Append
}

func (s *memStore) Append(records []log.Record) (log.Offset, error) {
	time.Sleep(s.appendDelay)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return 0, s.err
	}
	s.records = append(s.records, records...)
	s.batches++
	return log.Offset(len(s.records)), nil
}

func (s *memStore) Wait(ctx context.Context, _ log.Offset) error {
	if s.commitDelay > 0 {
		select {
		case <-time.After(s.commitDelay):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *memStore) Scan(_ context.Context, each func(log.Record) error) error {
	s.mu.Lock()
	all := slices.Clone(s.records)
	s.mu.Unlock()
	for _, r := range all {
		if err := each(r); err != nil {
			return err
		}
	}
	return nil
}

func (s *memStore) setError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

type memTopics map[string]Topic

// The topics have no replicas, restore marks or change log, and their broker is never idle.
func (memTopics) Brokers() []partition.Broker                  { return nil }
func (memTopics) PreferredLeaders(string) []partition.BrokerID { return nil }
func (memTopics) RestoreMark(partition.UUID) (string, bool)    { return "", true }
func (memTopics) TopicChanges(log.Offset) delta.TopicChanges   { return delta.TopicChanges{} }
func (memTopics) IsPaused(string) bool                         { return false }
func (memTopics) WhileIdle() context.Context                   { return nil }

func (m memTopics) Topics() (all []partition.Topic) {
	for name, t := range m {
		all = append(all, partition.Topic{ID: t.ID, Config: partition.TopicConfig{Name: name}, Partitions: make([]*partition.State, t.Partitions)})
	}
	return all
}

func (m memTopics) TopicByID(id partition.UUID) (partition.Topic, bool) {
	for _, t := range m.Topics() {
		if t.ID == id {
			return t, true
		}
	}
	return partition.Topic{}, false
}

func (m memTopics) CreatedAt(id partition.ID) (log.Offset, bool) {
	for _, t := range m {
		if t.ID == id.Topic {
			return 10 + log.Offset(id.Partition), int(id.Partition) < t.Partitions
		}
	}
	return 0, false
}

func (m memTopics) Topic(name string) (partition.UUID, int, bool) {
	t, ok := m[name]
	return t.ID, t.Partitions, ok
}

var singleTopicMetadata = memTopics{"rides": {ID: partition.UUID{1}, Partitions: 4}}

// runSession is a minimal driver for a Session. It completes every revocation immediately.
func runSession(ctx context.Context, s *Service, x *Session, observe func(held []partition.ID)) {
	in := make(chan SessionInput, 16)
	timer := time.NewTimer(0)
	var calls sync.WaitGroup
	defer calls.Wait()
	for {
		var next SessionInput
		select {
		case next = <-in:
		case <-timer.C:
			next = Tick{}
		case <-ctx.Done():
			return
		}
		for queue := []SessionInput{next}; len(queue) > 0; queue = queue[1:] {
			out := x.Step(time.Now(), queue[0])
			if len(out.Revoke) > 0 {
				queue = append(queue, Revoked{Partitions: out.Revoke})
			}
			if out.Send != nil {
				calls.Go(func() {
					resp := s.Heartbeat(ctx, *out.Send)
					select {
					case in <- Answered{Sequence: out.Send.Sequence, Response: resp}:
					case <-ctx.Done():
					}
				})
			}
			if !out.Wake.IsZero() {
				timer.Reset(time.Until(out.Wake))
			}
			observe(x.Held())
		}
	}
}

func TestServiceRebalancesWithinOneHeartbeatInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		store := &memStore{commitDelay: time.Millisecond}
		s := NewService(ServiceConfig{}, store, singleTopicMetadata)
		require.Equal(t, partition.NotCoordinator, s.List(ctx).Code, "before it runs")

		var all sync.WaitGroup
		all.Go(func() { _ = s.Run(ctx) })
		synctest.Wait()
		held := make([][]partition.ID, 3)
		var mu sync.Mutex
		for i := range held {
			all.Go(func() {
				x := NewSession(SessionConfig{Group: "pay", Member: fmt.Sprintf("m%d", i), Topics: []string{"rides"}})
				runSession(ctx, s, x, func(ids []partition.ID) {
					mu.Lock()
					defer mu.Unlock()
					held[i] = ids
				})
			})
		}
		synctest.Sleep(200 * time.Millisecond) // much less than a heartbeat interval
		mu.Lock()
		require.Len(t, slices.Concat(held...), 4, "%v", held)
		for i := range held {
			require.NotEmpty(t, held[i], "%v", held)
		}
		mu.Unlock()
		d := s.Describe(ctx, "pay")
		require.Equal(t, Settled, d.Info.Status)
		require.Len(t, d.Info.Members, 3)
		require.Equal(t, []string{"pay"}, s.List(ctx).Groups)
		require.Equal(t, partition.UnknownGroup, s.Describe(ctx, "other").Code)

		quiet := store.batches
		time.Sleep(time.Minute)
		require.Equal(t, quiet, store.batches, "heartbeats of a stable group write nothing")
		stop()
		all.Wait()
		require.Equal(t, partition.NotCoordinator, s.List(t.Context()).Code, "after Run has returned")
	})
}

func TestServiceFailsPendingHeartbeatsOnShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		s := NewService(ServiceConfig{}, &memStore{}, singleTopicMetadata)
		var run sync.WaitGroup
		run.Go(func() { _ = s.Run(ctx) })
		synctest.Wait()
		joined := s.Heartbeat(t.Context(), HeartbeatRequest{Group: "g", Member: "m", Sequence: 1, Topics: []string{"rides"}})
		require.Equal(t, partition.OK, joined.Code)
		require.Len(t, joined.Assignment.Partitions, 4)

		begin := time.Now()
		heartbeat := HeartbeatRequest{Group: "g", Member: "m", Epoch: joined.Epoch, Sequence: 2, Version: joined.Assignment.Version}
		empty := s.Heartbeat(t.Context(), heartbeat)
		require.Equal(t, partition.OK, empty.Code)
		require.Nil(t, empty.Assignment)
		require.Equal(t, 3*time.Second, time.Since(begin), "delayed for the interval")

		heartbeat.Sequence = 3
		responses := make(chan HeartbeatResponse, 1)
		go func() { responses <- s.Heartbeat(t.Context(), heartbeat) }()
		synctest.Wait()
		stop()
		run.Wait()
		require.Equal(t, partition.NotCoordinator, (<-responses).Code)
	})
}

func TestServiceDropsCanceledHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		s := NewService(ServiceConfig{}, &memStore{}, singleTopicMetadata)
		go func() { _ = s.Run(ctx) }()
		synctest.Wait()
		joined := s.Heartbeat(ctx, HeartbeatRequest{Group: "g", Member: "m", Sequence: 1, Topics: []string{"rides"}})
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		got := s.Heartbeat(short, HeartbeatRequest{Group: "g", Member: "m", Epoch: joined.Epoch, Sequence: 2, Version: joined.Assignment.Version})
		require.NotEqual(t, partition.OK, got.Code)
		synctest.Wait()
		require.Empty(t, s.pendingCalls)
		require.Nil(t, s.currentTerm.groups["g"].members["m"].delayedHeartbeat)
	})
}

func TestServiceReloadsAfterStoreFailure(t *testing.T) {
	for name, appends := range map[string]bool{"append": true, "wait": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				store := &memStore{commitDelay: time.Millisecond}
				s := NewService(ServiceConfig{}, store, singleTopicMetadata)
				go func() { _ = s.Run(ctx) }()
				synctest.Wait()
				commit := func(offset log.Offset) partition.Code {
					r := s.Commit(ctx, offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember,
						Partitions: []offsets.PartitionCommit{{ID: partitionID(1, 0), Offset: offset}}})
					if r.Code == partition.OK {
						return r.Partitions[0]
					}
					return r.Code
				}
				require.Equal(t, partition.OK, commit(5))
				boom := errors.New("boom")
				if appends {
					store.setError(boom)
				} else {
					time.AfterFunc(500*time.Microsecond, func() { store.setError(boom) })
				}
				require.Equal(t, partition.NotCoordinator, commit(6), "the outcome is unknown")
				store.setError(nil)
				time.Sleep(time.Second)
				got := s.Fetch(ctx, offsets.FetchRequest{Group: "g", MemberEpoch: offsets.NoMember})
				require.Equal(t, partition.OK, got.Code)
				want := log.Offset(6) // the append succeeded, so the commit took effect
				if appends {
					want = 5
				}
				require.Equal(t, want, got.Partitions[0].Commit.Offset)
				require.Equal(t, partition.OK, commit(7))
			})
		})
	}
}

func TestServiceReassignsAfterMetadataChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		topics := memTopics{}
		s := NewService(ServiceConfig{}, &memStore{}, topics)
		go func() { _ = s.Run(ctx) }()
		synctest.Wait()
		joined := s.Heartbeat(ctx, HeartbeatRequest{Group: "g", Member: "m", Sequence: 1, Topics: []string{"rides"}})
		require.Empty(t, joined.Assignment.Partitions)
		responses := make(chan HeartbeatResponse, 1)
		go func() {
			responses <- s.Heartbeat(ctx, HeartbeatRequest{Group: "g", Member: "m", Epoch: joined.Epoch, Sequence: 2, Version: joined.Assignment.Version})
		}()
		synctest.Wait()
		topics["rides"] = Topic{Name: "rides", ID: partition.UUID{1}, Partitions: 2}
		s.MetadataChanged()
		require.Len(t, (<-responses).Assignment.Partitions, 2, "the delayed heartbeat completes immediately")
	})
}

func TestServiceKeepsNoStateForRejectedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		store := &memStore{}
		s := NewService(ServiceConfig{}, store, singleTopicMetadata)
		go func() { _ = s.Run(ctx) }()
		synctest.Wait()
		for want, r := range map[partition.Code]HeartbeatRequest{
			partition.UnknownMember: {Group: "g", Member: "m", Epoch: 4, Sequence: 1},
			partition.Malformed:     {Group: "g", Member: "m", Sequence: 1},
			partition.Unsupported:   {Group: "g", Member: "m", Sequence: 1, Topics: []string{}, Assignor: "mine"},
		} {
			require.Equal(t, want, s.Heartbeat(ctx, r).Code)
		}
		require.Equal(t, partition.UnknownMember, s.Commit(ctx, offsets.CommitRequest{Group: "g", Member: "m", MemberEpoch: 3}).Code)
		require.Equal(t, partition.Malformed, s.Commit(ctx, offsets.CommitRequest{MemberEpoch: -1}).Code)
		require.Empty(t, s.List(ctx).Groups)
		require.Empty(t, store.records)
	})
}
