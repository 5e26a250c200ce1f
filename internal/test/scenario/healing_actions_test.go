package scenario

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

// Each action fails unless the brokers have really performed it.
var healingActions = []struct {
	name string
	run  func(*healingModel)
}{
	{"replacement", (*healingModel).replaceBroker},
	{"bits", (*healingModel).flipBits},
	{"patch", (*healingModel).patchFromBackup},
	{"space", (*healingModel).reclaimSpace},
	{"clock", (*healingModel).stepClocks},
}

var (
	permanentHealingTopic = samsa.TopicConfig{Name: "kept", Retention: -1, SegmentBytes: 16 << 10}
	compactedHealingTopic = samsa.TopicConfig{
		Name: "state", Compact: true, SegmentBytes: 16 << 10, MaxCompactionLag: 2 * time.Minute, TombstoneRetention: 2 * time.Minute,
	}
)

// replaceBroker loses a machine until its replicas have been replaced, and waits for them to move back. The
// leader crashes while each copy is in progress.
func (m *healingModel) replaceBroker() {
	m.start(4, time.Minute, permanentHealingTopic, compactedHealingTopic)
	m.disturb()
	for range 3 {
		m.sendRound(m.client())
	}
	home := m.info("kept").Replicas
	lost := pickOne(m.rng, home...)
	spare := m.cluster.Brokers()[slices.IndexFunc(m.cluster.Brokers(), func(id samsa.BrokerID) bool { return !slices.Contains(home, id) })]
	moveTo := func(target, source samsa.BrokerID) {
		m.sendRound(m.client())
		for _, id := range m.running() {
			m.cluster.Bandwidth(id, target, 20_000)
		}
		m.await("a replacement", 5*time.Second, 3*time.Hour, func() bool { return slices.Contains(m.info("kept").Replicas, target) })
		if leader := m.info("kept").Leader; leader != 0 {
			m.crashDuring(leader, 10, func() {})
		}
		m.cluster.Heal()
		m.disturb()
		m.await("the end of the replacement", time.Minute, 3*time.Hour, func() bool { return !slices.Contains(m.info("kept").Replicas, source) })
		m.verify("kept")
	}
	m.crash(lost)
	moveTo(spare, lost)
	if m.rng.Intn(2) == 0 {
		m.note("erase the disk of broker %d", lost)
		m.erase(lost, "samsa")
	}
	m.restart(lost)
	m.awaitReady()
	moveTo(lost, spare)
}

func (m *healingModel) erase(id samsa.BrokerID, dir string) {
	names, _ := m.cluster.Disk(id).ReadDir(dir)
	for _, name := range names {
		m.erase(id, filepath.Join(dir, name))
		require.NoError(m, m.cluster.Disk(id).Remove(filepath.Join(dir, name)))
	}
}

// batchesIn returns the batches of a segment file.
func (m *healingModel) batchesIn(id samsa.BrokerID, path string) (batches []log.Batch) {
	f, err := m.cluster.Disk(id).Open(path)
	require.NoError(m, err)
	defer f.Close()
	size, err := f.Size()
	require.NoError(m, err)
	data := make([]byte, size)
	_, _ = f.ReadAt(data, 0)
	for b, rest, err := log.SplitBatch(data); err == nil; b, rest, err = log.SplitBatch(rest) {
		batches = append(batches, b)
	}
	return batches
}

// flipRandomBit damages a part of a batch that its checksum covers. The result flips the bit back.
func (m *healingModel) flipRandomBit(dirPrefix string) (undo func()) {
	path := pickOne(m.rng, m.segments(1, dirPrefix)...)
	batches := m.batchesIn(1, path)
	i, bit := m.rng.Intn(len(batches)), uint(m.rng.Intn(8))
	at := len(slices.Concat(batches[:i]...)) + batchheader.CRCPos + m.rng.Intn(len(batches[i])-batchheader.CRCPos)
	flip := func() {
		m.note("flip bit %d of byte %d in %s, at offset %d", bit, at, path, batches[i].First())
		require.NoError(m, m.cluster.Disk(1).FlipBit(path, int64(at), bit))
	}
	flip()
	return flip
}

// flipBits damages the commits and the metadata of a single broker. A running broker rewrites them from
// memory, and a starting one corrects the bit.
func (m *healingModel) flipBits() {
	m.start(1, time.Minute, permanentHealingTopic)
	commits := make(map[string]samsa.Offset)
	for round := range 4 {
		m.sendRound(m.client())
		for range 1 + m.rng.Intn(10) {
			group, offset := fmt.Sprint("group-", m.rng.Intn(4)), samsa.Offset(m.rng.Intn(1000))
			position := samsa.Position{Topic: "kept", Offset: offset, Epoch: -1}
			require.NoError(m, m.client().Group(group).Commit(m.ctx(), position))
			commits[group] = offset
		}
		time.Sleep(2 * time.Minute) // until the next checkpoint, a flip would pass for a torn write
		if round%2 == 0 {
			m.crash(1)
			m.flipRandomBit(topics.Offsets)
			if m.rng.Intn(2) == 0 {
				m.flipRandomBit(filepath.Join("__cluster", "quorum-log"))
			}
			m.restart(1)
			m.crashDuring(1, 20, func() { m.sleepUpTo(time.Second) })
		} else {
			m.flipRandomBit(topics.Offsets)
			if round > 1 {
				m.cluster.Disk(1).Crash(1 + m.rng.Intn(40))
			}
			_ = m.cluster.Broker(1).Close() // scrubs the commits
			m.crash(1)
			m.restart(1)
		}
		for group, offset := range commits {
			info, err := m.client().Group(group).Info(m.ctx())
			m.check(err == nil && len(info.Partitions) == 1 && info.Partitions[0].Committed == offset, "durability", "%s has committed %d, but has %v: %v", group, offset, info.Partitions, err)
		}
	}
	m.check(m.logged("flipped bit corrected") > 0 && m.logged("rewritten from memory") > 0, "progress", "a repair has not run")
}

