package diskspace

import (
	"bytes"
	"errors"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/vfs"
)

func newReserve(t *testing.T) (*Reserve, *logtest.Disk) {
	disk := logtest.NewDisk(log.NewMemFS())
	r := NewReserve(disk, "d", func() {})
	_, err := vfs.LockDir(r, "d")
	require.NoError(t, err)
	r.Establish()
	return r, disk
}

func writeFile(fsys vfs.FS, name string, size int) error {
	if err := fsys.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(bytes.Repeat([]byte{1}, size), 0)
	return errors.Join(err, f.Close())
}

func TestReserveLendsEachFileItsShare(t *testing.T) {
	for name, share := range map[string]int{
		"d/lives.tmp":                  minReserve,
		"d/old-0/bounds.tmp":           minReserve,
		"d/old-0/partition.tmp":        minReserve,
		"d/__cluster/quorum-log/0.log": minReserve * 3 / 4,
		"d/new-0/partition.tmp":        0,
		"d/old-0/0.log":                0,
		"d/old-0/keys/merge.tmp":       0,
		"d/__journal.7.1":              0,
	} {
		r, disk := newReserve(t)
		require.NoError(t, writeFile(r, "d/old-0/partition", 1))
		disk.Limit(disk.Used())
		require.ErrorIs(t, writeFile(r, name, share+1), syscall.ENOSPC, name)
		require.NoError(t, writeFile(r, name, share), name)
	}
}

func TestReserveLeavesNothingForOtherProgramsUntilItIsComplete(t *testing.T) {
	r, disk := newReserve(t)
	draws := 0
	r.onDraw = func() { draws++ }
	disk.Limit(minReserve)
	disk.LimitNames(true)
	for range 3 {
		require.NoError(t, log.WriteFile(r, "d/lives", 1, 1, make([]byte, 84)))
		require.EqualValues(t, minReserve-100, fileSize(disk, "d/reserve"))
	}
	require.NoError(t, r.Remove("d/lives"))
	require.EqualValues(t, minReserve, fileSize(disk, "d/reserve"))
	require.Equal(t, 1, draws)
}

func TestReserveIsUntouchedWithoutTheLock(t *testing.T) {
	_, disk := newReserve(t)
	disk.Limit(minReserve)
	second := NewReserve(disk, "d", func() {})
	_, err := second.Lock("d")
	require.ErrorIs(t, err, vfs.ErrLocked)
	require.ErrorIs(t, writeFile(second, "d/lives", 1), syscall.ENOSPC)
}

func TestResizeIsDurableAndIgnoresSmallReductions(t *testing.T) {
	r, disk := newReserve(t)
	for _, step := range [][2]int64{{4, 4}, {2, 4}, {1, 1}, {40, 40}} {
		require.NoError(t, r.Resize(step[0]*minReserve, true))
		require.Equal(t, step[1]*minReserve, disk.Used())
	}
	require.NoError(t, disk.PowerFail(nil))
	require.EqualValues(t, 40*minReserve, fileSize(disk, "d/reserve"))
}

// The first segment has a deleted value, and more live data than the reserve holds.
func TestCompactionSkipsSegmentThatDoesNotFitAndKeepsItsTombstones(t *testing.T) {
	r, disk := newReserve(t)
	l, _, err := log.Open(r, "d/t-0", log.Config{Space: log.NewSpace(r, "d", 0), ZerosAhead: -1})
	require.NoError(t, err)
	defer l.Close()
	add := func(key string, value []byte) {
		var b log.Builder
		b.Append(0, []byte(key), value, nil)
		_, err := l.Append(0, b.Build())
		require.NoError(t, err)
	}
	now := time.UnixMilli(0)
	compact := func() (log.Compaction, error) {
		now = now.Add(48 * time.Hour)
		return l.Compact(t.Context(), now, log.CompactConfig{UpTo: l.End(), UseReservedDiskSpace: true})
	}
	add("deleted", []byte("value"))
	add("live", make([]byte, 2*minReserve))
	require.NoError(t, l.Roll())
	add("deleted", nil)
	for range 30 {
		add("busy", make([]byte, 10<<10))
	}
	require.NoError(t, l.Roll())
	before := disk.Used()
	disk.Limit(before)

	done, err := compact()
	require.NoError(t, err)
	require.True(t, done.More)
	require.Less(t, disk.Used(), before-2*minReserve)

	disk.Limit(disk.Used())
	_, err = compact()
	require.ErrorIs(t, err, log.ErrFull)
	require.Zero(t, l.CompactedBelow())

	disk.Limit(before)
	done, err = compact()
	require.NoError(t, err)
	require.EqualValues(t, 3, done.RecordsOut)
	require.Zero(t, l.RemovedBelow(), "the tombstone's retention starts only now")
	done, err = compact()
	require.NoError(t, err)
	require.EqualValues(t, 1, done.Tombstones)
}

