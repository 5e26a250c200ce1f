package model

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
)

// A service is the application on one site: the client of the steps, a handler, and three writers.
type service struct {
	*site
	cluster     partition.UUID
	client      *samsa.Client
	producer    *samsa.Producer
	stopHandler func()
	writers     [3]*writer
	superseded  atomic.Bool // another cluster may have adopted the archive
}

// A writer is a process that calls backup.Run.
type writer struct {
	*process
	cancel context.CancelFunc
	done   chan struct{}
	err    error // the result of Run, once done is closed
}

// found starts the first cluster, and waits for its first point.
func (w *world) found(brokers int) {
	w.connect(w.openSite(emptyDisks(brokers)))
	w.history = history{{cluster: w.cluster, topics: map[string]topicState{}, commit: -1}}
	for _, name := range modelTopics {
		w.createTopic(name)
	}
	w.must(w.client.CreateTopic(w.ctx, samsa.TopicConfig{Name: doneTopic}))
	if w.tableIsState() {
		w.must(w.client.CreateTopic(w.ctx, samsa.TopicConfig{Name: topics.StateOwnerTopic(tableTopic)}))
	}
	w.transfer()
	w.startWriters()
	w.startHandler()
	if !await(time.Minute, func() bool { return w.store.newestComplete().Number > 0 }) {
		w.check("idle", errors.New("there is no first point"))
	}
}

// connect directs the steps to a site.
func (w *world) connect(s *site) {
	client, err := s.dial(s.network)
	w.must(err)
	w.background.Go(func() {
		<-w.ctx.Done()
		_ = client.Close() // in case the life has failed
	})
	ids, err := unexported.Router(client).Backups().ClusterIDs(w.ctx)
	w.must(err)
	w.service = &service{site: s, cluster: ids[0], client: client, producer: w.newProducer(client), stopHandler: func() {}}
}

func (w *world) newProducer(client *samsa.Client) *samsa.Producer {
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, Compression: samsa.NoCompression, DeliveryTimeout: 10 * time.Minute})
	w.must(err)
	return producer
}

func (w *world) startWriters() {
	for i := range w.writers {
		w.startWriter(i)
	}
}

// startWriter runs a backup until it is canceled or fenced. The first writer is embedded in broker 1.
func (w *world) startWriter(i int) {
	ctx, cancel := context.WithCancel(w.ctx)
	s, wr := w.service, &writer{process: &process{w: w, site: w.site, embedded: i == 0}, cancel: cancel, done: make(chan struct{})}
	s.writers[i] = wr
	var dialed *samsa.Client
	if !wr.embedded {
		var err error
		dialed, err = wr.dial()
		w.must(err)
	}
	w.background.Go(func() {
		defer close(wr.done)
		if dialed != nil {
			defer dialed.Close()
			wr.err = backup.Run(ctx, dialed, faultyStore{wr.process}, w.cfg)
		} else {
			wr.err = wr.runEmbedded(ctx)
		}
		if ctx.Err() == nil && (!errors.Is(wr.err, backup.ErrForeign) || !s.superseded.Load()) {
			w.report("result", "Run has returned %v", wr.err)
		}
	})
}

// runEmbedded calls Run again whenever its broker has restarted.
func (wr *writer) runEmbedded(ctx context.Context) error {
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		if b := wr.site.broker(1); b != nil {
			if err := backup.Run(ctx, b.Client(), faultyStore{wr.process}, wr.w.cfg); !errors.Is(err, samsa.ErrClosed) {
				return err
			}
		}
	}
	return samsa.ErrClosed
}

func (wr *writer) crash() {
	wr.crashed.Store(true)
	wr.cancel()
}

// crash ends all processes of the service, and its brokers.
func (s *service) crash() {
	for _, wr := range s.writers {
		if wr != nil {
			wr.crash()
		}
	}
	s.close()
	s.stopHandler()
	_ = s.client.Close() // no record is in flight
}

// awaitISR waits until all replicas are in sync, so that the next fault is the only one.
func (w *world) awaitISR() {
	r := unexported.Router(w.client)
	if !await(5*time.Minute, func() bool {
		w.must(r.Sync(w.ctx))
		for _, t := range r.Image().Topics {
			for _, p := range t.Partitions {
				if len(p.ISR) < len(p.Replicas) || p.Leader == partition.NoBroker {
					return false
				}
			}
		}
		return true
	}) {
		w.must(errors.New("some replicas do not catch up"))
	}
}

// A gate blocks goroutines until it is opened, which may happen more than once.
type gate struct {
	opened chan struct{}
	open   func()
}

func newGate() gate {
	opened := make(chan struct{})
	return gate{opened, sync.OnceFunc(func() { close(opened) })}
}
