// Package lettercount counts dead letters without reading their topic again and again. A scan reads thousands of them,
// and past all deleted ones that await compaction. So a count comes from the brokers' index by key if possible, and
// is repeated only if the topic has changed.
package lettercount

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// maxScannedOffsets is the size above which the replicas of a dead-letter topic keep an index by key.
const maxScannedOffsets = 4096

// AllDeleted reports whether a topic whose log has the given bounds is known to have no dead letter, so that a scan
// would be in vain.
func AllDeleted(ctx context.Context, client *samsa.Client, topic string, start, end samsa.Offset) bool {
	n, ok := fromIndex(ctx, client, topic, start, end)
	return ok && n == 0
}

// fromIndex returns the number of dead letters, counted once the log has reached end. If ok is false, the caller must
// scan the topic, and thereby learns of any error.
func fromIndex(ctx context.Context, client *samsa.Client, topic string, start, end samsa.Offset) (n int, ok bool) {
	router := unexported.Router(client)
	t, _ := router.View.Topic(topic)
	if end-start <= maxScannedOffsets || !t.Config.Compact || !router.Keys().HasIndex() {
		return 0, false
	}
	query := cluster.KeyQuery{Keys: [][]byte{[]byte(topics.DeadLetterEndKey)}, MinOffset: end, CountKeys: true}
	found, err := router.Keys().LookUp(ctx, topic, partition.ID{Topic: t.ID}, query)
	if err != nil {
		return 0, false
	}
	// Every deletion ends with this marker. Without it, a scan is short, and the keys may be an application's.
	marker := found.Records[0]
	return int(found.LiveKeys) - 1, marker.Value != nil && len(marker.Value) == 0
}
