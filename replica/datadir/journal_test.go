package datadir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

const journaledBatches = 8

// dirWithJournal returns a directory whose partitions 0 and 1 have batches only in the journal.
// Partition 2 is not Synced.
func dirWithJournal(t *testing.T) (*logtest.Disk, *Dir, []*log.Log) {
	disk := logtest.NewDisk(log.NewMemFS())
	d, err := openDir(disk)
	require.NoError(t, err)
	d.Journal().Enable()
	a := &replica.Assignment{State: &partition.State{ISR: []partition.BrokerID{1}}}
	var logs []*log.Log
	for i, durability := range []partition.Durability{partition.Synced, partition.Synced, partition.Replicated} {
		f, _, err := d.Use(a, ridesPartition(i), partition.TopicConfig{Name: "rides", Durability: durability})
		require.NoError(t, err)
		logs = append(logs, f.Log)
	}
	require.NoError(t, d.List())
	for range journaledBatches {
		for _, l := range logs {
			_, err = l.Append(0, newBatch())
			require.NoError(t, err)
			_, err = l.Flush()
			require.NoError(t, err)
		}
	}
	return disk, d, logs
}

func ridesPartition(n int) partition.ID {
	return partition.ID{Topic: partition.UUID{1}, Partition: partition.PartitionID(n)}
}

// readAsRelease2 reads the first file that release 0.2.0 reads in a directory, as it does.
func readAsRelease2(fsys log.FS) error {
	_, err := log.ReadFile(fsys, "data/broker", brokerIdentityMagic, 1)
	return err
}

func TestOpenReplaysJournalAfterCrashAtEveryFileOperation(t *testing.T) {
	for n, crashed := 1, true; crashed; n++ {
		disk, _, logs := dirWithJournal(t)
		require.NoError(t, disk.PowerFail(nil))
		require.ErrorIs(t, readAsRelease2(disk), log.ErrNewer)
		disk.Crash(n)
		_, err := openDir(disk)
		crashed = err != nil
		require.NoError(t, disk.PowerFailKeeping(float64(n%2), nil))

		d, err := openDir(disk)
		require.NoError(t, err)
		for i, l := range logs {
			f, _ := d.Found(ridesPartition(i))
			require.NoError(t, f.Damage)
			require.Equal(t, l.End(), f.Log.End())
		}
		require.Equal(t, []partition.ID{ridesPartition(2)}, d.Suspects())
		require.NoError(t, readAsRelease2(disk))
	}
}

func TestCleanCloseLeavesNoJournal(t *testing.T) {
	disk, d, logs := dirWithJournal(t)
	for _, l := range logs {
		require.NoError(t, l.Close())
	}
	require.NoError(t, d.CloseLogs())
	require.NoError(t, disk.PowerFail(nil))
	require.NoError(t, readAsRelease2(disk))
	names, err := disk.ReadDir("data")
	require.NoError(t, err)
	require.Equal(t, []string{"broker", "copies", "lives", "rides-0", "rides-1", "rides-2"}, names)
}

func TestLostJournalDamagesOnlyReplicasThatUsedIt(t *testing.T) {
	disk, _, _ := dirWithJournal(t)
	require.NoError(t, disk.PowerFail(nil))
	require.NoError(t, disk.Remove("data/journal.1"))

	stopped, err := ReadStoppedBrokerDir(disk, "data")
	require.NoError(t, err)
	inventory, err := stopped.Inventory()
	require.NoError(t, err)
	for range 2 { // the damage outlives the journal's files
		d, err := openDir(disk)
		require.NoError(t, err)
		for i := range 3 {
			f, _ := d.Found(ridesPartition(i))
			require.Equal(t, i < 2, f.Damage != nil)
			require.Equal(t, i < 2, inventory.Replicas[f.ID].Unreadable)
		}
		require.NoError(t, disk.PowerFail(nil))
	}

	d, err := openDir(disk)
	require.NoError(t, err)
	a := &replica.Assignment{State: &partition.State{}}
	require.NoError(t, d.Discard(a, ridesPartition(0), partition.TopicConfig{Name: "rides"}, log.ErrCorrupt))
	f, _ := d.Found(ridesPartition(0))
	require.NoError(t, f.Damage)
	require.Zero(t, f.Log.End())
}

func TestInventoryIncludesRecordsInJournal(t *testing.T) {
	disk, _, logs := dirWithJournal(t)
	require.NoError(t, disk.PowerFail(nil))
	changes := disk.Mutations()
	stopped, err := ReadStoppedBrokerDir(disk, "data")
	require.NoError(t, err)
	inventory, err := stopped.Inventory()
	require.NoError(t, err)
	require.Equal(t, logs[0].End(), inventory.Replicas[ridesPartition(0)].End)
	require.Equal(t, changes, disk.Mutations())
}
