package requests

import (
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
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
			{config{}, config{Compact: true}, true},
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
