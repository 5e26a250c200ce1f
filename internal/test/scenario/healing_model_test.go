package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

// TestSelfHealingModel combines each automatic action that deletes or replaces records with random faults. Every
// acknowledged record must stay readable on every replica, unless retention or compaction may remove it.
func TestSelfHealingModel(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, action := range healingActions {
		t.Run(action.name, func(t *testing.T) {
			sample.Seeds(t, 0, 1, func(t *testing.T, seed uint64) {
				synctest.Test(t, func(t *testing.T) {
					m := &healingModel{T: t, rng: rand.New(rand.NewSource(int64(seed))), began: time.Now(), ledgers: make(map[string]*healingLedger)}
					defer func() {
						if t.Failed() {
							t.Log(m.story.text())
						}
					}()
					action.run(m)
					m.verifyEveryReplica()
				})
			})
		})
	}
}

// healingTimeout bounds each call. It allows for several failovers with slow heartbeats.
const healingTimeout = 30 * time.Minute

// A healingModel is a cluster of whole brokers, and the records that it has been sent.
type healingModel struct {
	*testing.T
	rng     *rand.Rand
	began   time.Time
	story   healingStory
	cluster *samsatest.Cluster
	session time.Duration // the brokers' SessionTimeout, which also scales the faults
	topics  []string
	ledgers map[string]*healingLedger
}

// A healingStory collects the faults and the brokers' log.
type healingStory struct {
	mu    sync.Mutex
	lines strings.Builder
}

func (s *healingStory) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lines.Write(p)
}

func (s *healingStory) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lines.String()
}

func (m *healingModel) logged(text string) int { return strings.Count(m.story.text(), text) }

func (m *healingModel) note(format string, args ...any) {
	fmt.Fprintf(&m.story, "=== %v: %s\n", time.Since(m.began), fmt.Sprintf(format, args...))
}

// check reports a violation in the form that package overlay recognizes.
func (m *healingModel) check(ok bool, rule, format string, args ...any) {
	m.Helper()
	if !ok {
		m.Fatalf("violates %s: %s", rule, fmt.Sprintf(format, args...))
	}
}

func (m *healingModel) ctx() context.Context {
	ctx, cancel := context.WithTimeout(m.Context(), healingTimeout)
	m.Cleanup(cancel)
	return testhook.WithConfigEdit(ctx, func(cfg *samsa.Config) { cfg.Voters = cfg.Voters[:min(3, len(cfg.Voters))] })
}

// start opens a cluster. A long session timeout makes virtual hours cheap, and a short one the faults.
func (m *healingModel) start(brokers int, session time.Duration, topics ...samsa.TopicConfig) {
	m.session = session
	var err error
	m.cluster, err = samsatest.New(m.ctx(), samsatest.Config{
		Brokers: brokers, Topics: topics, Logger: slog.New(slog.NewTextHandler(&m.story, nil)),
		Broker: samsa.Config{HeartbeatInterval: session / 4, SessionTimeout: session, ElectionTimeout: session / 2},
	})
	require.NoError(m, err)
	m.Cleanup(func() { _ = m.cluster.Close() })
	require.NoError(m, m.cluster.Client().Close()) // it would poll for hours
	for _, topic := range topics {
		m.topics, m.ledgers[topic.Name] = append(m.topics, topic.Name), &healingLedger{config: topic}
	}
}

func (m *healingModel) running() []samsa.BrokerID {
	return slices.DeleteFunc(m.cluster.Brokers(), func(id samsa.BrokerID) bool { return m.cluster.Broker(id) == nil })
}

func (m *healingModel) client() *samsa.Client { return m.cluster.Broker(m.running()[0]).Client() }

func pickOne[T any](rng *rand.Rand, all ...T) T { return all[rng.Intn(len(all))] }

func (m *healingModel) sleepUpTo(d time.Duration) { time.Sleep(time.Duration(m.rng.Int63n(int64(d)))) }

