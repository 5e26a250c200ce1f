package logread

import (
	"context"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

// FindLetters returns the dead letter or tombstone that fulfills each intent, or nil if the topic has
// none between the offsets start and end. It reads only from the oldest intent to the last match.
func FindLetters(ctx context.Context, router *cluster.Router, topic string, start, end log.Offset, intents ...deadletter.Intent) ([]*log.Record, error) {
	found := make([]*log.Record, len(intents))
	byKey := make(map[uint32][]int)
	from := end
	for i, intent := range intents {
		byKey[intent.KeyHash] = append(byKey[intent.KeyHash], i)
		from = min(from, intent.From)
	}
	missing := len(intents)
	for rec, err := range router.Range(ctx, topic, 0, max(from, start), end) {
		if err != nil {
			return found, err
		}
		for _, i := range byKey[deadletter.HashKey(rec.Key)] {
			if found[i] == nil && rec.Offset >= intents[i].From {
				found[i] = &rec.Record
				missing--
			}
		}
		if missing == 0 {
			break
		}
	}
	return found, nil
}
