package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

func TestTopicDeleteTakesNamesAndPatterns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		jobs := topics.JobTableTopic("bug")
		for _, name := range []string{"a", "b", "bug", "bug.1", "bug.2", "bug.x.y", jobs + " -compact"} {
			v.mustRun("topic create " + name)
		}
		v.requireExit(1, `"c" does not exist`, "topic delete a c -yes")
		v.requireExit(1, "no topic matches", "topic delete a c* -yes")
		v.requireExit(1, "regular expressions", "topic delete .* -yes")
		v.requireExit(2, "bug.1\nbug.2\nsamsa: delete these 2 topics", "topic delete bug.*")
		require.Equal(t, "topic a is deleted\ntopic b is deleted\n", v.mustRun("topic delete a b a -yes"))
		v.requireExit(0, "skips 1 supporting topic", "topic delete bug.* -yes")
		require.Equal(t, []string{"bug", jobs, "bug.x.y"}, unexported.KnownTopics(v.client))
	})
}

func TestGroupDeletePrefersALiteralNameAndContinuesAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		v.mustRun("topic create orders")
		for _, name := range []string{"bug.**", "bug.1", "bug.2.x", "mail"} {
			require.NoError(t, v.client.Group(name).Reset(t.Context(), samsa.StartEarliest, "orders"))
		}
		consumer, err := v.client.NewConsumer(samsa.ConsumerConfig{Group: "bug.1", Topics: []string{"orders"}})
		require.NoError(t, err)
		defer consumer.Close()
		go consumer.Records(t.Context())(func(samsa.Record, error) bool { return false })
		time.Sleep(10 * time.Second)
		require.Equal(t, "group bug.** is deleted\n", v.mustRun("group delete bug.** -yes"))
		v.requireExit(2, "bug.1\nbug.2.x\n", "group delete bug.**")
		v.requireExit(1, "deleted 1 of 2 groups", "group delete bug.** -yes")
		require.Equal(t, "bug.1\nmail\n", v.mustRun("group list"))
	})
}
