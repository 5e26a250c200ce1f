package handle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestRenameIsCheckedOncePerMembership(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		require.NoError(f, f.assignment.checkNotRenamedOnce())
		require.NoError(f, f.cluster.Close()) // any further request fails
		require.NoError(f, f.assignment.checkNotRenamedOnce())

		f.assignment.onAssigned(nil) // the member holds no partition, so it may have missed a rename
		require.ErrorIs(f, f.assignment.checkNotRenamedOnce(), errRejoin)
	})
}

func TestJobBudgetCountsEachGainedTopicOnce(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "tenant", Partitions: 4}))
		f.mu.Lock()
		defer f.mu.Unlock()
		f.divideJobBudget([]samsa.TopicPartition{ordersPartition})
		f.extendJobBudget(2, []samsa.TopicPartition{{Topic: "tenant"}})
		f.extendJobBudget(3, []samsa.TopicPartition{{Topic: "tenant", Partition: 1}})
		require.Equal(f, 3, f.reserve.owned)
		require.Equal(f, 5, f.reserve.all)
	})
}

func TestJobBudgetForgetsLostTopics(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "tenant", Partitions: 4}))
		lost := []samsa.TopicPartition{{Topic: "tenant"}}
		f.mu.Lock()
		f.divideJobBudget(lost)
		f.mu.Unlock()
		f.assignment.onLost(lost)
		require.NotContains(f, f.topicSizes, "tenant")
	})
}