func (m *healingModel) info(topic string) samsa.PartitionInfo {
	info, err := m.client().Topic(topic).Partition(0).Info(m.ctx())
	m.check(err == nil, "availability", "%s: %v", topic, err)
	return info
}

// await polls for a condition that must come about without an operator.
func (m *healingModel) await(what string, interval, limit time.Duration, done func() bool) {
	m.Helper()
	for deadline := time.Now().Add(limit); !done(); time.Sleep(interval) {
		m.check(time.Now().Before(deadline), "progress", "waited %v for %s", limit, what)
	}
}

// crash kills a broker, and may lose any part of its unsynced data.
func (m *healingModel) crash(id samsa.BrokerID) {
	power := m.rng.Intn(2) == 0
	m.note("crash broker %d, power failure: %t", id, power)
	require.NoError(m, m.cluster.Kill(id))
	disk := m.cluster.Disk(id)
	if power {
		require.NoError(m, disk.PowerFail(rand.New(rand.NewSource(m.rng.Int63()))))
	}
	disk.Revive()
}

func (m *healingModel) restart(id samsa.BrokerID) {
	m.note("start broker %d", id)
	err := m.cluster.Restart(m.ctx(), id)
	m.check(err == nil, "durability", "broker %d does not start: %v", id, err)
}

func (m *healingModel) awaitReady() {
	for _, id := range m.running() {
		err := m.cluster.Broker(id).Ready(m.ctx())
		m.check(err == nil, "availability", "broker %d: %v", id, err)
	}
}

// crashDuring makes a broker crash at a random write while during runs, or else afterwards. It restarts it.
func (m *healingModel) crashDuring(id samsa.BrokerID, writes int, during func()) {
	m.cluster.Disk(id).Crash(1 + m.rng.Intn(writes))
	during()
	m.crash(id)
	m.restart(id)
	m.awaitReady()
}

// disturb injects a random fault into a cluster of several brokers, sends records, and ends the fault.
func (m *healingModel) disturb() {
	id := pickOne(m.rng, m.running()...)
	switch m.rng.Intn(4) {
	case 0:
		topic := pickOne(m.rng, m.topics...)
		m.note("move the leadership of %s to broker %d: %v", topic, id, m.client().TransferLeader(m.ctx(), topic, 0, id))
		m.sendRound(m.client())
	case 1:
		m.crashDuring(id, 30, func() { m.sendRound(m.client()); m.sleepUpTo(m.session) })
	case 2:
		m.crash(id)
		m.sendRound(m.client())
		m.restart(id)
		m.awaitReady()
	default:
		m.note("isolate broker %d", id)
		m.cluster.Isolate(id)
		m.sendRound(m.cluster.Broker(pickOne(m.rng, m.running()...)).Client())
		m.sleepUpTo(2 * m.session)
		m.cluster.Heal()
	}
}

// verifyEveryReplica makes each replica the leader in turn, and compares it with the ledger.
func (m *healingModel) verifyEveryReplica() {
	for _, topic := range m.topics {
		for _, id := range m.info(topic).Replicas {
			m.await(fmt.Sprint("broker ", id, " to lead ", topic), 10*time.Second, time.Hour, func() bool {
				return m.client().TransferLeader(m.ctx(), topic, 0, id) == nil
			})
			time.Sleep(30 * time.Second) // a round of cleanup
			m.verify(topic)
		}
	}
}

// segments returns the paths of the non-empty segments in those directories of a broker that begin with prefix.
func (m *healingModel) segments(id samsa.BrokerID, prefix string) (paths []string) {
	disk := m.cluster.Disk(id)
	var walk func(path string)
	walk = func(path string) {
		if filepath.Ext(path) == ".log" && strings.HasPrefix(path, filepath.Join("samsa", prefix)) && len(m.batchesIn(id, path)) > 0 {
			paths = append(paths, path)
		}
		names, _ := disk.ReadDir(path)
		for _, name := range names {
			walk(filepath.Join(path, name))
		}
	}
	walk("samsa")
	return paths
}
