package logtest_test

import (
	"fmt"
	"math"
	"math/rand"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

func TestWriteBeyondDiskCapacityStoresOnlyWhatFits(t *testing.T) {
	d := newDisk(t)
	createFile(t, d, "d/other", "1234567890", false)
	f := createFile(t, d, "d/a", "", false)
	room, err := d.Room("d")
	require.NoError(t, err)
	require.Equal(t, int64(math.MaxInt64), room)
	d.Limit(16)
	room, err = d.Room("d")
	require.NoError(t, err)
	require.EqualValues(t, 6, room)
	n, err := f.WriteAt([]byte("abcd"), 0)
	require.NoError(t, err)
	require.Equal(t, 4, n)
	n, err = f.WriteAt([]byte("efgh"), 4)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.Equal(t, 2, n)
	require.Equal(t, "abcdef", readContents(t, d, "d/a"))
	n, err = f.WriteAt([]byte("g"), 6)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.Zero(t, n)
	n, err = f.WriteAt([]byte("ABCDEF"), 0)
	require.NoError(t, err, "overwriting needs no space")
	require.Equal(t, 6, n)
	require.ErrorIs(t, f.Truncate(7), syscall.ENOSPC)
	require.NoError(t, f.Truncate(6))

	createFile(t, d, "d/empty", "", false)
	require.NoError(t, d.MkdirAll("d/e"))
	d.LimitNames(true)
	_, err = d.Create("d/new")
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.ErrorIs(t, d.MkdirAll("d/new"), syscall.ENOSPC)
	require.NoError(t, d.MkdirAll("d/e"))
	require.Equal(t, "(none)", readContents(t, d, "d/new"))
	createFile(t, d, "d/other", "", false) // truncating a file by recreating it also frees space

	n, err = f.WriteAt([]byte("ghijklmnopq"), 6)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.Equal(t, 10, n)
	d.Limit(17)
	_, err = f.WriteAt([]byte("q"), 16)
	require.NoError(t, err)
	require.NoError(t, d.Remove("d/a"))
	require.EqualValues(t, 17, d.Used(), "a removed file counts while it is open")
	require.NoError(t, f.Close())
	require.Zero(t, d.Used())
	d.Limit(-1)
	createFile(t, d, "d/b", string(make([]byte, 1000)), false)
}

// Used equals the total size of the visible files after any sequence of operations and power
// failures.
func TestUsedDiskSpaceEqualsTotalFileSize(t *testing.T) {
	for seed := range int64(30) {
		rng := rand.New(rand.NewSource(seed))
		under := log.NewMemFS()
		require.NoError(t, under.MkdirAll("d"))
		createFile(t, under, "d/3", "before", true)
		d := logtest.NewDisk(under)
		require.NoError(t, d.SyncDir("d"))
		for range 200 {
			name := fmt.Sprint("d/", rng.Intn(6))
			f, err := d.Open(name)
			if err != nil {
				f = createFile(t, d, name, "", false)
			}
			switch rng.Intn(7) {
			case 0:
				require.NoError(t, f.Truncate(rng.Int63n(2000)))
			case 1:
				require.NoError(t, d.Rename(name, fmt.Sprint("d/", rng.Intn(6))))
			case 2:
				require.NoError(t, d.Remove(name))
			case 3:
				require.NoError(t, f.Sync())
				require.NoError(t, d.SyncDir("d"))
			case 4:
				require.NoError(t, d.PowerFail(rng))
			default:
				_, err := f.WriteAt(make([]byte, rng.Intn(1500)), rng.Int63n(1500))
				require.NoError(t, err)
			}
			_ = f.Close()
			sum := 0
			names, err := d.ReadDir("d")
			require.NoError(t, err)
			for _, name := range names {
				sum += len(readContents(t, d, "d/"+name))
			}
			require.EqualValues(t, sum, d.Used(), "seed %d", seed)
		}
	}
}
