// Package kafkatest runs a Samsa cluster with a Kafka listener, for testing programs that use a
// Kafka client.
//
//	cluster := kafkatest.Start(t, 3)
//	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addr()))
//	// ... create a topic, produce, consume ...
//	leader, err := cluster.Leader(ctx, "orders", 0)
//	err = cluster.Kill(leader) // the client keeps working
//
// The cluster runs in memory and starts in less than a second. All fault injection of package
// samsatest is available.
package kafkatest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
)

// A Cluster is a [samsatest.Cluster] that Kafka clients can connect to.
type Cluster struct {
	*samsatest.Cluster
	listener *kafka.Listener
}

// Start starts an in-memory cluster of n brokers, and closes it when the test ends. It fails the
// test on any error.
func Start(t testing.TB, n int) *Cluster {
	t.Helper()
	return StartWith(t, n, kafka.Config{})
}

// StartWith is like [Start], with settings for the listener, such as AutoCreate and
// DefaultPartitions. It overrides their Client, and listens on a free loopback port unless they have a
// Listener.
func StartWith(t testing.TB, n int, listener kafka.Config) *Cluster {
	t.Helper()
	c, err := startKafkaListener(samsatest.Start(t, n), listener)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.listener.Close() }) // runs before the cluster's cleanup
	return c
}

// New starts a cluster outside a test, or with a custom configuration. The caller must close it.
func New(ctx context.Context, cfg samsatest.Config) (*Cluster, error) {
	return NewWith(ctx, cfg, kafka.Config{})
}

// NewWith is like [New], with settings for the listener as in [StartWith].
func NewWith(ctx context.Context, cfg samsatest.Config, listener kafka.Config) (*Cluster, error) {
	cluster, err := samsatest.New(ctx, cfg)
	if err != nil {
		return nil, err
	}
	c, err := startKafkaListener(cluster, listener)
	if err != nil {
		return nil, errors.Join(err, cluster.Close())
	}
	return c, nil
}

// startKafkaListener starts a listener that works as long as any broker is running.
func startKafkaListener(cluster *samsatest.Cluster, cfg kafka.Config) (*Cluster, error) {
	cfg.Client = cluster.Client()
	if cfg.Listener == nil {
		var err error
		if cfg.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, fmt.Errorf("kafkatest: %w", err)
		}
	}
	l, err := kafka.Listen(cfg)
	if err != nil {
		return nil, errors.Join(err, cfg.Listener.Close())
	}
	return &Cluster{Cluster: cluster, listener: l}, nil
}

// Addr returns the bootstrap address for Kafka clients.
func (c *Cluster) Addr() string { return c.listener.Addr() }

// Close closes the listener and the cluster. A second call has no effect.
func (c *Cluster) Close() error { return errors.Join(c.listener.Close(), c.Cluster.Close()) }
