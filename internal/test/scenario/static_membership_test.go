package scenario

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
	"github.com/stretchr/testify/require"
)

// groupReader is a running consumer of group "g" that counts the changes to its assignment.
type groupReader struct {
	*samsa.Consumer
	assignmentChanges atomic.Int32
	loopErr           chan error // receives the error that ended the loop, or nil
}

// startGroupReader starts a consumer in group "g". It reads topic "t" unless cfg names other
// topics.
func startGroupReader(ctx context.Context, t *testing.T, client *samsa.Client, cfg samsa.ConsumerConfig) *groupReader {
	t.Helper()
	r := &groupReader{loopErr: make(chan error, 1)}
	change := func([]samsa.TopicPartition) { r.assignmentChanges.Add(1) }
	cfg.Group, cfg.OnAssigned, cfg.OnRevoked, cfg.OnLost = "g", change, change, change
	if cfg.Topics == nil {
		cfg.Topics = []string{"t"}
	}
	var err error
	r.Consumer, err = client.NewConsumer(cfg)
	require.NoError(t, err)
	go func() {
		for _, err := range r.Records(ctx) {
			if err != nil {
				r.loopErr <- err
				return
			}
		}
		r.loopErr <- nil
	}()
	return r
}

// Static members are replaced one at a time, as in a rolling deployment. Each replacement
// immediately gets its predecessor's partitions, and the other members are not rebalanced.
func TestStaticMembersAreReplacedWithoutRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 7}))
		readers := make([]*groupReader, 3)
		for i := range readers {
			readers[i] = startGroupReader(ctx, t, client, samsa.ConsumerConfig{InstanceID: fmt.Sprint("mail-", i)})
		}
		require.NoError(t, c.WaitAssigned(ctx, "g", 3))
		synctest.Wait()
		for i, old := range readers {
			had := old.Assigned()
			require.NotEmpty(t, had)
			before := readers[(i+1)%3].assignmentChanges.Load() + readers[(i+2)%3].assignmentChanges.Load()
			require.NoError(t, old.Close())
			time.Sleep(20 * time.Second) // the program restarts

			info, err := client.Group("g").Info(ctx)
			require.NoError(t, err)
			require.Len(t, info.Members, 3)
			away := 0
			for _, m := range info.Members {
				if m.Away {
					away++
					require.Equal(t, fmt.Sprint("mail-", i), m.InstanceID)
					require.ElementsMatch(t, had, m.Assigned)
				}
			}
			require.Equal(t, 1, away)

			began := time.Now()
			readers[i] = startGroupReader(ctx, t, client, samsa.ConsumerConfig{InstanceID: fmt.Sprint("mail-", i)})
			for len(readers[i].Assigned()) == 0 {
				time.Sleep(time.Millisecond)
			}
			require.Less(t, time.Since(began), 100*time.Millisecond)
			require.ElementsMatch(t, had, readers[i].Assigned())
			time.Sleep(10 * time.Second)
			require.Equal(t, before, readers[(i+1)%3].assignmentChanges.Load()+readers[(i+2)%3].assignmentChanges.Load())
		}
		// A member that does not return loses its partitions after the session timeout.
		require.NoError(t, readers[0].Close())
		time.Sleep(31 * time.Second)
		require.Len(t, append(readers[1].Assigned(), readers[2].Assigned()...), 7)
	})
}

// A program with an embedded broker and a static member is killed and restarted. The member gets
// its partitions back, and they are never assigned to another member.
func TestStaticMemberKeepsPartitionsAcrossBrokerCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := samsatest.Start(t, 3)
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 4}))
		other := startGroupReader(ctx, t, c.Client(), samsa.ConsumerConfig{InstanceID: "b"})
		first := startGroupReader(ctx, t, c.Broker(2).Client(), samsa.ConsumerConfig{InstanceID: "a"})
		require.NoError(t, c.WaitAssigned(ctx, "g", 2))
		synctest.Wait()
		had, before := first.Assigned(), other.assignmentChanges.Load()
		require.Len(t, had, 2)
		require.NoError(t, c.Kill(2))
		require.NoError(t, c.Restart(ctx, 2))
		began := time.Now()
		again := startGroupReader(ctx, t, c.Broker(2).Client(), samsa.ConsumerConfig{InstanceID: "a"})
		for len(again.Assigned()) == 0 {
			time.Sleep(time.Millisecond)
		}
		require.Less(t, time.Since(began), 5*time.Second)
		require.ElementsMatch(t, had, again.Assigned())
		require.Equal(t, before, other.assignmentChanges.Load())
	})
}

