package handle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestRenameIsCheckedOncePerMembership(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		requests := func() int32 {
			before := f.groupRequests.Load()
			require.NoError(f, f.assignment.checkNotRenamedOnce())
			return f.groupRequests.Load() - before
		}
		require.Positive(f, requests())
		require.Zero(f, requests())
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
