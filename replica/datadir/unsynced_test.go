package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A process crashes at each file operation in a replica's lifecycle. The state that the next Open
// finds must survive a power failure.
func TestOpenSyncsFilesLeftUnsyncedByCrashedProcess(t *testing.T) {
	for call := 1; ; call++ {
		disk := diskWithReplica(t)
		d, err := openDir(disk)
		require.NoError(t, err)
		disk.Crash(call)
		if err = runReplicaLifecycle(d); err == nil {
			require.Greater(t, call, 50)
			return
		}
		require.ErrorIs(t, err, logtest.ErrCrashed)
		disk.Revive()
		want := describeReplicas(t, disk)
		require.NoError(t, disk.PowerFail(nil))
		require.Equal(t, want, describeReplicas(t, disk), "crash at call %d", call)
	}
}

// runReplicaLifecycle calls each method that changes the file names in a replica's directory.
func runReplicaLifecycle(d *Dir) error {
	a := &replica.Assignment{State: &partition.State{ISR: []partition.BrokerID{1}, Epoch: 2, LossyEpoch: 2}}
	topic, path, reason := partition.TopicConfig{Name: "rides"}, filepath.Join("data", "rides-3"), errors.New("a flipped bit")
	label := Label{ID: testPartitionID, Topic: topic, Behind: true}
	recreated := Label{ID: partition.ID{Topic: partition.UUID{2}, Partition: 3}, Topic: topic}
	for _, step := range []func() error{
		func() error { return d.NoteDamage(path, reason) },
		func() error { return d.ForgetDamage(path) },
		func() error { return d.Discard(a, testPartitionID, topic, reason) },
		func() error { _, err := d.Counted(a, path, label, true); return err },
		func() error { _, err := d.Rebuild(path, label, 3); return err },
		func() error { return d.Remove([]Unwanted{{ID: testPartitionID, Path: path}})[0] },
		d.List,
		func() error { return d.Make([]Label{recreated})[0] },
		d.List,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func describeReplicas(t *testing.T, disk *logtest.Disk) (all []string) {
	d, err := openDir(disk)
	require.NoError(t, err)
	require.NoError(t, d.List())
	for _, id := range d.IDs() {
		f, _ := d.Found(id)
		all = append(all, fmt.Sprintln(id, f.Behind, f.Since, f.Missing, f.Damage))
	}
	return all
}

func TestOpenDoesNotSyncUnchangedReplicas(t *testing.T) {
	disk := diskWithReplica(t)
	disk.Inject(logtest.Fault{Op: logtest.SyncDir, Name: "rides-3", Every: 1, Err: errors.New("a needless sync")})
	require.Len(t, describeReplicas(t, disk), 1)
}
