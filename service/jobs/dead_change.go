package jobs

import (
	"cmp"
	"context"

	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/control"
	"github.com/samsalog/samsa/service/internal/letterclaim"
)

// changeDead sends a dead letter back or drops it, unless another call does so first.
func (g *groupView) changeDead(ctx context.Context, action control.Kind, r ref) (inTime bool, err error) {
	letter, err := g.readLetter(ctx, r)
	if err != nil {
		return false, err
	}
	var changed, mayBeRequeued bool
	err = letterclaim.Do(ctx, letterclaim.Request{
		Client: g.client, Group: g.name, Action: action, IDs: []string{letter.ID()}, From: r.offset,
		Needed: func(_ int, s letterclaim.Status) bool {
			mayBeRequeued = s.RunNowAt > r.offset
			return s.DeletedAt <= r.offset
		},
		Change: func(ctx context.Context, _ []int) error {
			changed = true
			if action == control.Cancel {
				return handle.Drop(ctx, g.client, g.name, letter)
			}
			return handle.SendBack(ctx, g.client, g.name, letter)
		},
	})
	if err != nil || !changed {
		return false, cmp.Or[error](err, unknownJobError{})
	}
	return action == control.RunNow || !mayBeRequeued, nil
}

// readLetter returns the dead letter at the position of r, even if it has been deleted since.
func (g *groupView) readLetter(ctx context.Context, r ref) (handle.Letter, error) {
	if topic, ok := g.lookUp(ctx, r.topic); !ok || r != positionRef(r.topic, topic.ID.String(), 0, r.offset) {
		return handle.Letter{}, cmp.Or[error](g.readErr, unknownJobError{}) // the metadata may be outdated
	}
	if start, end, err := g.bounds(ctx, r.topic, 0); err != nil || r.offset < start || r.offset >= end {
		return handle.Letter{}, cmp.Or[error](err, unknownJobError{})
	}
	for rec, err := range g.client.Topic(r.topic).Partition(0).Range(ctx, r.offset, r.offset+1) {
		if letter, ok := handle.ParseLetter(rec); ok || err != nil {
			return letter, err
		}
	}
	return handle.Letter{}, unknownJobError{}
}
