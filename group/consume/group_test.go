package consume

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
)

// A lossyGroupCluster is a fakeCluster with a real coordinator. Requests to the coordinator, and
// its responses, are dropped at random.
type lossyGroupCluster struct {
	*fakeCluster
	service     *group.Service
	rng         *rand.Rand
	lossPercent int
}

// A memoryStore is an in-memory offsets.Store that commits records immediately.
type memoryStore struct {
	mu      sync.Mutex // guards records
	records []log.Record
}

func (s *memoryStore) Append(records []log.Record) (log.Offset, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records = append(s.records, records...)
	return log.Offset(len(s.records)), nil
}

func (s *memoryStore) Wait(context.Context, log.Offset) error { return nil }

func (s *memoryStore) Scan(_ context.Context, each func(log.Record) error) error {
	s.mu.Lock()
	records := s.records
	s.mu.Unlock()
	for _, r := range records {
		if err := each(r); err != nil {
			return err
		}
	}
	return nil
}

type singleTopicMetadata struct{ partitions int }

func (o singleTopicMetadata) Topic(name string) (partition.UUID, int, bool) {
	return testPartitionIDInTopic(name, 0).Topic, o.partitions, name == "a"
}

func (singleTopicMetadata) TopicByID(partition.UUID) (partition.Topic, bool) {
	return partition.Topic{}, false
}
func (singleTopicMetadata) Topics() []partition.Topic                    { return nil }
func (singleTopicMetadata) TopicChanges(log.Offset) delta.TopicChanges   { return delta.TopicChanges{} }
func (singleTopicMetadata) RestoreMark(partition.UUID) (string, bool)    { return "", true }
func (singleTopicMetadata) PreferredLeaders(string) []partition.BrokerID { return nil }
func (singleTopicMetadata) IsPaused(string) bool                         { return false }
func (singleTopicMetadata) WhileIdle() context.Context                   { return nil }
func (o singleTopicMetadata) Brokers() []partition.Broker                { return nil }

func (o singleTopicMetadata) CreatedAt(partition.ID) (log.Offset, bool) { return 0, true }

// dropMessage simulates network latency, and reports whether the message is lost.
func (g *lossyGroupCluster) dropMessage() bool {
	g.mu.Lock()
	lost, delay := g.rng.IntN(100) < g.lossPercent, time.Duration(g.rng.IntN(2000))*time.Microsecond
	g.mu.Unlock()
	time.Sleep(delay)
	return lost
}

func (g *lossyGroupCluster) Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	if g.dropMessage() {
		<-ctx.Done()
		return group.HeartbeatResponse{}, ctx.Err()
	}
	resp := g.service.Heartbeat(ctx, req)
	if g.dropMessage() {
		<-ctx.Done()
		return group.HeartbeatResponse{}, ctx.Err()
	}
	return resp, ctx.Err()
}

func (g *lossyGroupCluster) Commit(ctx context.Context, req offsets.CommitRequest) (offsets.CommitResponse, error) {
	if g.dropMessage() {
		return offsets.CommitResponse{}, context.DeadlineExceeded
	}
	resp := g.service.Commit(ctx, req)
	if g.dropMessage() {
		return offsets.CommitResponse{}, context.DeadlineExceeded
	}
	return resp, nil
}

func (g *lossyGroupCluster) FetchOffsets(ctx context.Context, req offsets.FetchRequest) (offsets.FetchResponse, error) {
	return g.service.Fetch(ctx, req), nil
}

// Consumers join and leave while messages are being lost. No two of them may process the same
// partition at the same time, and every record must be processed.
func TestGroupProcessesPartitionsExclusivelyUnderMessageLoss(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runGroupWithChurn(t, seed) })
		})
	}
}

func runGroupWithChurn(t *testing.T, seed uint64) {
	const partitions, records, members = 6, 400, 4
	g := &lossyGroupCluster{fakeCluster: newFakeCluster(), rng: rand.New(rand.NewPCG(seed, 1)), lossPercent: int(seed % 4 * 5)}
	g.partitions = partitions
	g.service = group.NewService(group.ServiceConfig{}, &memoryStore{}, singleTopicMetadata{partitions})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = g.service.Run(ctx) })
	for n := range partitions {
		for range records / 10 {
			g.appendRecords(testPartitionID(n), 10)
		}
	}

	var mu sync.Mutex // guards busy, seen and left
	busy := map[partition.PartitionID]int{}
	seen := map[TopicPartition]map[log.Offset]bool{}
	left := partitions * records
	done, finish := context.WithCancel(t.Context())
	work := func(rec Record, member int, d time.Duration) {
		mu.Lock()
		if other, ok := busy[rec.Partition]; ok {
			t.Errorf("members %d and %d both work on partition %d", member, other, rec.Partition)
		}
		busy[rec.Partition] = member
		mu.Unlock()
		time.Sleep(d)
		mu.Lock()
		defer mu.Unlock()
		delete(busy, rec.Partition)
		p := testTopicPartition(int(rec.Partition))
		if seen[p] == nil {
			seen[p] = map[log.Offset]bool{}
		}
		if !seen[p][rec.Offset] {
			seen[p][rec.Offset] = true
			if left--; left == 0 {
				finish()
			}
		}
	}
	for m := range members {
		running.Go(func() {
			rng := rand.New(rand.NewPCG(seed, uint64(10+m)))
			for done.Err() == nil {
				cfg := groupConfig()
				cfg.Member = fmt.Sprint(m, " ", rng.Uint64())
				c, err := New(cfg, g)
				if err != nil {
					t.Error(err)
					return
				}
				remaining := 50 + rng.IntN(300)
				for rec, err := range c.Records(done) {
					if err != nil {
						t.Errorf("seed %d: %v", seed, err)
						break
					}
					work(rec, m, time.Duration(rng.IntN(30))*time.Millisecond)
					if remaining--; remaining == 0 {
						break
					}
				}
				_ = c.Close(t.Context())
			}
		})
	}
	timeout := time.AfterFunc(time.Hour, func() {
		t.Errorf("seed %d: %d records were never delivered", seed, left)
		finish()
	})
	<-done.Done()
	timeout.Stop()
	time.Sleep(time.Minute)
	stop()
	running.Wait()
	require.False(t, t.Failed(), "seed %d", seed)
}
