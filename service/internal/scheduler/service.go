package scheduler

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A Service sends commands, and is a candidate owner of each topic that it has sent one for. It is safe
// for concurrent use.
type Service struct {
	client    *samsa.Client
	router    *cluster.Router
	logger    *slog.Logger
	producers []*samsa.Producer // by partition.Purpose, so that no command waits behind one that a full disk refuses
	ids       *meter
	joinDelay time.Duration // before a candidate first joins its group; positive only for a temporary service

	standbyIDs atomic.Int64 // in the indexes of its standbys

	ctx         context.Context // ends when the service or its client is closed
	cancel      context.CancelFunc
	goroutines  sync.WaitGroup
	canTransact atomic.Bool
	probing     chan struct{} // capacity 1; held while canTransact is determined

	surveying  chan struct{} // capacity 1; held during a survey
	nextSurvey atomic.Pointer[time.Time]

	mu         sync.Mutex               // guards the fields below, the readers' waiters, and additions to goroutines
	candidates map[string]*candidate    // by topic
	readers    map[string]*resultReader // by topic
}

// New returns a service. It starts no goroutine and sends no request. maxIDs is service.Config.MaxJobIDs.
func New(client *samsa.Client, logger *slog.Logger, maxIDs int) (*Service, error) {
	s := &Service{
		client: client, router: unexported.Router(client), logger: logger, ids: newMeter(maxIDs), surveying: make(chan struct{}, 1),
		probing: make(chan struct{}, 1), candidates: make(map[string]*candidate), readers: make(map[string]*resultReader),
	}
	for purpose := range partition.PurposeCount {
		producer, err := unexported.NewProducerFor(client, purpose)
		if err != nil {
			return nil, errors.Join(err, s.closeProducers())
		}
		s.producers = append(s.producers, producer)
	}
	s.ctx, s.cancel = context.WithCancel(s.router.Context())
	s.register()
	return s, nil
}

// Watch makes the service a candidate for all topics with jobs, including those that get their first one
// before ctx ends. A process cannot know to which topics it has sent jobs before its restart.
func (s *Service) Watch(ctx context.Context) {
	for {
		_, changed := s.router.View.Changed()
		for _, t := range s.router.View.Topics() {
			if topic, role := topics.ParseName(t.Config.Name); role == topics.JobTable {
				s.candidateFor(namesOf(topic))
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// Close waits up to 2 s for the posted jobs. It then leaves the groups, and fails the calls that are waiting.
func (s *Service) Close() error {
	s.awaitOwnPosts()
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.goroutines.Wait()
	return s.closeProducers()
}

func (s *Service) closeProducers() (err error) {
	for _, p := range s.producers {
		err = errors.Join(err, p.Close())
	}
	return err
}

// isTemporary reports whether the service exists for a single call.
func (s *Service) isTemporary() bool { return s.joinDelay > 0 }

// now returns the machine's time, unless the peers of an embedded broker disagree with that.
func (s *Service) now() time.Time {
	now, _ := s.router.Clock.Agreed(time.Now())
	return now
}

// timestamp converts a result of now for a record. A producer rejects times that are far ahead of the process's
// clock, so a process that is known to be that far behind uses its own time.
func (s *Service) timestamp(agreed time.Time) time.Time {
	now := time.Now()
	if limit := now.Add(partition.MaxAhead); agreed.After(limit) && s.router.Clock.Corrected(now).After(limit) {
		return now
	}
	return agreed
}

// awaitClock waits until an embedded broker that seems to have been stopped for long has asked its peers
// for the time, which it does a second after its start.
func (s *Service) awaitClock(ctx context.Context) error {
	for {
		if _, known := s.router.Clock.Agreed(time.Now()); known {
			return nil
		} else if s.ctx.Err() != nil || !sleep.For(ctx, minBackoff) {
			return cmp.Or(ctx.Err(), samsa.ErrClosed)
		}
	}
}

// candidateFor returns the candidate for a topic, and starts it unless the service is closed.
func (s *Service) candidateFor(n names) *candidate {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.candidates[n.topic]
	if c == nil {
		if c = newCandidate(s, n); s.ctx.Err() == nil {
			s.candidates[n.topic] = c
			s.goroutines.Go(c.run)
		}
	}
	return c
}

// retire removes a candidate if the service is closed or the table has been deleted.
func (s *Service) retire(c *candidate) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, exists := s.router.View.Topic(c.table); s.ctx.Err() == nil && (exists || s.router.AwaitsRestore(c.table)) {
		return false
	}
	delete(s.candidates, c.topic)
	return true
}
