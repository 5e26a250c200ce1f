package handle_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
)

const stressKeyCount = 500

// A handlerHistory records the work of all members' handlers. Records are numbered from 0, and
// record n has the key n%stressKeyCount.
type handlerHistory struct {
	mu                     sync.Mutex           // guards the fields below
	successCounts          []int                // successful attempts per record
	activeMemberByKey      map[int]*groupMember // the member that is currently handling each key
	outOfOrderAt           map[int]time.Time    // when a later record with the same key started before this one was handled
	concurrentSameKeyCalls int
	duplicates             int
}

func (l *handlerHistory) recordStart(n int, m *groupMember) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if other := l.activeMemberByKey[n%stressKeyCount]; other != nil && !other.crashed.Load() {
		l.concurrentSameKeyCalls++
	}
	l.activeMemberByKey[n%stressKeyCount] = m
	for before := n % stressKeyCount; before < n; before += stressKeyCount {
		if _, known := l.outOfOrderAt[before]; !known && l.successCounts[before] == 0 {
			l.outOfOrderAt[before] = time.Now()
		}
	}
}

func (l *handlerHistory) recordEnd(n int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.activeMemberByKey[n%stressKeyCount] = nil
	if ok {
		if l.successCounts[n]++; l.successCounts[n] > 1 {
			l.duplicates++
		}
	}
}

// A groupMember simulates one process that runs handlers.
type groupMember struct {
	client  *samsa.Client
	stop    context.CancelFunc
	done    chan error
	crashed atomic.Bool // the process has crashed, so its handlers have no effect
}

var errMailboxFull = errors.New("mailbox is full")

// A stressTest runs a group while its brokers and members fail and restart.
type stressTest struct {
	t       *testing.T
	cluster *samsatest.Cluster
	history handlerHistory
}

// startMember starts a member that uses the given client.
func (s *stressTest) startMember(ctx context.Context, client *samsa.Client) *groupMember {
	m := &groupMember{client: client, done: make(chan error, 1)}
	ctx, m.stop = context.WithCancel(ctx)
	cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Attempts: 5, Backoff: func(n int) time.Duration { return 100 * time.Millisecond << n }}
	go func() {
		m.done <- handle.Run(ctx, client, cfg, func(_ context.Context, rec samsa.Record) error { return s.handleRecord(m, rec) })
	}()
	return m
}

func (s *stressTest) handleRecord(m *groupMember, rec samsa.Record) error {
	n, err := strconv.Atoi(string(rec.Value))
	if err != nil {
		return handle.Permanent(err)
	}
	gone := handle.Later(time.Hour, nil)
	if m.crashed.Load() {
		return gone
	}
	s.history.recordStart(n, m)
	time.Sleep(rand.N(time.Second))
	if m.crashed.Load() {
		return gone
	}
	if rand.N(100) == 0 { // this moves records to the wait topic
		s.history.recordEnd(n, false)
		return handle.Later(rand.N(time.Minute), nil)
	}
	ok := n%499 != 7 && rand.N(100) >= 5
	s.history.recordEnd(n, ok)
	if !ok {
		return errMailboxFull
	}
	return nil
}

// crashMemberAndBroker kills a member and its broker as if they were one process, and restarts
// both. It disconnects the broker first, so that the member's shutdown has no effect on the
// cluster.
func (s *stressTest) crashMemberAndBroker(ctx context.Context, m *groupMember, id samsa.BrokerID) *groupMember {
	m.crashed.Store(true)
	s.cluster.Isolate(id)
	m.stop()
	<-m.done
	require.NoError(s.t, s.cluster.Kill(id))
	s.cluster.Heal()
	require.NoError(s.t, s.cluster.Restart(ctx, id))
	return s.startMember(ctx, s.cluster.Broker(id).Client())
}

// restartCleanly stops a member gracefully and starts a replacement.
func (s *stressTest) restartCleanly(ctx context.Context, m *groupMember) *groupMember {
	m.stop()
	require.NoError(s.t, <-m.done)
	return s.startMember(ctx, m.client)
}

// Handlers fail, brokers crash, and members leave or crash with their brokers. Every record must be
// handled or dead-lettered, in order per key. Only a member's crash may cause duplicates.
func TestHandlersSurviveRandomFailures(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, crashes := range map[string]bool{"members leave and brokers crash or stall": false, "members crash with their brokers": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runStressTest(t, sample.Of(100_000), crashes) })
		})
	}
}

