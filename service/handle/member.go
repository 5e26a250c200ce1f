package handle

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/handover"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

// A member holds the configuration, connections and contexts of one group membership. It is immutable
// once the consumer exists, and gives no access to the parts of the runner.
type member struct {
	cfg           Config
	client        *samsa.Client
	consumer      *samsa.Consumer
	layout        *stateLayout // nil unless the handler has state
	ordersBatches bool         // the handler is that of RunOrderedBatch
	tickers       *tickers
	joinedAt      time.Time
	readCtx       context.Context         // canceled with the context of Run, or by abort
	abort         context.CancelCauseFunc // stops the runner with an error
	handlerCtx    context.Context         // parent of all handler contexts
	handover      *handover.Guard         // only for onAssigned
	reporter      *scheduler.Reporter     // nil unless the group ends the claims of its jobs

	// These are safe for concurrent use.
	descriptor       descriptorKeeper
	sendOrder        scheduler.SendOrder
	deadLetterDenial atomic.Pointer[error] // nil again once a dead letter has been written
}

func (m *member) partitionHandle(s *partitionState) *samsa.Partition {
	return m.client.Topic(s.tp.Topic).Partition(s.tp.Partition)
}

// reportExpiredRecords logs and counts unfinished records that can no longer be passed to any
// handler.
func (m *member) reportExpiredRecords(s *partitionState, offsets []samsa.Offset) {
	if len(offsets) == 0 {
		return
	}
	s.counters.addN(outcomeExpired, len(offsets))
	m.cfg.Logger.Error("open records expired",
		"topic", s.tp.Topic, "partition", s.tp.Partition, "records", len(offsets), "offsets", offsets, "group", m.cfg.Group)
}
