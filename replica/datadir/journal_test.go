package datadir

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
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

// firstGeneration is the file of the first process's journal that receives the commits.
const firstGeneration = "data/__journal.0000000109000000.1"

func journalCount(t *testing.T, fsys log.FS) int {
	names, err := fsys.ReadDir("data")
	require.NoError(t, err)
	return len(journal.IDs(names))
}

func TestOpenReplaysJournalAfterCrashAtEveryFileOperation(t *testing.T) {
	for n, crashed := 1, true; crashed; n++ {
		disk, _, logs := dirWithJournal(t)
		require.NoError(t, disk.PowerFail(nil))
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
		require.Zero(t, journalCount(t, disk))
	}
}

func TestCleanCloseLeavesNoJournal(t *testing.T) {
	disk, d, logs := dirWithJournal(t)
	for _, l := range logs {
		require.NoError(t, l.Close())
	}
	require.NoError(t, d.CloseLogs())
	require.NoError(t, disk.PowerFail(nil))
	names, err := disk.ReadDir("data")
	require.NoError(t, err)
	require.Equal(t, []string{"broker", "copies", "lives", "rides-0", "rides-1", "rides-2"}, names)
}

func TestLostJournalDamagesOnlyReplicasThatUsedIt(t *testing.T) {
	disk, _, _ := dirWithJournal(t)
	require.NoError(t, disk.PowerFail(nil))
	require.NoError(t, disk.Remove(firstGeneration))

	stopped, err := ReadStoppedBrokerDir(disk, "data")
	require.NoError(t, err)
	inventory, err := stopped.Inventory()
	require.NoError(t, err)
	for range 2 {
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

func TestJournalIsKeptWhileReplicaCannotBeOpened(t *testing.T) {
	for name, fault := range map[string]logtest.Fault{
		"journal unreadable": {Op: logtest.Read, Name: "__journal*"},
		"segment unwritable": {Op: logtest.Write, Name: "*.log"},
		"label unreadable":   {Op: logtest.Read, Name: "partition"},
	} {
		t.Run(name, func(t *testing.T) {
			disk, _, logs := dirWithJournal(t)
			require.NoError(t, disk.PowerFail(nil))
			fault.Err, fault.Every = syscall.EIO, 1
			disk.Inject(fault)
			d, err := openDir(disk)
			require.NoError(t, err)
			f, _ := d.Found(ridesPartition(0))
			require.Error(t, f.Damage)

			require.NoError(t, disk.PowerFail(nil))
			d, err = openDir(disk)
			require.NoError(t, err)
			f, _ = d.Found(ridesPartition(0))
			require.NoError(t, f.Damage)
			require.Equal(t, logs[0].End(), f.Log.End())
			require.Zero(t, journalCount(t, disk))
		})
	}
}

func TestCleanCloseRemovesJournalAfterRemovalOnFullDisk(t *testing.T) {
	disk, d, logs := dirWithJournal(t)
	disk.Limit(disk.Used())
	for i, l := range logs {
		require.NoError(t, d.Remove([]Unwanted{{ID: ridesPartition(i), Path: fmt.Sprint("data/rides-", i), Log: l}})[0])
	}
	require.NoError(t, d.CloseLogs())
	require.Zero(t, journalCount(t, disk))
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

// Partition 2, which never used a journal, stays corrupt while the broker crashes several times.
func TestNewestJournalIsKeptBesideLongDamagedReplica(t *testing.T) {
	disk, _, logs := dirWithJournal(t)
	require.NoError(t, disk.Remove("data/rides-2/flushed"))
	require.NoError(t, disk.SyncDir("data/rides-2"))
	for range maxUnclaimedJournals + 3 {
		require.NoError(t, disk.PowerFail(nil))
		d, err := openDir(disk)
		require.NoError(t, err)
		d.Journal().Enable()
		for n := range 2 * journaledBatches {
			f, _ := d.Found(ridesPartition(n % 2))
			logs[n%2] = f.Log
			_, err = f.Log.Append(0, newBatch())
			require.NoError(t, err)
			_, err = f.Log.Flush()
			require.NoError(t, err)
		}
	}

	require.NoError(t, disk.PowerFail(nil))
	disk.Inject(logtest.Fault{Op: logtest.Read, Name: "__journal*", Err: syscall.EIO, Every: 1})
	_, err := openDir(disk)
	require.NoError(t, err)

	require.NoError(t, disk.PowerFail(nil)) // also ends the fault
	d, err := openDir(disk)
	require.NoError(t, err)
	f, _ := d.Found(ridesPartition(0))
	require.NoError(t, f.Damage)
	require.Equal(t, logs[0].End(), f.Log.End())
	require.Equal(t, maxUnclaimedJournals+1, journalCount(t, disk))
}
