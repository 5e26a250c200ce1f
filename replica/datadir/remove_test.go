package datadir

import (
	"errors"
	"fmt"
	"math/rand"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// queueingFS is the file system of a broker that removes files in the background.
type queueingFS struct {
	*logtest.Disk
	queue *removal.Queue
}

func (f queueingFS) RemovalQueue() *removal.Queue { return f.queue }

// openQueueingDir opens a directory in which each batch has its own segment.
func openQueueingDir(t *testing.T, disk *logtest.Disk) (*Dir, *removal.Queue) {
	queue := removal.NewQueue(func(string, error) {})
	fsys := queueingFS{disk, queue}
	space := log.NewSpace(fsys, "data", 0)
	d, err := Open(Config{
		FS: fsys, Path: "data", Self: 1, Fresh: partition.UUID{9},
		Log:  func(partition.TopicConfig) log.Config { return log.Config{SegmentBytes: 1, Space: space} },
		Tell: func(Event) {},
	})
	require.NoError(t, err)
	return d, queue
}

func kill(disk *logtest.Disk) {
	disk.Fail(logtest.ErrCrashed)
	disk.Revive()
}

func drain(queue *removal.Queue) { queue.RemoveWhile(func() bool { return true }) }

var movingReplica = Label{ID: partition.ID{Topic: partition.UUID{1}}, Topic: partition.TopicConfig{Name: "rides"}}

// makeReplica creates movingReplica with n flushed batches.
func makeReplica(d *Dir, n int) (Found, error) {
	if err := errors.Join(d.Make([]Label{movingReplica})[0], d.List()); err != nil {
		return Found{}, err
	}
	f, _ := d.Take(movingReplica.ID)
	for range n {
		if _, err := f.Log.Append(0, newBatch()); err != nil {
			return f, err
		}
	}
	_, err := f.Log.Flush()
	return f, err
}

func removeReplica(d *Dir, f Found) error {
	if err := d.Remove([]Unwanted{{ID: f.ID, Path: f.Path, Log: f.Log}})[0]; err != nil {
		return err
	}
	return d.List()
}

// replicaDirs returns the names of the replicas' directories that are not empty.
func replicaDirs(t *testing.T, disk *logtest.Disk) []string {
	names, err := disk.ReadDir("data")
	require.NoError(t, err)
	return slices.DeleteFunc(names, func(name string) bool {
		files, _ := disk.ReadDir(filepath.Join("data", name))
		return len(files) == 0
	})
}

func TestReplicaNeverReusesADirectoryUnderRemoval(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	d, _ := openQueueingDir(t, disk)
	var queue *removal.Queue
	for _, want := range []string{"rides-0", "rides-0~01000000", "rides-0~01000001"} {
		f, err := makeReplica(d, 2)
		require.NoError(t, err)
		require.Equal(t, want, filepath.Base(f.Path))
		require.NoError(t, removeReplica(d, f))
		if want != "rides-0" {
			kill(disk)
			d, queue = openQueueingDir(t, disk)
		}
		require.False(t, d.Has(f.ID))
	}
	require.Len(t, replicaDirs(t, disk), 3, "Open only queues them")

	drain(queue)
	require.Empty(t, replicaDirs(t, disk))
	f, err := makeReplica(d, 1)
	require.NoError(t, err)
	require.Equal(t, "rides-0", filepath.Base(f.Path))
}

// A replica deletes a segment, is removed and moves back. The process dies at each disk call in turn. In half of the
// runs, a second process continues before the power fails. In half of each, the worker runs as early as it can.
func TestQueuedRemovalSurvivesACrashAtAnyPoint(t *testing.T) {
	sample.Heavy(t)
	for seed := range int64(24) {
		for call, finished := 1, false; !finished; call++ {
			finished = true // if the subtest fails, or is not selected
			t.Run(fmt.Sprintf("seed %d/call %d", seed, call), func(t *testing.T) {
				finished = moveBackAndCrash(t, seed, call)
			})
		}
	}
}

func moveBackAndCrash(t *testing.T, seed int64, call int) (finished bool) {
	disk := logtest.NewDisk(log.NewMemFS())
	d, queue := openQueueingDir(t, disk)
	old, err := makeReplica(d, 3)
	require.NoError(t, err)
	oldEnd := old.Log.End()

	working := false
	work := func() {
		if !working {
			working = true
			drain(queue)
			working = false
		}
	}
	if seed%4 >= 2 {
		disk.Before(func(logtest.Op, string) { work() })
	}
	disk.Crash(call)
	trimmed := old.Log.DeleteBefore(oldEnd/3) == nil
	removed := trimmed && removeReplica(d, old) == nil
	var movedBack Found
	if removed {
		if movedBack, err = makeReplica(d, 1); err != nil {
			movedBack = Found{}
		}
		work()
	}
	disk.Before(nil)
	finished = movedBack.Log != nil && len(queue.Dirs()) == 0
	if seed%2 == 1 {
		kill(disk)
		d, queue = openQueueingDir(t, disk)
		removed = removed || !d.Has(old.ID)
		steps := 3
		queue.RemoveWhile(func() bool {
			steps--
			return steps >= 0
		})
	}
	require.NoError(t, disk.PowerFailKeeping(0.5, rand.New(rand.NewSource(seed*1000+int64(call)))))

	d, queue = openQueueingDir(t, disk)
	drain(queue)
	f, found := d.Found(old.ID)
	if !found || f.Missing { // the worker may have removed a directory that was still listed
		require.Nil(t, movedBack.Log, "the new records are lost")
		for _, name := range replicaDirs(t, disk) {
			files, err := disk.ReadDir(filepath.Join("data", name))
			require.NoError(t, err)
			require.Equal(t, []string{partitionLabelFile + ".tmp"}, files, "only an interrupted Make may leave a file")
		}
		return finished
	}
	require.NoError(t, f.Damage)
	report, err := log.Verify(disk, f.Path)
	require.NoError(t, err)
	require.Empty(t, report.Damage)
	require.Equal(t, []string{filepath.Base(f.Path)}, replicaDirs(t, disk))
	switch {
	case movedBack.Log != nil:
		require.Equal(t, movedBack.Log.End(), f.Log.End())
	case removed:
		require.Less(t, f.Log.End(), oldEnd, "the replica came back")
	default:
		require.Equal(t, oldEnd, f.Log.End())
		require.True(t, f.Log.Start() > 0 || !trimmed, "the records came back")
	}
	return finished
}

func TestMarkedReplicaThatIsStillListedIsNotMissing(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	d, _ := openQueueingDir(t, disk)
	f, err := makeReplica(d, 2)
	require.NoError(t, err)
	require.NoError(t, d.Remove([]Unwanted{{ID: f.ID, Path: f.Path, Log: f.Log}})[0])
	kill(disk)

	d, _ = openQueueingDir(t, disk)
	require.False(t, d.Has(f.ID))
}

func TestRemovalOfAReplicaWithoutALabelResumesAfterARestart(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	d, _ := openQueueingDir(t, disk)
	f, err := makeReplica(d, 2)
	require.NoError(t, err)
	require.NoError(t, disk.Remove(filepath.Join(f.Path, partitionLabelFile)))
	require.NoError(t, removeReplica(d, f))
	require.NoError(t, disk.PowerFail(nil))

	_, queue := openQueueingDir(t, disk)
	drain(queue)
	require.Empty(t, replicaDirs(t, disk))
}

func TestDiscardQuarantinesNoDeletedSegmentAndKeepsTheNewOnes(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	d, queue := openQueueingDir(t, disk)
	f, err := makeReplica(d, 3)
	require.NoError(t, err)
	require.NoError(t, f.Log.DeleteBefore(f.Log.ActiveSegmentBase()))
	require.True(t, queue.HasReady())

	damage := errors.New("damaged")
	d.Vacate(f.Label, f.Path, f.Log, damage)
	require.NoError(t, d.Discard(&replica.Assignment{State: new(partition.State)}, f.ID, f.Topic, damage))
	f, _ = d.Take(f.ID)
	_, err = f.Log.Append(0, newBatch())
	require.NoError(t, err)
	drain(queue)

	names, err := disk.ReadDir(f.Path)
	require.NoError(t, err)
	require.Contains(t, names, "00000000000000000000.log")
	quarantined := slices.DeleteFunc(names, func(name string) bool { return filepath.Ext(name) != ".aside" })
	require.Len(t, quarantined, 1)
}
