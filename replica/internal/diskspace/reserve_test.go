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
		"d/lives.tmp":                  MinReserve,
		"d/old-0/bounds.tmp":           MinReserve,
		"d/old-0/partition.tmp":        MinReserve,
		"d/__cluster/quorum-log/0.log": MinReserve * 3 / 4,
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
	disk.Limit(MinReserve)
	disk.LimitNames(true)
	for range 3 {
		require.NoError(t, log.WriteFile(r, "d/lives", 1, 1, make([]byte, 84)))
		require.EqualValues(t, MinReserve-100, fileSize(disk, "d/reserve"))
	}
	require.NoError(t, r.Remove("d/lives"))
	require.EqualValues(t, MinReserve, fileSize(disk, "d/reserve"))
	require.Equal(t, 1, draws)
}

func TestReserveIsUntouchedWithoutTheLock(t *testing.T) {
	_, disk := newReserve(t)
	disk.Limit(MinReserve)
	second := NewReserve(disk, "d", func() {})
	_, err := second.Lock("d")
	require.ErrorIs(t, err, vfs.ErrLocked)
	require.ErrorIs(t, writeFile(second, "d/lives", 1), syscall.ENOSPC)
}

func TestResizeIsDurableAndIgnoresSmallReductions(t *testing.T) {
	r, disk := newReserve(t)
	for _, step := range [][2]int64{{4, 4}, {2, 4}, {1, 1}, {40, 40}} {
		require.NoError(t, r.Resize(step[0]*MinReserve, true))
		require.Equal(t, step[1]*MinReserve, disk.Used())
	}
	require.NoError(t, disk.PowerFail(nil))
	require.EqualValues(t, 40*MinReserve, fileSize(disk, "d/reserve"))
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
	add("live", make([]byte, 2*MinReserve))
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
	require.Less(t, disk.Used(), before-2*MinReserve)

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
