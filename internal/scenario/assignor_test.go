package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
)

// Given two topics with the same partition count, the range assignor gives each member the same
// partition numbers of both, as members join and leave. Applications rely on this to join
// co-partitioned topics.
func TestRangeAssignorKeepsTopicsCopartitioned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := samsatest.Start(t, 3)
		client := c.Client()
		topics := []string{"orders", "payments"}
		for _, name := range topics {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 5}))
		}
		var readers []*groupReader
		check := func() {
			t.Helper()
			require.NoError(t, c.WaitAssigned(ctx, "g", len(readers)))
			synctest.Wait()
			total := 0
			for _, r := range readers {
				of := make(map[string]map[samsa.PartitionID]bool)
				for _, name := range topics {
					of[name] = make(map[samsa.PartitionID]bool)
				}
				for _, p := range r.Assigned() {
					of[p.Topic][p.Partition] = true
					total++
				}
				require.Equal(t, of["orders"], of["payments"])
			}
			require.Equal(t, 10, total)
		}
		for range 3 {
			readers = append(readers, startGroupReader(ctx, t, client, samsa.ConsumerConfig{Topics: topics, Assignor: "range"}))
			check()
		}
		require.NoError(t, readers[0].Close())
		readers = readers[1:]
		check()
		info, err := client.Group("g").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, "range", info.Assignor)
	})
}

// assignAllToLastInstance assigns every partition to the member whose instance ID sorts last.
func assignAllToLastInstance(members []samsa.GroupMember, topics []samsa.GroupTopic) [][]int {
	best := 0
	for i, m := range members {
		if m.Instance > members[best].Instance {
			best = i
		}
	}
	owners := make([][]int, len(topics))
	for t, topic := range topics {
		for range topic.Partitions {
			owners[t] = append(owners[t], best)
		}
	}
	return owners
}

func TestGroupUsesCustomAssignor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		disk := log.NewMemFS()
		cfg := samsa.Config{FS: disk, Assignors: map[string]samsa.Assignor{"last": assignAllToLastInstance}}
		broker, err := samsa.Open(ctx, cfg)
		require.NoError(t, err)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 4}))
		a := startGroupReader(ctx, t, client, samsa.ConsumerConfig{Assignor: "last", InstanceID: "a"})
		time.Sleep(time.Second)
		require.Len(t, a.Assigned(), 4)
		b := startGroupReader(ctx, t, client, samsa.ConsumerConfig{Assignor: "last", InstanceID: "b"})
		time.Sleep(time.Second)
		require.Empty(t, a.Assigned())
		require.Len(t, b.Assigned(), 4)

		misconfigured := startGroupReader(ctx, t, client, samsa.ConsumerConfig{Assignor: "lest"})
		err = <-misconfigured.loopErr
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.ErrorContains(t, err, `no assignor "lest"`)
		require.NoError(t, broker.Close())
	})
}

func TestOpenRejectsInvalidAssignors(t *testing.T) {
	for name, f := range map[string]samsa.Assignor{"": assignAllToLastInstance, "range": assignAllToLastInstance, "mine": nil} {
		_, err := samsa.Open(t.Context(), samsa.Config{Assignors: map[string]samsa.Assignor{name: f}})
		require.ErrorContains(t, err, "Assignors")
	}
}
