package partition

import (
	"encoding/hex"
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/stretchr/testify/require"
)

func TestPlacementsSurviveSnapshotsAndImagesButNotTheirTopic(t *testing.T) {
	id := ID{Topic: UUID{1}}
	moving := &State{Replicas: ids(2, 1), Origin: ids(1), Target: ids(2)}
	table, err := Restore(Image{Topics: []Topic{{ID: id.Topic, Config: TopicConfig{Name: "rides"}, Partitions: []*State{moving}}}})
	require.NoError(t, err)
	placement, voters := Placement{Home: ids(1)}, VoterPlacement{Home: ids(3), Goal: ids(4), Changing: true}
	changes := table.Apply(1, []Record{SetPlacement{id, placement}, SetVoterPlacement{voters}, SetPlacement{ID{}, placement}})
	require.Equal(t, []bool{true, true, false}, changes.Applied)
	require.Regexp(t, "0d01000000030100000004010101(00){20}0100000001$", hex.EncodeToString(table.Snapshot()))

	fromSnapshot, err := DecodeSnapshot(table.Snapshot())
	require.NoError(t, err)
	var w wire.Writer
	image := table.Image(UUID{}, NoBroker, nil)
	image.Layout(w.Codec())
	image, err = wire.Decode[Image](w.Bytes())
	require.NoError(t, err)
	fromImage, err := Restore(image)
	require.NoError(t, err)
	for _, got := range []*Table{table, fromSnapshot, fromImage} {
		require.Equal(t, placement, got.Placement(id))
		require.Equal(t, voters, got.VoterPlacement())
		require.EqualValues(t, defaultReplacementRate, got.CopyRate())
		got.Apply(2, []Record{DeleteTopic{id.Topic}})
		require.Zero(t, got.Placement(id))
		require.Zero(t, got.CopyRate())
	}
}

func TestPlacementsKeepAPinnedLeaderOnlyIfAnotherBrokerIsReplaced(t *testing.T) {
	id := ID{Topic: UUID{1}}
	for name, c := range map[string]struct {
		home, next []BrokerID
		want       BrokerID
	}{
		"same replicas":           {nil, ids(1, 2), 1},
		"reassignment":            {nil, ids(1, 3), NoBroker},
		"another broker replaced": {ids(1, 2), ids(1, 3), 1},
		"pinned leader replaced":  {ids(1, 2), ids(3, 2), NoBroker},
	} {
		table := NewTable()
		table.pinnedLeaders[id], table.placements[id] = 1, Placement{Home: c.home}
		table.updatePlacement(id, &State{Replicas: ids(1, 2)}, &State{Replicas: c.next})
		require.Equal(t, c.want, table.PinnedLeader(id), name)
	}
}

func TestPlacementsYieldToAResize(t *testing.T) {
	replaced, explicit := ID{Topic: UUID{1}}, ID{Topic: UUID{2}}
	table := NewTable()
	table.placements[replaced], table.placements[explicit] = Placement{Home: ids(1)}, Placement{Explicit: true}
	require.True(t, table.setResize(SetResize{Resize: Resize{Version: 1, Phase: ResizeRunning}}))
	require.Zero(t, table.Placement(replaced))
	require.True(t, table.Placement(explicit).Explicit, "the resize may be cancelled")

	require.True(t, table.setResize(SetResize{Resize: Resize{Version: 2, Phase: ResizeDone}}))
	require.Zero(t, table.Placement(explicit))
}
