package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/ops"
)

// A localCluster holds the servers of -local-brokers, in the order of their IDs. The first one has
// the page and the probes.
type localCluster []*server

// runLocalCluster is [server.run] for several brokers, for which s is the template.
func (s *server) runLocalCluster(c *invocation) (err error) {
	var all localCluster
	for id := 1; id <= s.localBrokers; id++ {
		b := &server{
			serveOptions: s.forLocalBroker(id),
			logger:       s.logger,
			users:        s.users,
			tlsConfig:    s.tlsConfig,
		}
		for _, e := range b.endpoints() {
			if err := e.Open(); err != nil {
				return fmt.Errorf("broker %d of %d: %w", id, s.localBrokers, err)
			}
			defer e.Close()
		}
		all = append(all, b)
	}
	all.setPeers()
	if s.Broker.Dir != "" {
		unlock, err := log.LockDir(log.OS(), s.Broker.Dir)
		if err != nil {
			return fmt.Errorf("-dir: %w", err)
		}
		defer unlock() //nolint:errcheck // the process is about to exit
	}
	if err := checkBrokerCount(s.Broker.Dir, len(all)); err != nil {
		return err
	}

	ctx, stop := context.WithCancelCause(c.interruptCtx)
	defer stop(nil)
	defer all[0].serveHealth(stop)()
	defer func() { err = cmp.Or(all.closeBrokers(), err) }()
	for _, b := range all {
		if err := b.openBroker(); err != nil {
			return err
		}
		go b.watchBroker(stop)
	}
	setDefaultGoMemoryLimit()
	defer all[0].servePage(stop)()
	if err := all.addresses(s.Broker.Dir).print(c); err != nil {
		return err
	}
	if all.start(ctx) {
		err = all.serve(ctx, c)
	}
	if c.interruptCtx.Err() == nil {
		err = cmp.Or(err, context.Cause(ctx))
	}
	return err
}

// setPeers gives each broker the addresses of the others. All ports must be open.
func (all localCluster) setPeers() {
	voterCount := min(len(all), 5)
	if voterCount%2 == 0 {
		voterCount--
	}
	voters := make(host.BrokerAddrs)
	kafkaPeers := make(host.BrokerAddrs)
	for _, b := range all {
		if b.ID <= voterCount {
			voters[b.BrokerID()] = b.Native.Advertise
		}
		kafkaPeers[b.BrokerID()] = b.kafka.Advertise
		b.Voters = voters
		b.kafkaPeers = kafkaPeers
	}
}

func (all localCluster) addresses(dir string) serverAddresses {
	a := all[0].addresses()
	a.Dir = dir
	for _, b := range all {
		a.Brokers = append(a.Brokers, b.addresses())
	}
	return a
}

// start waits until all brokers have joined and are in sync, and the metadata of each shows that.
// It returns false if ctx ends or a broker fails first.
func (all localCluster) start(ctx context.Context) bool {
	for _, b := range all {
		if started, _ := b.instance.Start(ctx); !started { // only a backup causes an error
			return false
		}
	}
	report := func(reason string) { all[0].logger.Warn("broker not ready yet", "problem", reason) }
	for range 2 { // in the second round, each broker fetches the outcome of the first
		for _, b := range all {
			if host.Await(ctx, b.instance.Broker.InSync, report) != nil {
				return false
			}
		}
	}
	return true
}

// serve serves Kafka clients until ctx ends.
func (all localCluster) serve(ctx context.Context, c *invocation) error {
	if all[0].kafka.Listener != nil {
		// A client in the first listen queue must see all brokers, so announce them before any accepts.
		for _, b := range all {
			defer unexported.Router(b.instance.Client).RegisterListener()()
		}
		for _, b := range all {
			listener, err := kafka.Listen(b.kafkaConfig())
			if err != nil {
				return err
			}
			defer func() { _ = listener.Close() }()
		}
	}
	all[0].probes.Attach(all[0].instance, ops.MetricsConfig{AllGroups: true})
	return all[0].reportReadyAndWait(ctx, c)
}

// closeBrokers stops the open brokers, and returns their failures. It hands over no partitions,
// because no broker remains to take them.
func (all localCluster) closeBrokers() error {
	errs := make([]error, len(all))
	var closing sync.WaitGroup
	for i, b := range all {
		if b.instance != nil {
			closing.Go(func() {
				closeErr := b.instance.Broker.Close()
				errs[i] = errors.Join(b.instance.Broker.Err(), closeErr)
			})
		}
	}
	closing.Wait()
	return errors.Join(errs...)
}
