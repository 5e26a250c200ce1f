package samsatest

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

// Kill stops a broker as if its process had crashed. Its connections break and its disk access ends
// at the same moment, so it cannot transfer leadership or notify other brokers. Everything that it
// has written stays on its disk, whether synced or not.
//
// Kill returns once all of the broker's goroutines have exited. It returns an error if the broker
// does not exist or has already been killed.
func (c *Cluster) Kill(id samsa.BrokerID) error { return c.crashBroker(id, false) }

// PowerFail is like [Cluster.Kill], but also discards all unsynced data on the broker's disk.
func (c *Cluster) PowerFail(id samsa.BrokerID) error { return c.crashBroker(id, true) }

// KillAll is like [Cluster.Kill] for all running brokers at the same moment.
func (c *Cluster) KillAll() error { return c.crashAll(false) }

// PowerFailAll is like [Cluster.PowerFail] for all running brokers at the same moment.
func (c *Cluster) PowerFailAll() error { return c.crashAll(true) }

// crashAll disconnects all running brokers before it closes any, so that no broker can react to the
// loss of another.
func (c *Cluster) crashAll(power bool) error {
	var up []samsa.BrokerID
	for _, h := range c.machines {
		if c.Broker(h.id) != nil {
			c.network.Detach(transport.Addr(c.brokerAddr(h.id)))
			h.disk.Fail(errKilled)
			up = append(up, h.id)
		}
	}
	for _, id := range up {
		if err := c.crashBroker(id, power); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) crashBroker(id samsa.BrokerID, power bool) error {
	h, err := c.machineOf(id)
	if err != nil {
		return err
	}
	c.mu.Lock()
	b := h.broker
	h.broker = nil
	c.mu.Unlock()
	if b == nil {
		return fmt.Errorf("samsatest: broker %d is down; start it with Restart", id)
	}
	c.network.Detach(transport.Addr(c.brokerAddr(id)))
	h.disk.Fail(errKilled)
	routerOf(b.Client()).Close() // or Close would wait for the client's records and commits
	_ = b.Close()                // expected to fail, because the disk does
	if power {
		return h.disk.PowerFail(nil)
	}
	return nil
}

// Restart starts a killed broker again on its existing disk. A broker that was shut down or that
// failed on its own must be passed to [Cluster.Kill] first.
//
// Restart returns as soon as the broker is open. Use [samsa.Broker.Ready] to wait until it has
// rejoined the cluster, and [Cluster.WaitISR] to wait until its replicas have caught up.
func (c *Cluster) Restart(ctx context.Context, id samsa.BrokerID) error {
	h, err := c.machineOf(id)
	if err != nil {
		return err
	}
	if c.Broker(id) != nil {
		return fmt.Errorf("samsatest: broker %d is up; end it with Kill first", id)
	}
	h.disk.Revive()
	return c.openBroker(ctx, h)
}

// faultTargetAddr returns the address of a broker, or the address of all dialed clients for ID 0.
// It reports an unknown ID as misuse, because the fault would have no effect and the test would
// prove nothing.
func (c *Cluster) faultTargetAddr(id samsa.BrokerID) transport.Addr {
	if _, err := c.machineOf(id); err != nil && id != 0 {
		c.reportMisuse(err)
	}
	return transport.Addr(c.brokerAddr(id))
}

// Pause holds back all network traffic to and from a broker, so that it appears to others as a
// suspended process. No traffic is lost. The pause lasts until [Cluster.Resume] is called or the
// broker stops.
func (c *Cluster) Pause(id samsa.BrokerID) { c.network.Pause(c.faultTargetAddr(id)) }

// Resume ends a [Cluster.Pause] and delivers the traffic that was held back.
func (c *Cluster) Resume(id samsa.BrokerID) { c.network.Resume(c.faultTargetAddr(id)) }

// Cut silently drops all traffic from one broker to another until [Cluster.Heal] is called. The
// opposite direction is not affected. Broker ID 0 stands for all dialed clients.
func (c *Cluster) Cut(from, to samsa.BrokerID) {
	c.network.Cut(c.faultTargetAddr(from), c.faultTargetAddr(to))
}

// Isolate cuts the links between a broker and all other brokers, in both directions, until
// [Cluster.Heal] is called. Dialed clients can still reach the broker.
func (c *Cluster) Isolate(id samsa.BrokerID) {
	for _, h := range c.machines {
		if h.id != id {
			c.Cut(id, h.id)
			c.Cut(h.id, id)
		}
	}
}

// Delay adds latency d to all traffic from one broker to another until [Cluster.Heal] is called.
// The opposite direction is not affected. Zero removes the delay. Broker ID 0 stands for all dialed
// clients.
func (c *Cluster) Delay(from, to samsa.BrokerID, d time.Duration) {
	c.network.Delay(c.faultTargetAddr(from), c.faultTargetAddr(to), d)
}

// Bandwidth limits the traffic from one broker to another to bitsPerSecond until [Cluster.Heal] is
// called. Zero removes the limit. Broker ID 0 stands for all dialed clients, which share one link
// to each broker and one link back.
//
// A link is a FIFO queue, so a heartbeat waits behind a large response. See
// [transport.Network.Bandwidth] for details.
func (c *Cluster) Bandwidth(from, to samsa.BrokerID, bitsPerSecond int) {
	c.network.Bandwidth(c.faultTargetAddr(from), c.faultTargetAddr(to), bitsPerSecond)
}

// BandwidthAll applies [Cluster.Bandwidth] to every link between two brokers, and between the
// dialed clients and a broker. Each direction of a link is limited separately.
func (c *Cluster) BandwidthAll(bitsPerSecond int) {
	for _, h := range c.machines {
		for other := range h.id {
			c.Bandwidth(h.id, other, bitsPerSecond)
			c.Bandwidth(other, h.id, bitsPerSecond)
		}
	}
}

// Heal removes all cuts, delays and bandwidth limits from the network. It does not resume paused
// brokers.
func (c *Cluster) Heal() { c.network.Heal() }
