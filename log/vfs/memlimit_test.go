package vfs_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/vfs"
)

func TestMemFSTracksMemoryUsage(t *testing.T) {
	m := vfs.NewLimitedMemFS(10 << 20)
	freeSpace := func() int64 {
		n, err := m.Room("")
		require.NoError(t, err)
		require.Equal(t, 10<<20-m.Used(), n)
		return n
	}
	files := map[string]vfs.File{}
	for i := range 4 {
		name := fmt.Sprint(i)
		f, err := m.Create(name)
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, 1<<20), 0)
		require.NoError(t, err)
		files[name] = f
	}
	require.EqualValues(t, 6<<20, freeSpace())
	require.NoError(t, files["0"].Truncate(512<<10))
	require.EqualValues(t, 6<<20+512<<10, freeSpace())
	require.NoError(t, m.Rename("0", "1"))
	require.EqualValues(t, 7<<20+512<<10, freeSpace())
	require.NoError(t, m.Remove("2"))
	_, err := files["2"].WriteAt(make([]byte, 3<<20), 0)
	require.NoError(t, err, "a removed file stays writable but is not counted")
	require.EqualValues(t, 8<<20+512<<10, freeSpace())
	_, err = m.Create("3")
	require.NoError(t, err)
	require.NoError(t, m.Remove("1"))
	require.EqualValues(t, 10<<20, freeSpace())
	_, err = m.Create("small")
	require.NoError(t, err)
	_, err = files["3"].WriteAt([]byte("x"), 0)
	require.NoError(t, err)
	require.Less(t, m.Used(), int64(2<<10))
	require.Positive(t, m.Used())

	unlimited, err := vfs.NewMemFS().Room("")
	require.NoError(t, err)
	require.EqualValues(t, int64(math.MaxInt64), unlimited)
	defaultLimit, err := vfs.NewLimitedMemFS(0).Capacity("")
	require.NoError(t, err)
	require.Positive(t, defaultLimit)
}
