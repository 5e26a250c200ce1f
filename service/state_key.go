package service

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/service/handle"
)

// warnOfOtherKey wraps a handler with state, so that it logs the first record whose key is not the declared
// one. The state follows the record's key, by which the sender has partitioned and ordered the records.
func warnOfOtherKey[T, S any](logger *slog.Logger, group string, topic Topic[T], fn func(context.Context, T, *S) error) func(context.Context, T, *S) error {
	if topic.Key == nil || fn == nil {
		return fn
	}
	var warned atomic.Bool
	return func(ctx context.Context, value T, state *S) error {
		if rec, _ := handle.Current(ctx); rec.Value != nil && !warned.Load() {
			var declared string
			_ = callback.Run("Topic.Key", func() { declared = topic.Key(value) }) // it may expect fields that only a sender has
			if declared != "" && declared != string(rec.Key) && !warned.Swap(true) {
				logger.Warn("record's key differs from the declared Key; the state follows the record's key", "group", group,
					"topic", rec.Topic, "partition", rec.Partition, "offset", rec.Offset,
					"key", fmt.Sprintf("%.100s", rec.Key), "declared_key", fmt.Sprintf("%.100s", declared),
					"remedy", "declare the sender's Key, or first send the records to a topic with the key that the state needs")
			}
		}
		return fn(ctx, value, state)
	}
}
