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

// goBrokerProcesses is the system under test for Samsa's Kafka listener and for kfake. Each broker
// is a child process that runs this program with -serve.
type goBrokerProcesses struct {
	*brokerProcesses
	dir string
}

func newGoBrokerProcesses(_ context.Context, dir string, replicas int) (systemUnderTest, error) {
	s, err := newBrokerProcesses(replicas)
	if err != nil {
		return nil, err
	}
	if *systemName == "listener" {
		// Acknowledge without fsync, like the other systems.
		s.topicConfig = map[string]*string{"samsa.durability": new("unsynced")}
	}
	return &goBrokerProcesses{s, dir}, nil
}

func (g *goBrokerProcesses) start(ctx context.Context) error {
	cmds := make([]*exec.Cmd, len(g.addrs))
	for i := range cmds {
		var err error
		if cmds[i], err = g.brokerCommand(g.dir, i+1); err != nil {
			return err
		}
	}
	return g.launch(ctx, cmds)
}

// serveBroker runs one broker until ctx is done. The args list the client ports of all brokers,
// followed by their inter-broker ports.
func serveBroker(ctx context.Context, id int, args []string) error {
	var ports []int
	for _, arg := range args {
		port, err := strconv.Atoi(arg)
		if err != nil {
			return err
		}
		ports = append(ports, port)
	}
	replicas := len(ports) / 2
	if id > replicas {
		return fmt.Errorf("-serve %d needs %d ports", id, 2*id)
	}
	dir := filepath.Join(*baseDir, fmt.Sprint("broker", id))
	stop, err := map[string]func(context.Context, string, int, []int, []int) (func() error, error){
		"listener": serveSamsa, "kfake": serveKfake,
	}[*systemName](ctx, dir, id, ports[:replicas], ports[replicas:])
	if err != nil {
		return err
	}
	<-ctx.Done()
	return stop()
}

// serveSamsa starts a Samsa broker and its Kafka listener.
func serveSamsa(ctx context.Context, dir string, id int, clientPorts, brokerPorts []int) (stop func() error, err error) {
	var voters []samsa.Voter
	peers := make(map[samsa.BrokerID]string)
	for i, port := range brokerPorts {
		voters = append(voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: fmt.Sprint("127.0.0.1:", port)})
		peers[samsa.BrokerID(i+1)] = fmt.Sprint("127.0.0.1:", clientPorts[i])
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

// serveKfake starts franz-go's fake Kafka as a single broker that stores its data on disk.
func serveKfake(_ context.Context, dir string, _ int, clientPorts, _ []int) (stop func() error, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(clientPorts...), kfake.DataDir(dir))
	if err != nil {
		return nil, err
	}
	return func() error { cluster.Close(); return nil }, nil
}
