package model

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

// startCopier starts a member that copies each record to "out", unless its value is "silent".
func (c *cluster) startCopier(intercept interceptor) *member {
	return c.start(intercept, func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
		return handle.Run(ctx, client, cfg, func(ctx context.Context, rec samsa.Record) error {
			if string(rec.Value) == "silent" {
				return nil
			}
			return handle.Send(ctx, samsa.Record{Topic: "out", Value: rec.Value})
		})
	})
}

// feed produces a record, and gives the handlers time for it.
func (c *cluster) feed(value string, wait time.Duration) {
	c.produce(samsa.Record{Topic: "in", Value: []byte(value)})
	time.Sleep(wait)
}

func (c *cluster) schedule(value string, delay time.Duration) {
	c.produce(samsa.Record{Topic: "in", Value: []byte(value), Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(delay))}})
}

// requireOutputAfterCrash replaces all members with a new one, which starts from the group's commits.
func (c *cluster) requireOutputAfterCrash(want string) {
	for _, m := range c.members {
		m.kill()
	}
	c.startCopier(nil)
	time.Sleep(20 * time.Second)
	var values []string
	for _, rec := range c.output() {
		values = append(values, string(rec.Value))
	}
	require.Equal(c.t, want, strings.Join(values, " "), "violates once:")
}

func TestLateOrdinaryCommitDoesNotUndoTransaction(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		m := c.startCopier(nil)
		c.feed("a", 3*time.Second)
		until := time.Now().Add(12 * time.Second) // the commit of the next record times out before
		m.setInterceptor(func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
			if kind != protocol.Commit.Kind || time.Now().After(until) {
				return call(ctx)
			}
			c.deliverLate(15*time.Second, call)
			return hang(ctx)
		})
		c.feed("silent", 2*time.Second)
		c.feed("b", 30*time.Second)
		c.requireOutputAfterCrash("a b")
	})
}

// The member's commit hangs while it loses its partition to another member, and gets it back.
func TestOrdinaryCommitIsNotRetriedAfterPartitionReturns(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		m := c.startCopier(nil)
		c.feed("a", 3*time.Second)
		var cutOff atomic.Bool
		cutOff.Store(true)
		healed := make(chan struct{})
		m.setInterceptor(func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
			switch {
			case !cutOff.Load():
			case kind == protocol.Commit.Kind:
				<-healed
				return transport.Frame{}, errLost
			case kind == protocol.GroupHeartbeat.Kind:
				return transport.Frame{}, errLost
			}
			return call(ctx)
		})
		c.feed("silent", sessionTimeout+100*time.Millisecond)
		other := c.startCopier(nil)
		c.feed("b", time.Second)
		other.stop()
		cutOff.Store(false)
		time.Sleep(2 * time.Second)
		close(healed)
		time.Sleep(100 * time.Millisecond)
		c.requireOutputAfterCrash("a b")
	})
}

// The member's first transaction cannot begin until it has lost its partition, and has got it back.
func TestOutputOfLostPartitionIsNotCommittedAfterItReturns(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		m := c.startCopier(nil)
		c.feed("silent", 3*time.Second)
		var cutOff atomic.Bool
		healed := make(chan struct{})
		m.setInterceptor(func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
			switch {
			case kind == protocol.InitTransactions.Kind:
				select {
				case <-healed:
				case <-ctx.Done():
					return hang(ctx)
				}
			case kind == protocol.GroupHeartbeat.Kind && cutOff.Load():
				return transport.Frame{}, errLost
			}
			return call(ctx)
		})
		c.schedule("a", 3*time.Second) // the consumer itself would notice the loss of an uncommitted record
		time.Sleep(13 * time.Second)   // Send has given up waiting for the transactor
		cutOff.Store(true)
		time.Sleep(sessionTimeout + 100*time.Millisecond)
		other := c.startCopier(nil)
		time.Sleep(time.Second)
		other.stop()
		cutOff.Store(false)
		time.Sleep(2 * time.Second)
		close(healed)
		time.Sleep(5 * time.Second)
		c.requireOutputAfterCrash("a")
	})
}

// An ordinary commit is held back while the tombstones that it needs are slow.
func TestHeldCommitDoesNotFollowTransaction(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		m := c.startCopier(nil)
		c.schedule("silent", 10*time.Second)
		c.schedule("silent", 15*time.Second) // during the transaction, so the next ordinary commit is held back too
		time.Sleep(9 * time.Second)
		nextWrite := make(chan struct{})
		m.setInterceptor(func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error) {
			if kind == protocol.Produce.Kind {
				select {
				case <-nextWrite:
				case <-ctx.Done():
					return hang(ctx)
				}
			}
			return call(ctx)
		})
		time.Sleep(3500 * time.Millisecond)
		c.feed("a", 1200*time.Millisecond)
		nextWrite <- struct{}{} // the first tombstone
		time.Sleep(2 * time.Second)
		nextWrite <- struct{}{} // the output
		time.Sleep(3 * time.Second)
		c.requireOutputAfterCrash("a")
	})
}
