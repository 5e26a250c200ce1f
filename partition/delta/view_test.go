package delta

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestFormatCoversEveryFieldOfAnImage(t *testing.T) {
	fieldsByFormat := map[int]int{1: 20, 2: 20}
	require.Equal(t, fieldsByFormat[format], reflect.TypeFor[partition.Image]().NumField(),
		"add the new field to Table.ImageOf, Viewer.filter, View.patch and the model, and increase format")
}

func TestViewAcceptsReplicationThatAResizeHasReplaced(t *testing.T) {
	u := sampleCompleteUpdate()
	resized, other := u.Image.Topics[0], u.Image.Topics[1]
	u.Image.Resize = partition.Resize{Version: 1, Phase: partition.ResizeDone}
	u.Image.Replication = map[partition.UUID]partition.ReplicationHistory{
		resized.ID: {Former: []partition.Replication{{Replicas: 1, MinISR: 1}}},
	}
	view := must(NewView().Apply(u))
	require.NoError(t, view.Mismatch(resized, partition.TopicConfig{Name: resized.Config.Name, Replicas: 1}))
	require.Error(t, view.Mismatch(other, partition.TopicConfig{Name: other.Config.Name, Replicas: 1}))
}