// Two processes of a deployment use the same instance ID by mistake. The first keeps running and
// the second fails.
func TestDuplicateInstanceIDIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := samsatest.Start(t, 1)
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		first := startGroupReader(ctx, t, c.Client(), samsa.ConsumerConfig{InstanceID: "mail"})
		require.NoError(t, c.WaitAssigned(ctx, "g", 1))
		time.Sleep(time.Minute)
		began := time.Now()
		second := startGroupReader(ctx, t, c.Client(), samsa.ConsumerConfig{InstanceID: "mail"})
		err := <-second.loopErr
		require.Less(t, time.Since(began), 4*time.Second)
		require.ErrorIs(t, err, samsa.ErrInstanceInUse)
		require.ErrorContains(t, err, `instance id "mail"`)
		require.NoError(t, second.Close())
		require.Len(t, first.Assigned(), 1)
		require.EqualValues(t, 1, first.assignmentChanges.Load())
	})
}

// noStaticMembersTransport makes a broker behave like a release without static membership, by
// rejecting heartbeats that use it.
type noStaticMembersTransport struct {
	transport.Transport
	rejectedRequests atomic.Int32
}

func (tr *noStaticMembersTransport) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	return tr.Transport.Join(addr, func(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
		if f.Kind == cluster.KindGroupHeartbeat {
			if req, err := group.DecodeHeartbeatRequest(f.Head); err == nil && (req.Instance != "" || req.Epoch < group.Leave) {
				tr.rejectedRequests.Add(1)
				var w wire.Writer
				(&group.HeartbeatResponse{Code: partition.Unsupported}).Encode(&w)
				return transport.Frame{Kind: f.Kind, Head: w.Bytes()}, nil
			}
		}
		return handler(ctx, from, f)
	})
}

// During an upgrade, a broker of the previous release may coordinate the group. A consumer with an
// instance ID then joins as a dynamic member.
func TestStaticMemberJoinsDynamicallyOnOlderBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		network := transport.NewNetwork()
		link := &noStaticMembersTransport{Transport: network}
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: link})
		require.NoError(t, err)
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		for range 2 {
			began := time.Now()
			r := startGroupReader(ctx, t, client, samsa.ConsumerConfig{InstanceID: "a"})
			for len(r.Assigned()) == 0 {
				time.Sleep(time.Millisecond)
			}
			require.Less(t, time.Since(began), time.Second)
			require.NoError(t, r.Close())
		}
		require.EqualValues(t, 2, link.rejectedRequests.Load())
		require.NoError(t, client.Close())
		require.NoError(t, broker.Close())
	})
}

// killableTransport simulates the death of a client's process: once the alive context ends, all of
// its calls fail.
type killableTransport struct {
	transport.Transport
	aliveCtx context.Context
}

type killableNode struct {
	transport.Node
	aliveCtx context.Context
}

func (k killableTransport) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	node, err := k.Transport.Join(addr, handler)
	return killableNode{node, k.aliveCtx}, err
}

func (n killableNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	if n.aliveCtx.Err() != nil {
		return transport.Frame{}, transport.ErrRefused
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.aliveCtx, cancel)()
	return n.Node.Call(ctx, to, f)
}

// A static member on a dialed client dies without leaving, and is restarted immediately. The
// coordinator cannot know that the old consumer is dead, so the new one waits until the old session
// expires. It then gets the same partitions, and the other member is not rebalanced.
func TestRestartedStaticMemberWaitsForOldSessionToExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		network := transport.NewNetwork()
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: network})
		require.NoError(t, err)
		alive, die := context.WithCancel(ctx)
		dying, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: killableTransport{network, alive}})
		require.NoError(t, err)
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 4}))

		other := startGroupReader(ctx, t, client, samsa.ConsumerConfig{InstanceID: "b"})
		first := startGroupReader(ctx, t, dying, samsa.ConsumerConfig{InstanceID: "a", SessionTimeout: 12 * time.Second})
		time.Sleep(time.Minute)
		had, before := first.Assigned(), other.assignmentChanges.Load()
		require.Len(t, had, 2)
		die()
		began := time.Now()
		again := startGroupReader(ctx, t, client, samsa.ConsumerConfig{InstanceID: "a", SessionTimeout: 12 * time.Second})
		for len(again.Assigned()) == 0 {
			require.Less(t, time.Since(began), 15*time.Second)
			time.Sleep(time.Millisecond)
		}
		require.Greater(t, time.Since(began), 8*time.Second, "the old consumer may have been alive")
		require.ElementsMatch(t, had, again.Assigned())
		require.Equal(t, before, other.assignmentChanges.Load())
		require.Empty(t, first.Assigned())
		require.NoError(t, client.Close())
		require.NoError(t, dying.Close())
		require.NoError(t, broker.Close())
	})
}
