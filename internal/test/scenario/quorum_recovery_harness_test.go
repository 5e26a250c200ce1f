package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// A recoverableCluster is a cluster whose brokers each have a disk, with a directory "data-ID".
type recoverableCluster struct {
	t       *testing.T
	ctx     context.Context
	network *transport.Network
	voters  []samsa.Voter
	disks   mountedDisks
	brokers map[samsa.BrokerID]*samsa.Broker
	logs    lockedBuffer
}

// withRecoverableCluster starts the given number of voters in a synctest bubble.
func withRecoverableCluster(t *testing.T, voters samsa.BrokerID, run func(t *testing.T, c *recoverableCluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		c := &recoverableCluster{t: t, ctx: ctx, network: transport.NewNetwork(), disks: mountedDisks{}, brokers: map[samsa.BrokerID]*samsa.Broker{}}
		defer func() {
			c.crash(slices.Collect(maps.Keys(c.brokers))...)
			if t.Failed() {
				t.Log(c.logs.String())
			}
		}()
		var ids []samsa.BrokerID
		for id := samsa.BrokerID(1); id <= voters; id++ {
			ids, c.voters = append(ids, id), append(c.voters, samsa.Voter{ID: id, Addr: fmt.Sprint(id)})
		}
		c.start(ids...)
		run(t, c)
	})
}

func dataDirOf(id samsa.BrokerID) string { return fmt.Sprint("data-", id) }

func (c *recoverableCluster) disk(id samsa.BrokerID) *logtest.Disk {
	if c.disks[dataDirOf(id)] == nil {
		c.disks[dataDirOf(id)] = logtest.NewDisk(log.NewMemFS())
		c.disks[dataDirOf(id)].Delay(200 * time.Microsecond) // otherwise virtual time would not advance under load
	}
	return c.disks[dataDirOf(id)]
}

func (c *recoverableCluster) tryOpen(id samsa.BrokerID) error {
	b, err := samsa.Open(c.ctx, samsa.Config{
		ID: id, Addr: fmt.Sprint(id), Voters: c.voters, Transport: c.network, FS: c.disk(id), Dir: dataDirOf(id),
		Logger: slog.New(slog.NewTextHandler(&c.logs, nil)).With("at", id),
	})
	if err == nil {
		c.brokers[id] = b
	}
	return err
}

func (c *recoverableCluster) open(ids ...samsa.BrokerID) {
	c.t.Helper()
	for _, id := range ids {
		require.NoError(c.t, c.tryOpen(id))
	}
}

// start opens brokers, waits until they are ready, and returns the client of the first.
func (c *recoverableCluster) start(ids ...samsa.BrokerID) *samsa.Client {
	c.t.Helper()
	c.open(ids...)
	for _, id := range ids {
		require.NoError(c.t, c.brokers[id].Ready(c.ctx))
	}
	return c.brokers[ids[0]].Client()
}

// crash ends the given brokers' processes at the same instant.
func (c *recoverableCluster) crash(ids ...samsa.BrokerID) {
	for _, id := range ids {
		c.disk(id).Fail(logtest.ErrCrashed)
	}
	for _, id := range ids {
		if b := c.brokers[id]; b != nil {
			_ = b.Close() // fails because the disk does
		}
		delete(c.brokers, id)
		c.disk(id).Revive()
	}
}

// destroy crashes brokers and replaces their disks with empty ones.
func (c *recoverableCluster) destroy(ids ...samsa.BrokerID) {
	c.crash(ids...)
	for _, id := range ids {
		delete(c.disks, dataDirOf(id))
	}
}

func (c *recoverableCluster) recoveryConfig(ids ...samsa.BrokerID) samsa.RecoveryConfig {
	cfg := samsa.RecoveryConfig{FS: c.disks}
	for _, id := range ids {
		cfg.Dirs = append(cfg.Dirs, dataDirOf(id))
	}
	return cfg
}

func (c *recoverableCluster) recoverQuorum(ids ...samsa.BrokerID) samsa.RecoveryPlan {
	c.t.Helper()
	plan, err := samsa.RecoverQuorum(c.ctx, c.recoveryConfig(ids...))
	require.NoError(c.t, err)
	return plan
}

