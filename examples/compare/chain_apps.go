package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
)

func rideTopic(name string) service.Topic[ride] {
	return service.JSON(name, func(r ride) string { return hex.EncodeToString(r.Value[:keyBytes]) })
}

var requested, matched, paid = rideTopic("requested"), rideTopic("matched"), rideTopic("paid")

// chainApps runs the chain in one App, or in three that form a cluster. The last App is in this
// process and receives all requests. The others are child processes, which report their finished
// rides over TCP.
type chainApps struct {
	*brokerProcesses
	*chain
	app     *service.App
	reports net.Listener
}

func newChainApps(_ context.Context, s setup) (cluster, error) {
	others, err := newBrokerProcesses(s)
	c := &chainApps{brokerProcesses: others}
	c.chain = newChain(func(ctx context.Context, r ride) error { return requested.Send(ctx, c.app, r) })
	return c, err
}

func (c *chainApps) start(ctx context.Context) (err error) {
	if c.reports, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", c.ports[c.replicas])); err != nil {
		return err
	}
	for range c.replicas - 1 {
		go c.receiveReports(ctx)
	}
	if err := c.launchSelfAs(ctx, c.replicas-1); err != nil {
		return err
	}
	c.app, err = startChainApp(ctx, c.setup, c.replicas, c.ports[:c.replicas], c.finish)
	return err
}

// receiveReports passes on the finished rides of one child process, until that exits.
func (c *chainApps) receiveReports(ctx context.Context) {
	conn, err := c.reports.Accept()
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	for {
		value := make([]byte, rideBytes)
		if _, err := io.ReadFull(conn, value); err != nil || c.finish(ctx, ride{value}) != nil {
			return
		}
	}
}

func (c *chainApps) stop() (err error) {
	if c.app != nil {
		err = c.app.Close()
	}
	if c.reports != nil {
		err = errors.Join(err, c.reports.Close())
	}
	return errors.Join(err, c.brokerProcesses.stop())
}

// serveChainApp starts the App of a child process.
func serveChainApp(ctx context.Context, s setup, id int, brokerPorts, reportPorts []int) (stop func() error, err error) {
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", reportPorts[0]))
	if err != nil {
		return nil, err
	}
	app, err := startChainApp(ctx, s, id, brokerPorts, func(_ context.Context, r ride) error {
		_, err := conn.Write(r.Value)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return func() error { return errors.Join(app.Close(), conn.Close()) }, nil
}

// startChainApp runs the three handlers in an App with the given broker ID. A single App opens no
// port.
func startChainApp(ctx context.Context, s setup, id int, ports []int, finish func(context.Context, ride) error) (*service.App, error) {
	cfg := service.Config{Dir: brokerDir(s, id), Logger: errorLogger()}
	if len(ports) > 1 {
		cfg.Broker = samsa.Config{ID: samsa.BrokerID(id), Voters: loopbackVoters(ports)}
	}
	app, err := service.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	client := samsaClient{client: app.Client()}
	if err := awaitBrokers(ctx, len(ports), client.countActiveBrokers); err != nil {
		return nil, errors.Join(err, app.Close())
	}
	service.Handle(app, "matching", requested, func(ctx context.Context, r ride) error { return matched.Send(ctx, app, r) })
	service.Handle(app, "payment", matched, func(ctx context.Context, r ride) error { return paid.Send(ctx, app, r) })
	service.Handle(app, "notification", paid, finish)
	go runApp(ctx, app)
	return app, nil
}
