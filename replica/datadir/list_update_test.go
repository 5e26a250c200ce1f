package datadir

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func TestReplicaListAndTakenNamesFollowCreationsAndRemovals(t *testing.T) {
	fsys := log.NewMemFS()
	d, err := openDir(fsys)
	require.NoError(t, err)
	random := rand.New(rand.NewPCG(1, 2))
	paths := make(map[partition.ID]string)
	for range 300 {
		n := byte(random.IntN(20))
		id := partition.ID{Topic: partition.UUID{n + 1}}
		if path, exists := paths[id]; exists {
			require.NoError(t, d.Remove([]Unwanted{{ID: id, Path: path}})[0])
			delete(paths, id)
		} else {
			name := fmt.Sprint([]string{"rides", "Rides"}[n%2], n/2) // pairs that differ only in case
			require.NoError(t, d.Make([]Label{{ID: id, Topic: partition.TopicConfig{Name: name}}})[0])
			f, _ := d.Found(id)
			paths[id] = f.Path
		}
		require.Len(t, d.ownersByFoldedName, len(paths), "the names are distinct, and need no rebuild")
		if random.IntN(3) > 0 {
			continue
		}
		require.NoError(t, d.List())
		want := make(map[string]partition.ID)
		for id, path := range paths {
			want[filepath.Base(path)] = id
		}
		stored, err := readReplicaList(fsys, "data")
		require.NoError(t, err)
		require.Equal(t, want, stored)
		require.Equal(t, newReplicaList(want), d.persistedReplicaList, "it is sorted")
	}
}
