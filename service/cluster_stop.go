package service

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
)

const quorumCheckInterval = 100 * time.Millisecond

// watchQuorum runs during a stop. If the cluster has no quorum for longer than an election takes, the other
// instances have stopped first. It then disconnects the client, which fails the calls that would wait in vain.
func (a *App) watchQuorum() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	timeout := 2 * cmp.Or(a.deployment.Broker.ElectionTimeout, time.Second)
	var wg sync.WaitGroup
	wg.Go(func() {
		for lastSeen := time.Now(); a.hasPeers() && sleep.For(ctx, quorumCheckInterval); {
			if !a.lacksQuorum() {
				lastSeen = time.Now()
			} else if time.Since(lastSeen) > timeout {
				a.disconnect()
				return
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

func (a *App) disconnect() {
	a.logger.Warn("stopping without the cluster, which has no quorum")
	a.disconnected.Store(true)
	unexported.Client(a.client).Disconnect()
}

// hasPeers reports whether the App has a broker, and that is one of several.
func (a *App) hasPeers() bool {
	return a.broker != nil && len(unexported.Router(a.client).View.Brokers()) > 1
}

func (a *App) lacksQuorum() bool {
	return a.hasPeers() && unexported.Router(a.client).View.Controller() == partition.NoBroker
}

// tolerateClusterStop wraps a part that is a member of a group. When all instances stop, the last ones
// have no coordinator to commit to or to leave. That loses no record, and so is no failure.
func (a *App) tolerateClusterStop(name string, run func(context.Context) error) func(context.Context) error {
	if run == nil {
		return nil
	}
	return func(ctx context.Context) error {
		err := run(ctx)
		if ctx.Err() != nil && errors.Is(err, context.DeadlineExceeded) && a.otherBrokersHaveStopped() {
			a.logger.Warn("part stopped without its cluster", "part", name, "error", err)
			return nil
		}
		return err
	}
}

// closeConsumers closes the consumers that the application has left open on the App's broker. Shutdown
// would do that too, but it reports a lost last commit even if the whole cluster is stopping.
func (a *App) closeConsumers(limit context.Context) {
	if a.broker == nil {
		return
	}
	err := unexported.Client(a.client).LeaveGroups(limit)
	if err == nil {
		return
	}
	if a.otherBrokersHaveStopped() || len(unexported.Router(a.client).UnreachableBrokers(limit)) > 0 {
		a.logger.Warn("part stopped without its cluster", "part", "consumers", "error", err)
		return
	}
	a.fail("consumers", err)
}

func (a *App) otherBrokersHaveStopped() bool {
	stopped := func(b partition.Broker) bool { return b.Fenced || b.Stopping }
	return a.lacksQuorum() || a.hasPeers() && slices.ContainsFunc(unexported.Router(a.client).View.Brokers(), stopped)
}
