package keystate

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// historyTimeout bounds the one request for which a ReplayWatch delays a record.
const historyTimeout = time.Second

// A ReplayWatch warns once if a group replays a topic that has gained partitions. The old and the new records
// of a key that has moved are in different partitions, so they reach the state in any order.
//
// It examines the records, because added partitions alone do no harm if the topic was empty then, or if the
// group starts after the older records. It is safe for concurrent use.
type ReplayWatch struct {
	router  *cluster.Router
	logger  *slog.Logger
	group   string
	topic   string
	started time.Time
	done    atomic.Bool
}

// NewReplayWatch returns a watch for a group that is about to start. A nil logger means the client's.
func NewReplayWatch(client *samsa.Client, logger *slog.Logger, group, topic string) *ReplayWatch {
	router := unexported.Router(client)
	return &ReplayWatch{router: router, logger: cmp.Or(logger, router.Logger), group: group, topic: topic, started: time.Now()}
}

// Observe examines a record of the topic that is about to be handled.
func (w *ReplayWatch) Observe(ctx context.Context, rec *samsa.Record) {
	if rec.Time.After(w.started) || w.done.Load() {
		return
	}
	t, _ := w.router.View.Topic(w.topic)
	current, keyed := t.Config.KeyHash.Partition(rec.Key, len(t.Partitions))
	if !keyed || current == rec.Partition || w.done.Swap(true) {
		return
	}
	if w.neverGrew(ctx, t) { // the sender has another partitioner
		return
	}
	w.logger.Warn("replayed topic seems to have gained partitions; the records of a key may be applied out of order",
		"group", w.group, "topic", w.topic, "partition", rec.Partition, "offset", rec.Offset, "key_partition", current,
		"remedy", "if the order matters, merge the records by time into a new topic, and start over with that")
}

// neverGrew reports whether all partitions of t are known to have been created together. That is unknown on
// Apache Kafka, and for a restored topic.
func (w *ReplayWatch) neverGrew(ctx context.Context, t partition.Topic) bool {
	if _, restored := w.router.Image().Restored[t.ID]; restored || w.router.IsKafka() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	first := partition.ID{Topic: t.ID}
	last := partition.ID{Topic: t.ID, Partition: partition.PartitionID(len(t.Partitions) - 1)}
	resp, err := w.router.FetchOffsets(ctx, offsets.FetchRequest{
		Group: w.group, MemberEpoch: offsets.NoMember, Partitions: []partition.ID{}, CreationOf: []partition.ID{first, last},
	})
	return err == nil && len(resp.Created) == 2 && resp.Created[0] > 0 && resp.Created[0] == resp.Created[1]
}
