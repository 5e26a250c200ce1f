package main

import (
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"

	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/datadir"
)

// validateLocalBrokers refuses a bad count, and the flags that contradict a local cluster.
func (o *serveOptions) validateLocalBrokers() error {
	const conflict = "-local-brokers runs a whole cluster, but %s configures one broker of a " +
		"cluster; leave out one of them"
	switch {
	case o.localBrokers == 1:
	case o.localBrokers < 1 || o.localBrokers > cli.MaxLocalBrokers:
		return fmt.Errorf("-local-brokers is %d; give a number from 1 to %d",
			o.localBrokers, cli.MaxLocalBrokers)
	case o.ID != 1:
		return fmt.Errorf(conflict, "-id")
	case len(o.Voters) > 0:
		return fmt.Errorf(conflict, "-voters")
	case o.Broker.VoterOnly:
		return fmt.Errorf(conflict, "-voter-only")
	case len(o.kafkaPeers) > 0:
		return fmt.Errorf(conflict, "-kafka-peers")
	case o.Archive != "":
		return errors.New("-local-brokers does not support -backup; " +
			"leave that out, and start samsa backup run beside the brokers")
	}
	return nil
}

// validatePortRanges refuses consecutive ports that overlap or exceed the highest port. The
// endpoints must be complete.
func (o *serveOptions) validatePortRanges() error {
	if o.localBrokers == 1 {
		return nil
	}
	flagOfAddr := make(map[string]string)
	for id := 1; id <= o.localBrokers; id++ {
		options := o.forLocalBroker(id)
		for _, e := range options.endpoints() {
			if port := max(portOf(e.Listen), portOf(e.Advertise)); port > math.MaxUint16 {
				return fmt.Errorf("-local-brokers takes consecutive ports, so -%s would reach %d; "+
					"give a lower port", e.Flag, port)
			}
			if other := flagOfAddr[e.Listen]; other != "" && portOf(e.Listen) != 0 {
				return fmt.Errorf("-local-brokers takes consecutive ports, so -%s and -%s would both "+
					"use %s; give ports at least %d apart", e.Flag, other, e.Listen, o.localBrokers)
			}
			flagOfAddr[e.Listen] = e.Flag
		}
	}
	return nil
}

// forLocalBroker returns the options of one broker of a local cluster. They lack the addresses of
// its peers, which are known only once all ports are open.
func (o *serveOptions) forLocalBroker(id int) serveOptions {
	b := *o
	b.ID = id
	for _, e := range []*host.Endpoint{&b.Native, &b.kafka} {
		e.Listen = addToPort(e.Listen, id-1)
		e.Advertise = addToPort(e.Advertise, id-1)
	}
	if id > 1 {
		b.page = host.Endpoint{}
		b.health = host.Endpoint{}
	}
	// The defaults for open files and memory assume one broker per process.
	b.Broker.OpenFiles = log.NewFileLimit(0).Limit() / o.localBrokers
	if o.Broker.Dir != "" {
		b.Broker.Dir = cli.LocalBrokerDir(o.Broker.Dir, id, o.localBrokers)
	} else if o.Broker.MemoryLimit == 0 {
		const minLimit = 16 << 20 // see samsa.Config.MemoryLimit
		b.Broker.MemoryLimit = max(sysmem.Available()/4/int64(o.localBrokers), minLimit)
	}
	return b
}

// portOf returns the port of a valid address, or 0 for an empty one.
func portOf(addr string) int {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(text)
	return port
}

// addToPort adds n to the port of addr, unless addr is empty or requests a free port.
func addToPort(addr string, n int) string {
	if portOf(addr) == 0 {
		return addr
	}
	name, _, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(name, strconv.Itoa(portOf(addr)+n))
}

// checkBrokerCount refuses a directory that was created for another number of brokers.
func checkBrokerCount(dir string, count int) error {
	if dir == "" {
		return nil
	}
	if stored := cli.LocalBrokerCount(dir); stored != 0 && stored != count {
		return fmt.Errorf("%s has the data of %d brokers, not %d; "+
			"give -local-brokers %[2]d, or another -dir", dir, stored, count)
	}
	if _, err := os.Stat(datadir.StartCountPath(dir)); err == nil && count > 1 {
		return fmt.Errorf("%s has the data of one broker, not %d; "+
			"leave out -local-brokers, or give another -dir", dir, count)
	}
	return nil
}
