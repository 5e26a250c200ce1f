package scenario

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

// A shrink from three voters passes through two, and both must work. It would otherwise remove the
// voter with the lowest ID first, so these tests break the other one.
func TestShrinkRemovesBrokenVoterFirst(t *testing.T) {
	for name, breakVoter := range map[string]func(*statefulSet, samsa.BrokerID){
		"dead, but not fenced yet": func(s *statefulSet, id samsa.BrokerID) {
			s.network.Pause(podAddr(id))
			s.t.Cleanup(s.network.Heal)
		},
		"lost vote": func(s *statefulSet, id samsa.BrokerID) {
			s.stop(id, 20*time.Second)
			s.configs[id].FS = log.NewMemFS()
			s.start(id)
			s.syncMetadata(id)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStatefulSet(t, func(cfg *samsa.Config) { cfg.DisableSelfHealing = true }, func(t *testing.T, s *statefulSet) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				controller := s.brokers[1].Quorum().Leader
				others := slices.DeleteFunc(brokerIDs(1, 2, 3), func(id samsa.BrokerID) bool { return id == controller })
				breakVoter(s, others[1])
				client := s.brokers[controller].Client()
				require.NoError(t, client.Resize(ctx, samsa.ResizeConfig{Brokers: brokerIDs(controller)}))
				requireShape(ctx, t, client, brokerIDs(controller), 1, 1)
			})
		})
	}
}

func TestDrainedBrokerGetsNoVoteUntilResizeListsIt(t *testing.T) {
	withStatefulSet(t, nil, func(t *testing.T, s *statefulSet) {
		ctx := testContext(t)
		require.NoError(t, s.client.Drain(ctx, 3, samsa.ResizeConfig{}))
		err := s.client.AddVoter(ctx, 3)
		require.ErrorIs(t, err, samsa.ErrInvalidVoters)
		require.ErrorContains(t, err, "the broker is drained")
		require.NoError(t, s.client.Resize(ctx, samsa.ResizeConfig{Brokers: brokerIDs(1, 2, 3)}))
		requireShape(ctx, t, s.client, brokerIDs(1, 2, 3), 3, 2)
	})
}