func TestReservePledgesOnlyItsBufferSpace(t *testing.T) {
	r, disk := newReserve(t)
	require.False(t, r.Pledge(1))
	require.NoError(t, r.SetBufferSpace(minReserve))
	require.EqualValues(t, 2*minReserve, disk.Used())
	require.True(t, r.Pledge(minReserve))
	require.False(t, r.Pledge(1))
	r.Unpledge(100)
	require.True(t, r.Pledge(100))

	disk.Limit(disk.Used() + 3*minReserve)
	free, err := r.Room("d")
	require.NoError(t, err)
	require.EqualValues(t, 2*minReserve, free, "pledged bytes count as used")

	disk.Limit(disk.Used())
	require.ErrorIs(t, r.SetBufferSpace(2*minReserve), syscall.ENOSPC)
	require.False(t, r.Pledge(1))
}

func TestPledgedSpaceIsNeitherLentToOthersNorTakenFromThem(t *testing.T) {
	const pledge = 4 * minReserve
	r, disk := newReserve(t)
	require.NoError(t, r.SetBufferSpace(pledge))
	require.True(t, r.Pledge(pledge))
	disk.Limit(disk.Used())
	require.EqualValues(t, minReserve/2, r.Lendable(0.5))
	require.ErrorIs(t, writeFile(r, "d/lives.tmp", minReserve+1), syscall.ENOSPC)
	require.NoError(t, r.Remove("d/lives.tmp"))

	write := func() error { return writeFile(r, "d/t-0/0.log", pledge) }
	require.NoError(t, r.Redeem(write(), pledge, 0, write))
	r.Unpledge(pledge)
	require.EqualValues(t, minReserve/2, r.Lendable(0.5))
	require.False(t, r.Pledge(1), "the buffer space is lent")
}

func TestRedeemLeavesSpaceForReplayIfAnotherProgramTakesWhatItReleases(t *testing.T) {
	const logs, pledge = 8, 64 << 10
	r, disk := newReserve(t)
	require.NoError(t, r.SetBufferSpace(logs*pledge))
	require.True(t, r.Pledge(logs*pledge))
	for range 3 * logs {
		err := r.Redeem(syscall.ENOSPC, pledge, 0.5, func() error {
			disk.Limit(disk.Used())
			return syscall.ENOSPC
		})
		require.ErrorIs(t, err, syscall.ENOSPC)
	}
	require.GreaterOrEqual(t, fileSize(disk, "d/reserve"), int64(logs*pledge))
}

func TestResizeKeepsBufferSpaceAndPledges(t *testing.T) {
	r, disk := newReserve(t)
	resizedTo := func() int64 {
		require.NoError(t, r.Resize(2*minReserve, false))
		return disk.Used() / minReserve
	}
	require.EqualValues(t, 2, resizedTo())
	require.NoError(t, r.SetBufferSpace(20*minReserve))
	require.EqualValues(t, 22, resizedTo())
	require.True(t, r.Pledge(4*minReserve))
	require.NoError(t, r.SetBufferSpace(0))
	require.EqualValues(t, 6, resizedTo())
	r.Unpledge(4 * minReserve)
	require.EqualValues(t, 2, resizedTo())
}

func TestBufferSpaceDoesNotGrowReserveAtEachStart(t *testing.T) {
	r, disk := newReserve(t)
	for range 3 {
		r.reset(fileSize(disk, "d/reserve"))
		require.NoError(t, errors.Join(r.SetBufferSpace(0), r.SetBufferSpace(minReserve)))
		require.EqualValues(t, 2*minReserve, disk.Used())
	}
}
