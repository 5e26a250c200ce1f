package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"
	"golang.org/x/sync/errgroup"
)

// A natsCluster is one or three JetStream servers in this process. The client connects to the first
// server in-process, and the servers connect to each other over the loopback interface.
type natsCluster struct {
	setup
	natsClient
	servers []*server.Server
}

// A natsClient runs workloads on JetStream. Each partition is modeled as a stream.
type natsClient struct {
	conn *nats.Conn
	js   jetstream.JetStream
}

func newNATS(s setup) cluster { return &natsCluster{setup: s} }

// newDefaultNATS ignores s.fsync, because NATS does not wait for an fsync by default.
func newDefaultNATS(s setup) cluster {
	s.fsync = false
	return newNATS(s)
}

// startNATSServer starts the server with the given ID, from 1. routePorts lists the ports at which
// the servers connect to each other.
func startNATSServer(s setup, id, clientPort int, routePorts []int) (*server.Server, error) {
	name := fmt.Sprint("server", id)
	opts := &server.Options{
		ServerName: name, DontListen: true, NoLog: true, NoSigs: true,
		JetStream: true, StoreDir: filepath.Join(s.dir, name), SyncAlways: s.fsync,
	}
	if s.replicas > 1 {
		opts.DontListen, opts.Host, opts.Port = false, "127.0.0.1", clientPort // Clustering requires a listener.
		opts.Cluster = server.ClusterOpts{Name: "compare", Host: "127.0.0.1", Port: routePorts[id-1]}
		for _, port := range routePorts {
			opts.Routes = append(opts.Routes, &url.URL{Scheme: "nats", Host: fmt.Sprint("127.0.0.1:", port)})
		}
	}
	cfg, err := s.tlsConfig()
	if err != nil {
		return nil, err
	}
	opts.TLSConfig, opts.Cluster.TLSConfig = cfg, cfg
	srv, err := server.NewServer(opts)
	if err != nil {
		return nil, err
	}
	srv.Start()
	return srv, nil
}

func (n *natsCluster) start(ctx context.Context) error {
	ports, err := freePorts(n.replicas)
	if err != nil {
		return err
	}
	for i := range ports {
		s, err := startNATSServer(n.setup, i+1, server.RANDOM_PORT, ports)
		if err != nil {
			return err
		}
		n.servers = append(n.servers, s)
	}
	for _, s := range n.servers {
		if !s.ReadyForConnections(20 * time.Second) {
			return errors.New("a server was not ready within 20 s")
		}
	}
	// A cluster does not respond to requests until it has elected a leader.
	for n.replicas > 1 && !slices.ContainsFunc(n.servers, (*server.Server).JetStreamIsLeader) {
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return n.connect("", nats.InProcessServer(n.servers[0]))
}

func (n *natsClient) connect(addr string, option nats.Option) (err error) {
	if n.conn, err = nats.Connect(addr, option); err != nil {
		return err
	}
	n.js, err = jetstream.New(n.conn)
	return err
}

func (n *natsClient) disconnect() {
	if n.conn != nil {
		n.conn.Close()
	}
}

// freePorts returns n distinct loopback ports that are currently unused.
func freePorts(n int) (ports []int, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close() // Hold each port until all are chosen, so that they differ.
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports, nil
}

func streamName(topic string, partition int) string { return fmt.Sprintf("%s-%d", topic, partition) }

func (n *natsClient) createTopic(ctx context.Context, j *workloadRun) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(8) // A replicated stream takes an election.
	for p := range j.Partitions {
		all.Go(func() error { return n.createStream(ctx, j.streamConfig(streamName(j.topic, p))) })
	}
	return all.Wait()
}

// streamConfig returns the configuration of one of the run's streams.
func (j *workloadRun) streamConfig(name string) jetstream.StreamConfig {
	cfg := jetstream.StreamConfig{Name: name, Subjects: []string{name}, Replicas: j.Replicas, AllowBatchPublish: true}
	if j.Keys > 0 {
		cfg.Subjects = []string{name + ".*"}
		cfg.AllowDirect = true
	}
	return cfg
}

func (n *natsClient) createStream(ctx context.Context, cfg jetstream.StreamConfig) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		_, err := n.js.CreateStream(attempt, cfg)
		cancel()
		if err == nil {
			return nil
		}
		// A new cluster rejects streams until its servers have discovered each other.
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// produce uses one NATS fast publisher per stream, which is designed for bulk loads and
// acknowledges many records at once. Synchronous workloads use Publish instead.
func (n *natsClient) produce(ctx context.Context, j *workloadRun) error {
	if j.Synchronous {
		for p, value := range j.records() {
			if _, err := n.js.Publish(ctx, streamName(j.topic, p), value); err != nil {
				return err
			}
		}
		return nil
	}
	publishers := make([]jetstreamext.FastPublisher, j.Partitions)
	subjects := make([]string, j.Partitions)
	for p := range publishers {
		var err error
		if publishers[p], err = jetstreamext.NewFastPublisher(n.js); err != nil {
			return err
		}
		subjects[p] = streamName(j.topic, p)
	}
	for p, value := range j.records() {
		if _, err := publishers[p].Add(subjects[p], value); err != nil {
			return err
		}
	}
	for _, publisher := range publishers {
		if _, err := publisher.Close(ctx); err != nil && !errors.Is(err, jetstreamext.ErrEmptyBatch) {
			return err
		}
	}
	return nil
}

func (n *natsClient) openSender(j *workloadRun) (sendFunc, func() error, error) {
	subjects := make([]string, j.Partitions)
	for p := range subjects {
		subjects[p] = streamName(j.topic, p)
	}
	return func(ctx context.Context, key, value []byte) error {
		_, err := n.js.Publish(ctx, subjects[partitionForKey(key, len(subjects))], value)
		return err
	}, func() error { return nil }, nil
}

func (n *natsClient) consume(ctx context.Context, j *workloadRun) error {
	all, ctx := errgroup.WithContext(ctx)
	errComplete := errors.New("complete")
	for p := range j.Partitions {
		all.Go(func() error {
			consumer, err := n.js.OrderedConsumer(ctx, streamName(j.topic, p), jetstream.OrderedConsumerConfig{})
			if err != nil {
				return err
			}
			result := make(chan error, 1)
			reading, err := consumer.Consume(func(msg jetstream.Msg) {
				done, err := j.verifyNextRecord(p, msg.Data())
				if done {
					err = errComplete
				}
				if err != nil {
					select {
					case result <- err:
					default:
					}
				}
			})
			if err != nil {
				return err
			}
			defer reading.Stop()
			select {
			case err := <-result:
				return err // The error also cancels the other partitions' consumers.
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}
	if err := all.Wait(); !errors.Is(err, errComplete) {
		return err
	}
	return nil
}

func (n *natsCluster) stop() error {
	n.disconnect()
	for _, s := range n.servers {
		s.Shutdown()
	}
	for _, s := range n.servers {
		s.WaitForShutdown()
	}
	return nil
}
