package crashsweep

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/logtest"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

// A crash says how the brokers fail.
type crash struct {
	name       string
	all        bool // all brokers, and not only the one that makes the call
	losesPower bool
}

var crashes = []crash{
	{name: "kill all", all: true},
	{name: "power of all", all: true, losesPower: true},
	{name: "kill one"},
	{name: "power of one", losesPower: true},
}

// covers reports whether a topic's records must survive the crash.
func (c crash) covers(topic samsa.TopicConfig) bool {
	switch topic.Durability {
	case samsa.Unsynced:
		return !c.losesPower
	case samsa.Replicated:
		return !c.losesPower || !c.all
	default:
		return true
	}
}

// sampleStride is the distance between the calls of a plain run.
const sampleStride = 80

func TestCrashAtEachDiskCallHeals(t *testing.T) {
	seed, _ := sample.SeedRange(t, 1, 1)
	random := rand.New(rand.NewPCG(seed, 0))
	stride := sampleStride
	switch {
	case sample.Race:
		stride *= 10
	case sample.Of(2) == 2:
		stride = 1
	}
	for _, op := range operations {
		t.Run(op.name, func(t *testing.T) {
			calls := countCalls(t, op)
			for _, c := range crashes {
				if !c.all && len(op.brokers) == 1 {
					continue
				}
				for _, id := range op.brokers {
					for call := 1 + random.IntN(stride); call <= calls[id]; call += stride {
						t.Run(fmt.Sprintf("%s/broker %d/call %d", c.name, id, call), func(t *testing.T) { crashAt(t, op, c, id, call) })
					}
				}
			}
		})
	}
}

// inBubble prepares an operation in virtual time. The context ends before any level rises by itself.
func inBubble(t *testing.T, op operation, run func(ctx context.Context, s *site, program func(context.Context) error)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
		defer cancel()
		s := newSite(t, op.voters)
		run(ctx, s, op.prepare(ctx, s))
	})
}

// countCalls performs an operation without a crash, and returns the number of changes to each disk.
func countCalls(t *testing.T, op operation) map[samsa.BrokerID]int {
	calls := make(map[samsa.BrokerID]int)
	inBubble(t, op, func(ctx context.Context, s *site, program func(context.Context) error) {
		for _, id := range op.brokers {
			calls[id] = -s.disks[id].Mutations()
		}
		_, err := s.runUntilCrash(ctx, program, crash{}, 1, 0, nil)
		require.NoError(s.t, err)
		for _, id := range op.brokers {
			calls[id] += s.disks[id].Mutations()
			require.Positive(s.t, calls[id])
		}
	})
	return calls
}

// crashAt performs an operation with a crash at the given call to a broker's disk, and checks the result.
// The brokers race, so a call's number does not always name the same call, and the last ones may not occur.
func crashAt(t *testing.T, op operation, c crash, id samsa.BrokerID, call int) {
	inBubble(t, op, func(ctx context.Context, s *site, program func(context.Context) error) {
		victims := []samsa.BrokerID{id}
		if c.all {
			victims = op.brokers
		}
		interrupted, err := s.runUntilCrash(ctx, program, c, id, call, victims)
		if interrupted != "" {
			s.t.Log("crash at", interrupted)
			s.kill(victims...)
			if c.losesPower {
				s.tearUnsyncedWrites(int64(call), victims...)
			}
			require.NoError(s.t, s.start(ctx, op.brokers...))
			err = program(ctx)
		}
		require.NoError(s.t, err, "cluster: %+v", s.client().Cluster())
		s.requireHealed(ctx, c)
	})
}

// runUntilCrash runs a program under traffic, and unplugs the victims at the given call to the disk of
// broker id. It returns a description of that call, or else the result of the program.
func (s *site) runUntilCrash(ctx context.Context, program func(context.Context) error, c crash, id samsa.BrokerID, call int, victims []samsa.BrokerID) (interrupted string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var calls atomic.Int64
	reached, unplugged := make(chan string, 1), make(chan struct{})
	s.disks[id].Before(func(op logtest.Op, name string) {
		if op&logtest.Mutate != 0 && calls.Add(1) == int64(call) {
			reached <- fmt.Sprintf("operation %#x on %s", uint(op), name)
			<-unplugged
		}
	})
	var running sync.WaitGroup
	finished := make(chan error, 1)
	running.Go(func() {
		err := program(ctx)
		time.Sleep(100 * time.Millisecond) // for the calls that it does not wait for
		finished <- err
	})
	running.Go(func() { s.sendTraffic(ctx, &running) })
	select {
	case interrupted = <-reached:
		if c.losesPower {
			s.beginWrites(ctx, victims, &running)
		}
		s.unplug(victims...)
	case err = <-finished:
	}
	s.disks[id].Before(nil)
	close(unplugged)
	cancel()
	running.Wait()
	return interrupted, err
}

// sendTraffic sends a few records at growing intervals, because an operation may take milliseconds or seconds.
func (s *site) sendTraffic(ctx context.Context, senders *sync.WaitGroup) {
	for pause := 20 * time.Millisecond; ; pause *= 3 {
		select {
		case <-time.After(pause):
			s.sendToEachTopic(ctx, senders)
		case <-ctx.Done():
			return
		}
	}
}

// beginWrites leaves an unsynced record at the end of the victims' logs, for the power failure to tear.
func (s *site) beginWrites(ctx context.Context, victims []samsa.BrokerID, senders *sync.WaitGroup) {
	for _, id := range victims {
		s.disks[id].Hold(logtest.Sync|logtest.SyncDir, "")
	}
	s.sendToEachTopic(ctx, senders)
	time.Sleep(5 * syncDuration)
}

// requireHealed requires the newest level, and all replicas and acknowledged records of the topics that the crash covers.
func (s *site) requireHealed(ctx context.Context, c crash) {
	require.NoError(s.t, await(ctx, s.checkNewestLevel))
	require.NoError(s.t, await(ctx, func() error {
		if info := s.client().Cluster(); len(info.Offline)+len(info.UnderReplicated) > 0 {
			return fmt.Errorf("offline: %v, under-replicated: %v", info.Offline, info.UnderReplicated)
		}
		return nil
	}))
	for _, topic := range s.createdTopics() {
		require.NoError(s.t, s.send(ctx, topic.Name))
		if !c.covers(topic) {
			continue
		}
		values := s.values(ctx, topic.Name)
		for _, value := range s.acked[topic.Name] {
			require.True(s.t, slices.Contains(values, value), "%s lacks the acknowledged record %.8q", topic.Name, value)
		}
	}
}
