package handle

import (
	"slices"

	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle/window"
)

// liftsAttemptLimit reports whether the default limit of Config.Attempts does not apply to a record; see
// [Config.Projection]. It is evaluated for each failure, because a topic can be created, be restored or
// get KeyHistory while the handlers run.
func (w *workers) liftsAttemptLimit(it *window.Item) bool {
	if !w.cfg.Projection {
		return false
	}
	if own := &w.descriptor.own; own.Kind == deploy.Process { // the record is a copy in its inbox
		return slices.ContainsFunc(own.Inputs, w.hasKeyHistory)
	}
	return w.hasKeyHistory(it.Record.Topic)
}

// skipsNoEvent reports whether a record that cannot be decoded must wait for a build that can.
func (w *workers) skipsNoEvent(it *window.Item) bool {
	return (w.cfg.Attempts < 0 || w.cfg.Projection) && w.hasKeyHistory(it.Record.Topic)
}

func (w *workers) hasKeyHistory(name string) bool {
	topic, _ := unexported.Router(w.client).View.Topic(name)
	return topic.Config.KeyHistory
}
