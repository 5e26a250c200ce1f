package node

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/stretchr/testify/require"
)

func TestCloseSucceedsOnUnstartedFailedOrCanceledNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.createTopic(partition.TopicConfig{Name: "rides"})
		require.NoError(t, c.stopBroker(1))

		n, err := Open(context.Background(), c.brokerConfig(1)) // never run
		require.NoError(t, err)
		require.NoError(t, n.Close())
		require.NoError(t, n.Close())

		n, err = Open(context.Background(), c.brokerConfig(1)) // failed before Run
		require.NoError(t, err)
		n.Attach(testPeers{}, fakeVoter{c.quorum, 1})
		n.Apply(1, []byte("no record at all"))
		require.ErrorContains(t, n.Run(t.Context()), "broker 1: metadata entry 1: ")
		require.NoError(t, n.Close())

		n, err = Open(context.Background(), c.brokerConfig(1)) // canceled before Run
		require.NoError(t, err)
		n.Attach(testPeers{}, fakeVoter{c.quorum, 1})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, n.Run(ctx))
		require.NoError(t, n.Close())
	})
}

func TestLogErrorsMapToResponseCodes(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want partition.Code
	}{
		{errors.Join(log.ErrFailed, errKilled), partition.StorageFailed},
		{errors.Join(log.ErrFailed, syscall.ENOSPC), partition.StorageFailed},
		{syscall.ENOSPC, partition.DiskFull},
		{log.ErrTooLarge, partition.BatchTooLarge},
		{log.ErrUnsupported, partition.Unsupported},
		{log.ErrShort, partition.CorruptBatch},
		{log.ErrOutOfOrder, partition.CorruptBatch},
		{&log.CorruptError{}, partition.CorruptBatch},
		{errKilled, partition.StorageFailed},
	} {
		require.Equal(t, tt.want, replica.WriteCode(tt.err), "%v", tt.err)
		require.Equal(t, tt.want == partition.DiskFull, log.NoRoom(tt.err), "%v", tt.err)
	}
	require.Equal(t, partition.OutOfRange, replica.ReadCode(&log.RangeError{}))
	require.Equal(t, partition.CorruptBatch, replica.ReadCode(&log.CorruptError{}))
	require.Equal(t, partition.NotLeader, replica.ReadCode(log.ErrClosed))
	require.Equal(t, partition.StorageFailed, replica.ReadCode(errKilled))
}

// requireDataDirUnlocked checks that the directory is not locked.
func requireDataDirUnlocked(t testing.TB, fsys log.FS, msg string, args ...any) {
	t.Helper()
	unlock, err := log.LockDir(fsys, "data")
	require.NoError(t, err, append([]any{msg}, args...)...)
	require.NoError(t, unlock())
}

// populateDataDir creates a data directory with a clean-shutdown marker and one partition.
func populateDataDir(t testing.TB, disk *logtest.Disk) {
	require.NoError(t, disk.MkdirAll("data/rides-0"))
	writeCleanShutdownMarker(t, disk, 5)
	topic := partition.TopicConfig{Name: "rides", SegmentBytes: 1 << 20, MaxBatchBytes: 1 << 20}
	require.NoError(t, datadir.WriteLabel(disk, "data/rides-0", datadir.Label{ID: partition.ID{Topic: partition.UUID{1}}, Topic: topic}))
}

func TestDirectoryIsLockedFromOpenToClose(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	c := &testCluster{t: t, brokers: map[partition.BrokerID]*testBroker{1: {id: 1, disk: disk}}}
	populateDataDir(t, disk)
	n, err := Open(context.Background(), c.brokerConfig(1))
	require.NoError(t, err)
	before := disk.Mutations()
	_, err = Open(context.Background(), c.brokerConfig(1))
	require.ErrorIs(t, err, log.ErrLocked)
	require.Equal(t, before, disk.Mutations(), "the second Open changed nothing")
	require.NoError(t, n.Close())
	again, err := Open(context.Background(), c.brokerConfig(1))
	require.NoError(t, err)
	require.NoError(t, n.Close())
	_, err = Open(context.Background(), c.brokerConfig(1))
	require.ErrorIs(t, err, log.ErrLocked, "a second Close must not release another node's lock")

	again.Fail(errors.New("no more"))
	_, err = Open(context.Background(), c.brokerConfig(1))
	require.ErrorIs(t, err, log.ErrLocked, "a failed node holds the lock until it is closed")
	require.NoError(t, again.Close())
	requireDataDirUnlocked(t, disk, "after a failure")
}

