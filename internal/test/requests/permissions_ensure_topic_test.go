package requests

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

func TestEnsureTopicFailsOnlyIfADeniedChangeWouldKeepRecords(t *testing.T) {
	type config = samsa.TopicConfig
	for _, needs := range []samsa.ACL{onTopic(samsa.ACLDescribe, "ledger"), onTopic(samsa.ACLCreate, "ledger")} {
		for i, tt := range []struct {
			stored, given config
			denied        bool
		}{
			{config{}, config{Retention: -1}, true},
			{config{}, config{Retention: 14 * 24 * time.Hour}, true},
			{config{}, config{Retention: 7 * 24 * time.Hour}, false},
			{config{Compact: true}, config{Compact: true, TombstoneRetention: -1}, true},
			{config{}, config{Retention: time.Hour}, false},
			{config{}, config{MaxBatchBytes: 2 << 20}, false},
			{config{Retention: -1}, config{Retention: -1, Partitions: 2}, false},
			{config{Compact: true}, config{Compact: true, Retention: -1}, false},
		} {
			t.Run(fmt.Sprint(needs.Operation, i), func(t *testing.T) {
				withACLFixture(t, func(t *testing.T, f *aclFixture) {
					tt.stored.Name = "ledger"
					tt.given.Name = "ledger"
					require.NoError(t, f.root.CreateTopic(f.ctx, tt.stored))
					f.grant(needs)
					err := f.dial("alice").EnsureTopic(f.ctx, tt.given)
					if !tt.denied {
						require.NoError(t, err)
						return
					}
					require.ErrorIs(t, err, samsa.ErrDenied)
					require.ErrorContains(t, err, "must be raised")
				})
			})
		}
	}
}

func TestEnsureTopicFailsForMissingCompactionOnlyIfItMayReadTheSettings(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		require.NoError(t, f.root.CreateTopic(f.ctx, samsa.TopicConfig{Name: "ledger"}))
		compacted := samsa.TopicConfig{Name: "ledger", Compact: true}
		f.grant(onTopic(samsa.ACLCreate, "ledger"))
		require.NoError(t, f.dial("alice").EnsureTopic(f.ctx, compacted))
		f.grant(onTopic(samsa.ACLDescribe, "ledger"))
		err := f.dial("alice").EnsureTopic(f.ctx, compacted)
		require.ErrorIs(t, err, samsa.ErrDenied)
		require.ErrorContains(t, err, "`samsa topic alter ledger -compact`")
	})
}

func TestBrokersCountTheHeldRecordsOfAHiddenGroupWithoutNamingIt(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		require.NoError(t, f.root.CreateTopic(f.ctx, samsa.TopicConfig{Name: "ledger"}))
		briefly, cancel := context.WithTimeout(f.ctx, 5*time.Second)
		defer cancel()
		cfg := handle.Config{Group: "secret", Topics: []string{"ledger"}}
		require.NoError(t, handle.Run(briefly, f.root, cfg, func(context.Context, samsa.Record) error { return nil }))
		f.seed("ledger", "a")
		time.Sleep(20 * time.Second)

		count := func() cluster.HeldRecords {
			router := unexported.Router(f.dial("alice"))
			topic, err := router.Find(f.ctx, "ledger")
			require.NoError(t, err)
			held, err := router.TopicAdmin().CountHeld(f.ctx, topic, partition.Limits{Retention: time.Second})
			require.NoError(t, err)
			return held
		}
		f.grant(onTopic(samsa.ACLDescribe, "ledger"), onTopic(samsa.ACLAlterConfigs, "ledger"))
		require.Equal(t, cluster.HeldRecords{Records: 1}, count())
		f.grant(onGroup(samsa.ACLDescribe, "secret"))
		require.Equal(t, cluster.HeldRecords{Records: 1, Group: "secret"}, count())
	})
}
