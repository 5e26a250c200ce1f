package cluster

import (
	"context"
	"errors"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// LossyEpoch implements [consume.Cluster].
func (r *Router) LossyEpoch(id partition.ID) log.Epoch {
	st, _ := r.View.State(id)
	return st.LossyEpoch
}

// ValidateOffset implements [consume.Cluster]. It uses ordinary reads, so it works with
// brokers of any release.
func (r *Router) ValidateOffset(ctx context.Context, topic string, id partition.ID, offset log.Offset, epoch log.Epoch) (log.Offset, error) {
	lossy := r.LossyEpoch(id)
	if epoch < 0 || epoch >= lossy {
		return offset, nil
	}
	if epoch == 0 {
		// The application may have left the epoch unset. Going back to the end of epoch 0 could then
		// repeat the whole log, so only the latest loss counts.
		epoch = lossy - 1
	}
	_, info, err := r.LeaderInfo(ctx, topic, id.Partition)
	if err != nil {
		return 0, err
	}
	if info.Epoch < lossy {
		return 0, partition.NotLeader
	}
	end, err := findEpochEnd(epoch, info.Start, min(offset, info.HighWatermark), func(at log.Offset) (log.Epoch, error) {
		_, batches, err := Scanner{Router: r, Uncommitted: true}.Fetch(ctx, topic, id, at, 1)
		switch {
		case errors.Is(err, log.ErrCorrupt): // damage behind a reader must not stop it
			return epoch, nil
		case err != nil:
			return 0, err
		case len(batches) == 0:
			return 0, partition.NotAvailable
		}
		return batches[0].Epoch(), nil
	})
	if err == nil && end == info.HighWatermark && end < min(offset, info.End) {
		return 0, partition.NotAvailable // the epoch may continue above the high watermark
	}
	return end, err
}

// findEpochEnd returns the first offset in [low, high) that was written after an epoch, or else high.
// It probes the last offset first, which suffices if nothing was lost.
func findEpochEnd(epoch log.Epoch, low, high log.Offset, epochAt func(log.Offset) (log.Epoch, error)) (log.Offset, error) {
	for at := high - 1; low < high; at = low + (high-low)/2 {
		switch found, err := epochAt(at); {
		case err != nil:
			return 0, err
		case found > epoch:
			high = at
		default:
			low = at + 1
		}
	}
	return high, nil
}
