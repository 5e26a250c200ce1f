package datadir

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A pledgingDisk lets logs buffer without limit, and has no space to release.
type pledgingDisk struct {
	*logtest.Disk
	pledged int64
}

func (d *pledgingDisk) Pledge(n int64) bool {
	d.pledged += n
	return true
}

func (d *pledgingDisk) Unpledge(n int64) { d.pledged -= n }

func (d *pledgingDisk) Redeem(err error, _ int64, _ float64, _ func() error) error { return err }

// dirWithBuffers returns a directory with two replicas whose newest batches are in their write buffers.
func dirWithBuffers(t *testing.T) (*pledgingDisk, *Dir, []Found) {
	disk := &pledgingDisk{Disk: logtest.NewDisk(log.NewMemFS())}
	cfg := log.Config{Space: log.NewSpace(disk, "data", 0)}
	d, err := Open(Config{
		FS: disk, Path: "data", Self: 1, Fresh: partition.UUID{9},
		Log:  func(partition.TopicConfig) log.Config { return cfg },
		Tell: func(Event) {},
	})
	require.NoError(t, err)
	d.Journal().Enable()
	a := &replica.Assignment{State: &partition.State{ISR: []partition.BrokerID{1}}}
	replicas := make([]Found, 2)
	for i := range replicas {
		replicas[i], _, err = d.Use(a, ridesPartition(i), partition.TopicConfig{Name: "rides", Durability: partition.Synced})
		require.NoError(t, err)
	}
	for range journaledBatches {
		for _, f := range replicas {
			_, err = f.Log.Append(0, newBatch())
			require.NoError(t, err)
			_, err = f.Log.Flush()
			require.NoError(t, err)
		}
	}
	require.Positive(t, disk.pledged)
	return disk, d, replicas
}

func remove(d *Dir, f Found) error {
	return d.Remove([]Unwanted{{ID: f.ID, Path: f.Path, Log: f.Log}})[0]
}

func discard(d *Dir, f Found) error {
	if f.Log != nil {
		d.Vacate(f.Label, f.Path, f.Log, log.ErrCorrupt)
	}
	return d.Discard(&replica.Assignment{State: &partition.State{}}, f.ID, f.Topic, log.ErrCorrupt)
}

func TestReplicaThatCannotLeaveJournalReleasesItOnceItIsGone(t *testing.T) {
	for how, drop := range map[string]func(*Dir, Found) error{"removed": remove, "discarded": discard} {
		for _, unwritable := range []string{"*.log", "flushed"} {
			t.Run(how+"/"+unwritable, func(t *testing.T) {
				disk, d, replicas := dirWithBuffers(t)
				require.NoError(t, replicas[1].Log.Close())
				disk.Inject(logtest.Fault{Op: logtest.Write, Name: unwritable, Every: 1, Err: syscall.ENOSPC})
				journals := func() int {
					_, err := d.Journal().Maintain(time.Time{})
					require.NoError(t, err)
					return journalCount(t, disk)
				}

				f := replicas[0]
				end := disk.Inject(logtest.Fault{Op: logtest.Rename, Every: 1, Err: syscall.ENOSPC})
				require.Error(t, drop(d, f))
				end()
				require.Equal(t, 1, journals(), "a restart would still open the log")
				require.Equal(t, unwritable == "*.log", disk.pledged > 0)

				f.Log = nil
				require.NoError(t, errors.Join(drop(d, f), drop(d, f)))
				require.Zero(t, journals())
				require.Zero(t, disk.pledged)
			})
		}
	}
}