func (c *recoverableCluster) dial(ids ...samsa.BrokerID) *samsa.Client {
	cfg := samsa.DialConfig{Transport: c.network}
	for _, id := range ids {
		cfg.Addrs = append(cfg.Addrs, fmt.Sprint(id))
	}
	client, err := samsa.Dial(c.ctx, cfg)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

func (c *recoverableCluster) waitFor(what string, cond func() bool) {
	c.t.Helper()
	for !cond() {
		require.NoError(c.t, c.ctx.Err(), what)
		time.Sleep(20 * time.Millisecond)
	}
}

// waitUntilWhole waits until broker id sees the given voters, and all replicas in sync.
func (c *recoverableCluster) waitUntilWhole(id samsa.BrokerID, voters ...samsa.BrokerID) {
	c.t.Helper()
	c.waitFor("votes and replicas are restored", func() bool {
		info := c.brokers[id].Client().Cluster()
		return slices.Equal(info.Voters, voters) && len(info.UnderReplicated) == 0 && len(c.brokers[id].Quorum().Learners) == 0
	})
}

// stopReason waits until a broker has stopped by itself, closes it, and returns the reason.
func (c *recoverableCluster) stopReason(id samsa.BrokerID) error {
	c.t.Helper()
	b := c.brokers[id]
	select {
	case <-b.Done():
	case <-c.ctx.Done():
		require.FailNow(c.t, "the broker keeps running", "broker %d", id)
	}
	c.crash(id)
	return b.Err()
}

// createOn creates a topic with one partition on exactly the given brokers.
func (c *recoverableCluster) createOn(client *samsa.Client, topic string, replicas ...samsa.BrokerID) {
	require.NoError(c.t, client.CreateTopic(c.ctx, samsa.TopicConfig{Name: topic, Replicas: len(replicas)}))
	require.NoError(c.t, client.Reassign(c.ctx, topic, 0, replicas))
	c.waitFor("the reassignment completes", func() bool {
		p := mustInfo(c.ctx, c.t, client, topic).Partitions[0]
		return slices.Equal(p.Replicas, replicas) && len(p.ISR) == len(replicas)
	})
}

func (c *recoverableCluster) send(client *samsa.Client, topic string, values ...string) {
	c.t.Helper()
	for _, v := range values {
		sendToPartition(c.ctx, c.t, client, topic, 0, v)
	}
}

func (c *recoverableCluster) values(client *samsa.Client, topic string, p samsa.PartitionID) (values []string) {
	c.t.Helper()
	for rec, err := range client.Topic(topic).Partition(p).Range(c.ctx, 0, -1) {
		require.NoError(c.t, err)
		values = append(values, string(rec.Value))
	}
	return values
}

func planEntry(t *testing.T, plan samsa.RecoveryPlan, topic string) samsa.RecoveryPartition {
	i := slices.IndexFunc(plan.Partitions, func(p samsa.RecoveryPartition) bool { return p.Topic == topic })
	require.GreaterOrEqual(t, i, 0, topic)
	return plan.Partitions[i]
}

// mountedDisks is a file system that has a separate disk under each top-level directory.
type mountedDisks map[string]*logtest.Disk

func (m mountedDisks) at(name string) *logtest.Disk {
	top, _, _ := strings.Cut(filepath.ToSlash(name), "/")
	if disk := m[top]; disk != nil {
		return disk
	}
	return logtest.NewDisk(log.NewMemFS())
}

func (m mountedDisks) Open(name string) (log.File, error)    { return m.at(name).Open(name) }
func (m mountedDisks) Create(name string) (log.File, error)  { return m.at(name).Create(name) }
func (m mountedDisks) Rename(from, to string) error          { return m.at(from).Rename(from, to) }
func (m mountedDisks) Remove(name string) error              { return m.at(name).Remove(name) }
func (m mountedDisks) MkdirAll(dir string) error             { return m.at(dir).MkdirAll(dir) }
func (m mountedDisks) ReadDir(dir string) ([]string, error)  { return m.at(dir).ReadDir(dir) }
func (m mountedDisks) SyncDir(dir string) error              { return m.at(dir).SyncDir(dir) }
func (m mountedDisks) Lock(dir string) (func() error, error) { return m.at(dir).Lock(dir) }

func (m mountedDisks) clone(t *testing.T) mountedDisks {
	clones := mountedDisks{}
	for dir, disk := range m {
		clone, err := disk.Clone(dir, log.NewMemFS())
		require.NoError(t, err)
		clones[dir] = clone
	}
	return clones
}
