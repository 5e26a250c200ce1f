package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/roles"
)

func TestIsOrphanDistinguishesLostFromDeletedTopic(t *testing.T) {
	id := partition.ID{Topic: partition.UUID{7}}
	for name, tt := range map[string]struct {
		change func(*roles.Agenda)
		epoch  partition.BrokerEpoch
		want   bool
	}{
		"never mentioned":          {func(*roles.Agenda) {}, 1, true},
		"not registered":           {func(*roles.Agenda) {}, 0, false},
		"registration not applied": {func(*roles.Agenda) {}, 5, false},
		"deleted by an entry":      {func(g *roles.Agenda) { g.Applied(partition.Changes{Partitions: []partition.ID{id}}) }, 1, false},
		"absent from a snapshot":   {func(g *roles.Agenda) { g.Restored([]partition.ID{id}) }, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			table := newMetadataCache().table
			broker := partition.Broker{ID: 1, Directory: partition.UUID{1}, Incarnation: partition.UUID{2}}
			table.Apply(log.Offset(1), []partition.Record{partition.RegisterBroker{Broker: broker}})
			dirty := roles.NewAgenda(1, table, func(partition.ID) bool { return true })
			tt.change(&dirty)
			require.Equal(t, tt.want, isOrphan(table, &dirty, id, 1, tt.epoch))
		})
	}
}
