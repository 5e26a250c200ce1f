package sqlservice

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
)

// reportLostEvents warns once of each partition in which the ledger has an event that a restore has lost.
// A row with such an event is the last one, or a large gap follows it.
func (h *handler) reportLostEvents(ctx context.Context, ranges map[samsa.StoredPartition][]ledger.Range) {
	for p, rows := range ranges {
		for i, row := range rows {
			precedesGap := i == len(rows)-1 || rows[i+1].First-row.Last > maxMarkerGap
			if !precedesGap || h.lostEvents[p] {
				continue
			}
			limited, cancel := context.WithTimeout(ctx, partitionTimeout)
			lost := routerOf(h.client).FollowsLostEvent(limited, p, row.Last+1)
			cancel()
			if lost {
				h.lostEvents[p] = true
				cluster.LogLostEvents(h.cfg.Logger, h.cfg.Group, p, row.Last+1)
			}
		}
	}
}
