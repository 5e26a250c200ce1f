package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/twmb/franz-go/pkg/kfake"
)

// A goServers runs Samsa's listener or kfake. Each broker is a process of this program, with the flag -serve.
type goServers struct {
	*servers
	dir string
}

func newGoServers(_ context.Context, dir string, copies int) (contestant, error) {
	s, err := newServers(copies)
	if err != nil {
		return nil, err
	}
	if *only == "listener" {
		s.config = map[string]*string{"samsa.durability": new("unsynced")} // because no other contestant waits for an fsync
	}
	return &goServers{s, dir}, nil
}

func (g *goServers) start(ctx context.Context) error {
	cmds := make([]*exec.Cmd, len(g.addrs))
	for i := range cmds {
		var err error
		if cmds[i], err = g.again(g.dir, i+1); err != nil {
			return err
		}
	}
	return g.launch(ctx, cmds)
}

// serve runs one broker until ctx ends. The arguments are the ports of all brokers: those for clients, and then
// those for one another.
func serve(ctx context.Context, id int, args []string) error {
	var ports []int
	for _, arg := range args {
		port, err := strconv.Atoi(arg)
		if err != nil {
			return err
		}
		ports = append(ports, port)
	}
	copies := len(ports) / 2
	if id > copies {
		return fmt.Errorf("-serve %d needs %d ports", id, 2*id)
	}
	dir := filepath.Join(*directory, fmt.Sprint("broker", id))
	stop, err := map[string]func(context.Context, string, int, []int, []int) (func() error, error){
		"listener": serveSamsa, "kfake": serveFake,
	}[*only](ctx, dir, id, ports[:copies], ports[copies:])
	if err != nil {
		return err
	}
	<-ctx.Done()
	return stop()
}

// serveSamsa runs a broker of Samsa, and its listener for Kafka's clients.
func serveSamsa(ctx context.Context, dir string, id int, clients, brokers []int) (stop func() error, err error) {
	var voters []samsa.Voter
	peers := make(map[samsa.BrokerID]string)
	for i, port := range brokers {
		voters = append(voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: fmt.Sprint("127.0.0.1:", port)})
		peers[samsa.BrokerID(i+1)] = fmt.Sprint("127.0.0.1:", clients[i])
	}
	network, err := tcp.New(tcp.Config{})
	if err != nil {
		return nil, err
	}
	self := voters[id-1]
	broker, err := samsa.Open(ctx, samsa.Config{ID: self.ID, Addr: self.Addr, Voters: voters, Transport: network, Dir: dir})
	if err != nil {
		return nil, err
	}
	port, err := net.Listen("tcp", peers[self.ID])
	if err != nil {
		return nil, errors.Join(err, broker.Close())
	}
	listener, err := kafka.Listen(kafka.Config{Client: broker.Client(), Listener: port, Peers: peers})
	if err != nil {
		return nil, errors.Join(err, port.Close(), broker.Close())
	}
	return func() error { return errors.Join(listener.Close(), broker.Close()) }, nil
}

// serveFake runs franz-go's fake Kafka: one broker, with its data on disk.
func serveFake(_ context.Context, dir string, _ int, clients, _ []int) (stop func() error, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(clients...), kfake.DataDir(dir))
	if err != nil {
		return nil, err
	}
	return func() error { cluster.Close(); return nil }, nil
}