// patchFromBackup damages the records of a single broker. If the archive lags, the repair may refuse, and the
// damage then turns out to be transient.
func (m *healingModel) patchFromBackup() {
	m.start(1, time.Minute, permanentHealingTopic, compactedHealingTopic)
	store := storetest.Memory()
	runBackup := func() {
		ctx, cancel := context.WithTimeout(m.Context(), time.Minute)
		defer cancel()
		m.note("the backup has ended: %v", backup.Run(ctx, m.client(), store, backup.Config{Interval: 20 * time.Second}))
	}
	work := func() {
		for range 1 + m.rng.Intn(3) {
			m.sendRound(m.client())
			m.sendTransaction()
		}
		m.sleepUpTo(5 * time.Minute)
	}
	for round := 0; round < 4 || round < 20 && m.logged("replaced from a backup") == 0; round++ {
		work()
		runBackup()
		lags := round > 0 && m.rng.Intn(2) == 0
		if lags {
			work()
		}
		require.NoError(m, m.cluster.Broker(1).Close())
		m.crash(1)
		topic := pickOne(m.rng, m.topics...)
		undo, archived := m.flipRandomBit(topic), 0
		for range backup.Records(m.ctx(), store, 0, topic, 0, 0) {
			archived++ // without a record, the archive cannot prove its history
		}
		m.restart(1)
		time.Sleep(time.Minute) // the scrub finds the damage
		patches := m.logged("replaced from a backup")
		if m.rng.Intn(2) == 0 {
			m.crashDuring(1, 30, runBackup)
		}
		runBackup()
		if len(m.info(topic).Damage) > 0 && m.logged("replaced from a backup") == patches {
			m.check(round > 0 || archived == 0, "progress", "the first damage was not repaired")
			m.crash(1)
			undo()
			m.restart(1)
			time.Sleep(time.Minute)
		}
		m.verify(topic)
	}
	m.check(m.logged("replaced from a backup") > 0, "progress", "no damage was repaired")
}

// reclaimSpace leaves all disks so little space that the brokers rewrite segments to free more.
func (m *healingModel) reclaimSpace() {
	compacted := compactedHealingTopic
	compacted.SegmentBytes, compacted.MaxCompactionLag = 0, 0
	m.start(3, 2*time.Second, samsa.TopicConfig{Name: "events", RetentionBytes: 24 << 10}, compacted)
	var rewrites atomic.Int64
	for _, id := range m.cluster.Brokers() {
		m.cluster.Disk(id).Before(func(op logtest.Op, name string) {
			if op == logtest.Rename && strings.Contains(name, "events-0") && filepath.Ext(name) == ".swap" {
				rewrites.Add(1)
			}
		})
	}
	for range 2 {
		for range 12 {
			m.sendRound(m.client())
		}
		for _, id := range m.cluster.Brokers() {
			free := pickOne[int64](m.rng, 0, 128<<20, 128<<20)
			m.note("broker %d has %d bytes free", id, free)
			m.cluster.Disk(id).Limit(m.cluster.Disk(id).Used() + free)
		}
		m.disturb()
		m.sleepUpTo(10 * time.Second)
		m.disturb()
		for _, id := range m.cluster.Brokers() {
			m.cluster.Disk(id).Limit(m.cluster.Disk(id).Used() + 128<<20) // enough for records, but still low
		}
		time.Sleep(20 * time.Second)
		m.verify("events")
	}
	m.check(rewrites.Load() > 0, "progress", "no segment was rewritten")
}

// stepClocks makes one clock wrong, or for less than a day most of them, while replicas lag and restart.
func (m *healingModel) stepClocks() {
	const retention, day = 6 * time.Hour, 24 * time.Hour
	m.start(3, time.Minute, samsa.TopicConfig{Name: "events", Retention: retention})
	setClocks := func(offset time.Duration, ids []samsa.BrokerID) {
		for _, id := range ids {
			m.note("set the clock of broker %d to %v", id, offset)
			require.NoError(m, m.cluster.SetClockOffset(id, offset))
			m.sleepUpTo(time.Minute)
		}
	}
	time.Sleep(2 * time.Hour) // a step soon after the start passes for the first synchronization
	for round := range 3 {
		m.sendRound(m.client())
		m.sleepUpTo(time.Hour)
		ids := m.cluster.Brokers()
		m.rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		wrong, absent := ids[:1], pickOne(m.rng, ids...)
		if round == 2 {
			wrong = ids[:2+m.rng.Intn(2)]
		}
		m.note("isolate broker %d", absent)
		m.cluster.Isolate(absent)
		m.sendRound(m.cluster.Broker(absent%3 + 1).Client())
		setClocks(pickOne(m.rng, 3650*day, -3650*day), wrong)
		m.sleepUpTo(5 * time.Minute)
		m.cluster.Heal()
		m.verifyEveryReplica()
		m.disturb()
		m.sleepUpTo(3 * time.Hour)
		m.verify("events")
		setClocks(0, wrong)
		time.Sleep(time.Hour + time.Minute) // all brokers compare their clocks again
	}
	m.verifyEveryReplica()
	time.Sleep(retention)
	m.await("a record to expire", time.Hour, 2*day, func() bool { return m.info("events").Start > 0 })
	m.check(m.logged("clock differs from the other brokers") > 0, "progress", "no clock was outvoted")
}
