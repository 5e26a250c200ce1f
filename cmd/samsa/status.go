package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/samsalog/samsa"
)

func showStatus(f *flagSet) func(*invocation) error {
	watch := defineWatchFlag(f)
	return func(c *invocation) error { return c.renderOnceOrWatch(*watch, c.printStatus) }
}

func (c *invocation) printStatus() error {
	info := c.client.Cluster()
	err := c.printJSONOrTable(info, func(row func(...any)) {
		row("BROKER", "ADDRESS", "STATE", "LEADS", "REPLICAS")
		for _, b := range info.Brokers {
			row(b.ID, b.Addr, formatBrokerState(b, info.Controller), b.Leading, b.Replicas)
		}
	})
	if err != nil {
		return err
	}
	return clusterProblems(info, c.corruptPartitions(info))
}

// corruptPartitions returns the offline partitions of which every replica is on a running broker and
// reports damage. It omits a partition whose brokers do not respond in time.
func (c *invocation) corruptPartitions(cluster samsa.ClusterInfo) map[samsa.TopicPartition]bool {
	if cluster.Controller == 0 {
		return nil // Offline then includes unresponsive leaders, for which Info would wait.
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.timeout/3)
	defer cancel()
	corrupt := make(map[samsa.TopicPartition]bool)
	var mu sync.Mutex
	var requests sync.WaitGroup
	inFlight := make(chan struct{}, 32)
	for _, p := range cluster.Offline {
		inFlight <- struct{}{}
		requests.Go(func() {
			defer func() { <-inFlight }()
			info, err := c.client.Topic(p.Topic).Partition(p.Partition).Info(ctx)
			mu.Lock()
			defer mu.Unlock()
			corrupt[p] = err == nil && info.Leader == 0 && len(info.Damage) == len(info.Replicas)
		})
	}
	requests.Wait()
	return corrupt
}

func isLive(b samsa.BrokerInfo) bool { return !b.Fenced && !b.Silent }

// formatBrokerState returns the STATE column of a broker.
func formatBrokerState(b samsa.BrokerInfo, controller samsa.BrokerID) string {
	words := []string{"live"}
	if !isLive(b) {
		words[0] = "away"
	}
	for _, s := range []struct {
		so   bool
		word string
	}{{b.ID == controller, "controller"}, {b.Stopping, "stopping"}, {b.Full, "disk full"}, {b.VoterOnly, "voter only"}} {
		if s.so {
			words = append(words, s.word)
		}
	}
	return strings.Join(words, ", ")
}

// clusterProblems returns a problemFoundError that lists the cluster's problems, or nil if it is
// healthy.
func clusterProblems(info samsa.ClusterInfo, corrupt map[samsa.TopicPartition]bool) error {
	var needBroker, needRepair []samsa.TopicPartition
	for _, p := range info.Offline {
		if corrupt[p] {
			needRepair = append(needRepair, p)
		} else {
			needBroker = append(needBroker, p)
		}
	}
	var all []string
	if info.Controller == 0 {
		all = append(all, "there is no controller: start more than half of the voters")
	}
	if !slices.ContainsFunc(info.Brokers, isLive) {
		all = append(all, "no broker is live: they are away, or just starting")
	}
	for _, s := range []struct {
		what string
		all  []samsa.TopicPartition
	}{
		{"no leader (start the brokers)", needBroker},
		{"no leader (every replica is corrupt; samsa topic show names the broker: stop it, and run samsa repair)", needRepair},
		{"fewer than MinISR replicas in sync (writes fail)", info.BelowMinISR},
		{"a replica is not in sync", info.UnderReplicated},
	} {
		var names []string
		for _, p := range s.all {
			names = append(names, fmt.Sprintf("%s/%d", p.Topic, p.Partition))
		}
		if n := len(names) - 10; n > 0 {
			names = append(names[:10], fmt.Sprintf("and %d more", n))
		}
		if len(names) > 0 {
			all = append(all, fmt.Sprintf("%s: %s", s.what, strings.Join(names, " ")))
		}
	}
	if len(all) == 0 {
		return nil
	}
	return problemFoundError(strings.Join(all, "\n"))
}
