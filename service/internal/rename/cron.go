package rename

import (
	"context"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// The source of a recurring job is named after its group, so a rename changes that too. The job's whole state is
// the last record of that topic, and whether the group has finished it.

// continuesSlots reports whether the handlers run a recurring job, and source has the slots of another group.
func (h Handlers) continuesSlots(group, source string) bool {
	return source == topics.CronTopic(group) && slices.Contains(h.Topics, topics.CronTopic(h.Group))
}

// copyLastSlot appends the last record of the former job to the handlers' topic, and returns the position
// there that corresponds to c. It uses the job's transactional ID, which fences a concurrent enqueuer.
func (h Handlers) copyLastSlot(ctx context.Context, c window.Commit) (samsa.Position, error) {
	pos := samsa.Position{Topic: topics.CronTopic(h.Group), Offset: -1, Epoch: -1}
	last, err := lastRecord(ctx, h.Client, c.Topic)
	if err != nil || last.Offset < 0 {
		return pos, err
	}
	transactor, err := h.Client.NewTransactor(samsa.TransactorConfig{ID: pos.Topic})
	if err != nil {
		return pos, err
	}
	defer func() { _ = transactor.Close() }() // it cannot fail
	copies := []samsa.Record{{Topic: pos.Topic, Key: []byte(h.Group), Value: last.Value, Headers: last.Headers}}
	if err := transactor.Do(ctx, func(tx *samsa.Tx) error { return unexported.StoreInTransaction(tx, copies) }); err != nil {
		return pos, err
	}
	if pos.Offset = copies[0].Offset; !c.Unfinished(last.Offset) {
		pos.Offset++
	}
	return pos, nil
}
