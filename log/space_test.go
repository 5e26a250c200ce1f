package log_test

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A freeSpaceFS reports a configurable amount of free space, and counts the queries.
type freeSpaceFS struct {
	log.FS
	freeBytes  int64
	queryCount int
	err        error
}

func (r *freeSpaceFS) Room(string) (int64, error) { r.queryCount++; return r.freeBytes, r.err }

func TestAppendIsRejectedIfItWouldUseReservedDiskSpace(t *testing.T) {
	d := &freeSpaceFS{FS: log.NewMemFS(), freeBytes: 10_000}
	space := log.NewSpace(d, "d", 5_000)
	l := openLog(t, d, "d", log.Config{Space: space})
	other := openLog(t, d, "e", log.Config{Space: space})
	b := batchOf("a value")
	for range 30 { // about 80 bytes each, well within the 5,000 available
		_, err := l.Append(0, b)
		require.NoError(t, err)
		d.freeBytes -= int64(len(b))
	}
	require.Less(t, d.queryCount, 8, "half of the available space is used without a query")

	d.freeBytes = 5_050
	for range 30 { // use up the allowance from the last query
		if _, err := other.Append(0, b); err != nil {
			break
		}
	}
	_, err := l.Append(0, b)
	require.ErrorIs(t, err, log.ErrFull)
	require.ErrorIs(t, err, syscall.ENOSPC)
	full, ok := errors.AsType[*log.FullError](err)
	require.True(t, ok)
	require.Equal(t, int64(5_050), full.Room)
	end := l.End()
	_, err = l.Replicate(copyAtOffset(b, end, 0))
	require.ErrorIs(t, err, log.ErrFull)
	require.Equal(t, end, l.End())
	_, err = l.Flush()
	require.NoError(t, err, "a full log can still be flushed")
	require.NoError(t, l.DeleteBefore(10), "records can still be deleted")

	d.freeBytes = 20_000
	appendValues(t, l, 0, "there is room again")
	broken := errors.New("broken")
	d.freeBytes, d.err = 0, broken
	for range 1000 {
		if _, err = l.Append(0, b); err != nil {
			break
		}
	}
	require.ErrorIs(t, err, broken)
}

func copyAtOffset(b log.Batch, first log.Offset, epoch log.Epoch) log.Batch {
	c := append(log.Batch(nil), b...)
	c.Place(first, epoch)
	return c
}

func TestOSReportsFreeSpace(t *testing.T) {
	r, ok := log.OS().(log.Roomer)
	if !ok {
		t.Skip("not on this system")
	}
	room, err := r.Room(t.TempDir())
	require.NoError(t, err)
	require.Positive(t, room)
	_, err = r.Room("/does not exist")
	require.Error(t, err)
}

func TestFailedSyncIsNotClassifiedAsDiskFull(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	require.NoError(t, disk.MkdirAll("d"))
	disk.FailNth(logtest.Sync, 1, syscall.ENOSPC)
	failed := log.WriteFile(disk, "d/f", 1, 1, nil)
	disk.Limit(0)
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{log.WriteFile(disk, "d/f", 1, 1, nil), true},
		{&log.FullError{}, true},
		{fmt.Errorf("write: %w", syscall.EDQUOT), true},
		{failed, false}, // a failed sync is permanent, whatever its cause
		{syscall.EIO, false},
		{nil, false},
	} {
		require.Equal(t, tt.want, log.NoRoom(tt.err), "%v", tt.err)
	}
}

// Shortage becomes positive before appends are rejected, and includes a safety margin.
func TestLowDiskSpaceReportsBytesToDelete(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	space := log.NewSpace(disk, ".", 100)
	require.Zero(t, space.Shortage())
	for free, want := range map[int64]int64{1000: 0, 400: 0, 399: 101, 100: 400, 0: 500} {
		disk.Limit(free)
		require.Equal(t, want, space.Shortage(), "%d bytes are free", free)
	}
}

func TestMarkersAndPrivilegedLogsUsePartOfReservedDiskSpace(t *testing.T) {
	marker, data := log.Marker{ProducerID: 7, Serial: 1}.Batch(1), batchOf("a value")
	for _, tt := range []struct {
		name       string
		batch      log.Batch
		privileged bool
		mustLeave  int64
	}{
		{"records", data, false, 4000},
		{"records of a privileged log", data, true, 3000},
		{"marker", marker, false, 2000},
	} {
		d := &freeSpaceFS{FS: log.NewMemFS(), freeBytes: tt.mustLeave + int64(len(tt.batch))}
		cfg := log.Config{Space: log.NewSpace(d, "d", 4000), UseReservedDiskSpace: tt.privileged}
		leader, follower := openLog(t, d, "d", cfg), openLog(t, d, "e", cfg)
		_, err := leader.Append(0, tt.batch)
		require.NoError(t, err, tt.name)
		stored, err := leader.Read(0, 1, 1)
		require.NoError(t, err)

		d.freeBytes--
		_, err = leader.Append(0, tt.batch)
		require.ErrorIs(t, err, log.ErrFull, tt.name)
		_, err = follower.Replicate(stored)
		require.ErrorIs(t, err, log.ErrFull, tt.name)

		d.freeBytes++
		_, err = follower.Replicate(stored)
		require.NoError(t, err, tt.name)
	}
}
