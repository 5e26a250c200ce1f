package samsatest

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// RunCleanup applies a topic's retention and compaction now, as if the time after had passed, and
// includes the active segments. With an after of 0, a compacted topic keeps the latest record or
// tombstone of each key. With a week, a topic with the default Retention loses all records that no
// handler still needs. The same holds for tombstones, after a day.
//
// Retention goes record by record, by Record.Time and by the size of keys, values and headers. A
// broker is less exact: it deletes whole segments, and also counts from the records' arrival.
//
// The clock does not move, so records in a handler's wait topic survive, and keep their due times.
func (c *Cluster) RunCleanup(t testing.TB, topic string, after time.Duration) {
	t.Helper()
	k, end := c.begin(t, "RunCleanup(%q, %v)", topic, after)
	defer end()
	if after < 0 {
		k.must(fmt.Errorf("the time is %v; give a positive time, or 0 for now", after))
	}
	k.must(cluster.CheckNotInternal(topic))
	found := k.requireTopic(topic)
	for _, table := range c.hooks.Tables.All() {
		if table.Topic == topic {
			table.AdvanceClock(after)
		}
	}
	var positions group.Positions
	if found.Config.HasDefaultRetention() {
		k.poll(func() (err error) {
			positions, err = routerOf(k.client).Groups().SlowestPositions(k.ctx, func(id partition.ID) (samsa.Offset, bool) {
				return math.MaxInt64, id.Topic == found.ID
			})
			return err
		})
	}
	for n := range samsa.PartitionID(len(found.Partitions)) {
		id := partition.ID{Topic: found.ID, Partition: n}
		needed := samsa.Offset(math.MaxInt64)
		if position, ok := positions.Unhandled[id]; ok {
			needed = position.Offset
		}
		if found.Config.Compact {
			k.poll(func() error { return k.compact(topic, id, after) })
		}
		if !found.Config.Compact || found.Config.CompactAndDelete {
			k.poll(func() error { return k.applyRetention(found.Config, n, time.Now().Add(after), needed) })
		}
	}
}

// compact compacts the in-sync replicas of a partition, so that the result survives a failover.
func (k *call) compact(topic string, id partition.ID, after time.Duration) error {
	info, err := k.client.Topic(topic).Partition(id.Partition).Info(k.ctx)
	if err != nil {
		return err
	}
	if info.HighWatermark < 0 {
		return fmt.Errorf("%s/%d has no leader", topic, id.Partition)
	}
	for _, replica := range info.ISR {
		if b := k.cluster.Broker(replica); b != nil {
			if err := routerOf(b.Client()).CompactLocally(k.ctx, id, info.HighWatermark, after); err != nil {
				return fmt.Errorf("compact %s/%d on broker %d: %w", topic, id.Partition, replica, err)
			}
		}
	}
	return nil
}

// applyRetention lets no record from the offset needed on expire by age.
func (k *call) applyRetention(cfg samsa.TopicConfig, n samsa.PartitionID, now time.Time, needed samsa.Offset) error {
	recs, err := readPartition(k.ctx, k.client, cfg.Name, n)
	if expired := countExpired(cfg, recs, now, needed); expired > 0 {
		_, err = k.client.Topic(cfg.Name).Partition(n).DeleteBefore(k.ctx, recs[expired-1].Offset+1)
	}
	return err
}

// countExpired returns the number of records at the start of a partition that exceed a retention
// limit. Like a broker, it keeps at least RetentionBytes.
func countExpired(cfg samsa.TopicConfig, recs []samsa.Record, now time.Time, needed samsa.Offset) (n int) {
	for cfg.Retention > 0 && n < len(recs) && recs[n].Offset < needed && now.Sub(recs[n].Time) >= cfg.Retention {
		n++
	}
	kept := int64(0)
	for i, r := range slices.Backward(recs) {
		kept += int64(len(r.Key) + len(r.Value))
		for _, h := range r.Headers {
			kept += int64(len(h.Key) + len(h.Value))
		}
		if cfg.RetentionBytes > 0 && kept >= cfg.RetentionBytes {
			return max(n, i)
		}
	}
	return n
}
