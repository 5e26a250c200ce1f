package scenario

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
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
