package partition

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

func TestMinISRWaiverLastsUntilEnoughReplicasAreInSync(t *testing.T) {
	id, replicas := ID{Topic: UUID{1}}, []BrokerID{1, 2, 3}
	brokers, members := []Broker{{ID: 1, Epoch: 1}, {ID: 2, Epoch: 1}, {ID: 3, Epoch: 1}}, []Member{{1, 1}, {2, 1}}
	config := TopicConfig{Name: "t"}.WithDefaults(3, false)
	table, err := Restore(Image{Offset: 1, Brokers: brokers, Topics: []Topic{{ID: id.Topic, Config: config, Partitions: []*State{{Replicas: replicas}}}}})
	require.NoError(t, err)
	table.Recover(100, brokers, map[ID]State{id: {Replicas: replicas, ELR: []BrokerID{1}}})
	require.Equal(t, int32(MinLevel), table.Level())

	for i, step := range []struct {
		isr    []BrokerID
		minISR int
	}{{[]BrokerID{1}, 1}, {[]BrokerID{1, 2}, 2}, {[]BrokerID{1}, 2}} {
		old, _ := table.Partition(id)
		next, _ := old.Change(Change{ISR: step.isr, MinISR: table.MinISR(id), Active: func(BrokerID) bool { return true }})
		require.Equal(t, []bool{true}, table.Apply(log.Offset(101+i), []Record{ChangePartition{ID: id, State: next, Members: members}}).Applied)

		fromSnapshot, err := DecodeSnapshot(table.Snapshot())
		require.NoError(t, err)
		var w wire.Writer
		image := table.Image(UUID{1}, 1, nil)
		image.Layout(w.Codec())
		image, err = wire.Decode[Image](w.Bytes())
		require.NoError(t, err)
		fromImage, err := Restore(image)
		require.NoError(t, err)
		for _, got := range []*Table{table, fromSnapshot, fromImage} {
			require.Equal(t, step.minISR, got.MinISR(id), "step %d", i)
			require.Equal(t, log.Offset(100), got.RecoveredAt())
		}
	}
}

// A readmitted replica that stays in LastKnownELR must not pass for a complete one.
func TestRecoveryKeepsOnlyOutagesWithAReadmittedReplica(t *testing.T) {
	id, brokers := ID{Topic: UUID{1}}, []Broker{{ID: 1, Epoch: 1}, {ID: 2, Epoch: 1}, {ID: 3, Epoch: 1}}
	state := State{Replicas: ids(1, 2, 3), LastKnownELR: ids(1, 2)}
	for readmitted, kept := range map[BrokerID]bool{NoBroker: false, 1: true, 3: false} {
		config := TopicConfig{Name: "t"}.WithDefaults(3, false)
		table, err := Restore(Image{Offset: 1, Brokers: brokers, Topics: []Topic{{ID: id.Topic, Config: config, Partitions: []*State{&state}}}})
		require.NoError(t, err)
		table.outages[id] = outage{ids(1, 3), readmitted}
		table.Recover(100, brokers, map[ID]State{id: state})
		require.Equal(t, kept, table.Readmitted(id) != NoBroker)
		require.Empty(t, table.ReadmissionCandidates(id))
	}
}
