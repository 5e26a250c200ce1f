package backup_test

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/internal/archive"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestVerifyKeepsOnlyOnePointInMemory(t *testing.T) {
	const partitions, points = 1000, 256 // 22 MiB if all are kept
	store, last := storetest.Memory(), &archive.Point{}
	last.Topics = []archive.Topic{{Config: samsa.TopicConfig{Name: "orders", Partitions: partitions}, Partitions: make([]archive.Partition, partitions)}}
	last.Topics[0].Partitions[0].Extents = []archive.Extent{{Next: 1, Size: 1, Checksum: archive.Checksum([]byte("x"))}}
	require.NoError(t, store.Create(t.Context(), archive.ObjectID{}.Name(), []byte("x")))
	for i := range points {
		p := last.Clone()
		p.Topics[0].Partitions[0].Highest++
		p.Follow(last.Header, i == 0)
		data, err := p.Encode(last)
		require.NoError(t, err)
		require.NoError(t, store.Create(t.Context(), archive.PointName(p.Number), data))
		last = p
	}
	liveBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before, during := liveBytes(), int64(0)
	v, err := backup.Verify(t.Context(), store, backup.VerifyConfig{Deep: true, Progress: func(backup.Progress) { during = liveBytes() }})
	require.NoError(t, err)
	require.EqualValues(t, points, v.Usable.Number)
	require.NotZero(t, during)
	require.Less(t, during-before, int64(8<<20))
}

func TestPanicInProgressFailsTheCall(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		f.send("orders", 0, "a")
		panics := func(backup.Progress) { panic("no terminal") }
		_, err := backup.Once(f.ctx, f.client, f.store, backup.Config{Progress: panics})
		require.ErrorContains(f, err, "panic in Progress: no terminal")
		_, err = backup.Once(f.ctx, f.client, f.store, backup.Config{})
		require.NoError(f, err)
		for _, phase := range []backup.Phase{backup.Checking, backup.Loading} {
			_, err = backup.Restore(f.ctx, f.newCluster(1).client, f.store, backup.RestoreConfig{Progress: func(p backup.Progress) {
				if p.Phase == phase {
					panics(p)
				}
			}})
			require.ErrorContains(f, err, "panic in Progress: no terminal")
		}
	})
}
