package main

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"
	"github.com/samsalog/samsa"
)

// samsaProcesses is a Samsa cluster with a process for each broker, and Samsa's own client.
type samsaProcesses struct {
	*brokerProcesses
	samsaClient
}

func newSamsaProcesses(_ context.Context, s setup) (cluster, error) {
	brokers, err := newBrokerProcesses(s)
	return &samsaProcesses{brokers, samsaClient{durability: s.durability()}}, err
}

func (s *samsaProcesses) start(ctx context.Context) error {
	if err := s.launchSelf(ctx); err != nil {
		return err
	}
	network, err := s.samsaTransport()
	if err != nil {
		return err
	}
	s.client, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: s.addrs, Transport: network})
	return err
}

func (s *samsaProcesses) stop() (err error) {
	if s.client != nil {
		err = s.client.Close()
	}
	return errors.Join(err, s.brokerProcesses.stop())
}

// natsProcesses is a JetStream cluster with a process for each server.
type natsProcesses struct {
	*brokerProcesses
	natsClient
}

func newNATSProcesses(_ context.Context, s setup) (cluster, error) {
	brokers, err := newBrokerProcesses(s)
	return &natsProcesses{brokerProcesses: brokers}, err
}

func (n *natsProcesses) start(ctx context.Context) error {
	if err := n.launchSelf(ctx); err != nil {
		return err
	}
	cfg, err := n.tlsConfig()
	if err != nil {
		return err
	}
	return n.connect(n.addrs[0], nats.Secure(cfg))
}

func (n *natsProcesses) stop() error {
	n.disconnect()
	return n.brokerProcesses.stop()
}