func TestCloseUnlocksAfterLastWrite(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	c := &testCluster{t: t, brokers: map[partition.BrokerID]*testBroker{1: {id: 1, disk: disk}}}
	populateDataDir(t, disk)
	cfg := c.brokerConfig(1)
	watched := &lockCheckingDisk{Disk: disk}
	cfg.FS = watched
	n, err := Open(context.Background(), cfg)
	require.NoError(t, err)
	require.NoError(t, n.Close())
	require.False(t, watched.lockHeld)
	require.Equal(t, disk.Mutations(), watched.mutationsAtUnlock, "nothing was written after the lock was freed")
	epoch := takeCleanShutdownMarker(t, disk)
	require.Equal(t, partition.BrokerEpoch(5), epoch, "the mark was written before the unlock")
}

// lockCheckingDisk records when its lock is released, and fails to open files while the lock is not
// held.
type lockCheckingDisk struct {
	*logtest.Disk
	lockHeld          bool
	mutationsAtUnlock int // the mutation count when the lock was first released
}

func (w *lockCheckingDisk) Lock(dir string) (func() error, error) {
	unlock, err := w.Disk.Lock(dir)
	w.lockHeld = err == nil
	return func() error {
		if w.lockHeld {
			w.lockHeld, w.mutationsAtUnlock = false, w.Mutations()
		}
		return unlock()
	}, err
}

func (w *lockCheckingDisk) Open(name string) (log.File, error) {
	if !w.lockHeld {
		return nil, errors.New("read without the lock: " + name)
	}
	return w.Disk.Open(name)
}

func TestOpenUnlocksAfterRejectingDirectory(t *testing.T) {
	for _, tt := range []struct {
		name   string
		damage func(disk *logtest.Disk) error
		want   string
	}{
		{"another broker's directory", func(disk *logtest.Disk) error {
			err := disk.Remove("data/broker")
			withDataDir(t, disk, 2, func(*datadir.Dir) {})
			return err
		}, "is broker 2's, not broker 1's"},
		{"a clean mark of a newer version", func(disk *logtest.Disk) error {
			return log.WriteFile(disk, "data/clean", 0x53434C4E, 2, nil)
		}, "newer"},
		{"a partition of a newer version", func(disk *logtest.Disk) error {
			return log.WriteFile(disk, "data/rides-0/partition", 0x53505254, 3, nil)
		}, "newer"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			disk := logtest.NewDisk(log.NewMemFS())
			c := &testCluster{t: t, brokers: map[partition.BrokerID]*testBroker{1: {id: 1, disk: disk}}}
			populateDataDir(t, disk)
			require.NoError(t, tt.damage(disk))
			_, err := Open(context.Background(), c.brokerConfig(1))
			require.ErrorContains(t, err, tt.want)
			requireDataDirUnlocked(t, disk, tt.name)
		})
	}
}

func TestOpenUnlocksAfterDiskError(t *testing.T) {
	bad := errors.New("bad disk")
	for op, name := range map[logtest.Op]string{
		logtest.Open: "open", logtest.Read: "read", logtest.Lock: "lock", logtest.Mutate: "mutate",
	} {
		for _, fresh := range []bool{true, false} {
			for nth := 1; ; nth++ {
				disk := logtest.NewDisk(log.NewMemFS())
				c := &testCluster{t: t, brokers: map[partition.BrokerID]*testBroker{1: {id: 1, disk: disk}}}
				if !fresh {
					populateDataDir(t, disk)
				}
				disk.FailNth(op, nth, bad)
				n, err := Open(context.Background(), c.brokerConfig(1))
				disk.Revive() // clears the fault if it was not reached
				if err == nil {
					require.NoError(t, n.Close())
				}
				requireDataDirUnlocked(t, disk, "%s %d, fresh %t", name, nth, fresh)
				if err == nil {
					require.Greater(t, nth, 1, "%s, fresh %t: nothing was failed", name, fresh)
					break
				}
			}
		}
	}
}
