package scheduler

import (
	"context"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// openServices has each open *Service of a client as a key, so that the metrics can find them.
type openServices struct{ sync.Map }

func (s *Service) register() {
	open := s.router.Value[openServices]()
	open.Store(s, nil)
	context.AfterFunc(s.ctx, func() { open.Delete(s) })
}

// Repeats returns the number of jobs that a client's services have dropped as repeats, by topic. The owner
// counts them, because a handler does not learn the fate of its job.
func Repeats(client *samsa.Client) map[string]int64 {
	counts := make(map[string]int64)
	for key := range unexported.Router(client).Value[openServices]().Range {
		s, _ := key.(*Service)
		s.mu.Lock()
		for topic, c := range s.candidates {
			counts[topic] += c.repeats.Load()
		}
		s.mu.Unlock()
	}
	return counts
}

// countRepeats must be called once the round has committed.
func (o *owner) countRepeats(r *jobtable.Round) {
	if len(r.Repeats) == 0 {
		return
	}
	o.repeats.Add(int64(len(r.Repeats)))
	o.logger.Debug("jobs dropped as repeats", "ids", r.Repeats)
	warnOfDiscardedRepeats(o.logger, r.DiscardedRepeats...)
}