func runStressTest(t *testing.T, records int, crashes bool) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	s := &stressTest{t: t, cluster: samsatest.Start(t, 3)}
	s.history = handlerHistory{successCounts: make([]int, records), activeMemberByKey: make(map[int]*groupMember), outOfOrderAt: make(map[int]time.Time)}
	client := s.cluster.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 12}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for n := range records {
		producer.SendAsync(ctx, samsa.Record{Topic: "orders", Key: strconv.AppendInt(nil, int64(n%stressKeyCount), 10), Value: strconv.AppendInt(nil, int64(n), 10)}, nil)
	}
	require.NoError(t, producer.Close())

	members := make([]*groupMember, 3)
	for i := range members {
		memberClient := client
		if crashes {
			memberClient = s.cluster.Broker(samsa.BrokerID(i + 1)).Client()
		}
		members[i] = s.startMember(ctx, memberClient)
	}
	require.NoError(t, s.cluster.WaitAssigned(ctx, "mail", len(members)))
	begun, changes := time.Now(), 0
	for ; ; changes++ {
		time.Sleep(rand.N(20 * time.Second))
		info, err := client.Group("mail").Info(ctx)
		require.NoError(t, err)
		if totalLag(info) == 0 && len(info.Partitions) == 13 {
			break
		}
		i := rand.N(len(members))
		id := samsa.BrokerID(i + 1)
		switch {
		case slices.ContainsFunc(info.Partitions, isIsolatingCrashSuspects):
			// Isolation takes minutes, and each further crash would start it over.
		case crashes:
			members[i] = s.crashMemberAndBroker(ctx, members[i], id)
		case changes%3 == 0:
			members[i] = s.restartCleanly(ctx, members[i])
		case changes%3 == 1:
			s.cluster.Pause(id)
			time.Sleep(5 * time.Second)
			s.cluster.Resume(id)
		default:
			require.NoError(t, s.cluster.Kill(id))
			time.Sleep(rand.N(time.Second))
			require.NoError(t, s.cluster.Restart(ctx, id))
		}
		require.NoError(t, s.cluster.WaitISR(ctx, "orders", 3))
	}
	took := time.Since(begun)
	for _, m := range members {
		m.stop()
		require.NoError(t, <-m.done)
	}
	s.verifyDeliveryGuarantees(ctx, client, crashes)
	t.Logf("%d records in %v of virtual time, with %d changes: %d handled again", records, took.Round(time.Second), changes, s.history.duplicates)
}

func isIsolatingCrashSuspects(p samsa.GroupPartition) bool {
	return p.Lag > 0 && window.New(samsa.Position{Offset: p.Committed, Metadata: p.Metadata}, 1).IsolatingCrashSuspects()
}

func totalLag(info samsa.GroupInfo) (lag samsa.Offset) {
	for _, p := range info.Partitions {
		lag += p.Lag
		if p.Committed < 0 && p.End != 0 {
			lag++
		}
	}
	return lag
}

func (s *stressTest) verifyDeliveryGuarantees(ctx context.Context, client *samsa.Client, crashes bool) {
	dead := make(map[int]time.Time) // when each record's first dead letter was written
	for l, err := range handle.Letters(ctx, client, "mail") {
		require.NoError(s.t, err)
		n, err := strconv.Atoi(string(l.Record.Value))
		require.NoError(s.t, err)
		require.Equal(s.t, handle.ReasonAttempts, l.Reason)
		dead[n] = l.Time
	}
	info, err := client.Topic("mail.dead").Partition(0).Info(ctx)
	require.NoError(s.t, err)
	for rec, err := range client.Topic("mail.dead").Partition(0).Records(ctx, 0) {
		require.NoError(s.t, err)
		n, err := strconv.Atoi(string(rec.Value))
		require.NoError(s.t, err)
		if rec.Time.Before(dead[n]) { // the writer crashed before committing, and the next owner wrote a duplicate
			dead[n] = rec.Time
		}
		if rec.Offset == info.HighWatermark-1 {
			break
		}
	}
	for n, times := range s.history.successCounts {
		if _, deadLettered := dead[n]; times == 0 && !deadLettered {
			s.t.Errorf("record %d is lost", n)
		}
	}
	for n, at := range s.history.outOfOrderAt {
		if deadLettered, ok := dead[n]; !ok || deadLettered.After(at) {
			s.t.Errorf("a later record of its key was handled before record %d", n)
		}
	}
	require.Zero(s.t, s.history.concurrentSameKeyCalls, "two records of a key at the same time")
	if !crashes {
		require.Zero(s.t, s.history.duplicates)
	}
	require.Less(s.t, len(dead), len(s.history.successCounts)/100)
}
