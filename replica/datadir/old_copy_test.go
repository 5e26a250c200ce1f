package datadir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

func TestOpenRejectsDirectoryMarkedAsStaleBackup(t *testing.T) {
	disk := diskWithReplica(t)
	d, err := openDir(disk)
	require.NoError(t, err)
	require.ErrorIs(t, d.MarkAsOldCopy(replica.ErrOldDirectory), replica.ErrOldDirectory)
	require.NoError(t, disk.PowerFail(nil))
	require.Equal(t, readGolden(t, "old-copy-1"), fileHex(t, disk, "data/old-copy"))
	require.NoError(t, disk.FlipBit("data/old-copy", 20, 1))
	_, err = openDir(disk)
	require.ErrorIs(t, err, replica.ErrOldDirectory)
}

func TestRejectedRegistrationMarksDirectoryStaleOnlyIfStartCountProvesIt(t *testing.T) {
	for name, tt := range map[string]struct {
		directory     byte
		life, onDisk  uint64
		soleVoter     bool
		stops, marked bool
	}{
		"same start count":             {9, 2, 2, false, true, true},
		"higher start count":           {9, 5, 2, false, true, true},
		"metadata lags":                {9, 1, 2, false, false, false},
		"another directory":            {8, 5, 2, false, false, false},
		"a later process on this disk": {9, 3, 3, false, true, false},
		"the metadata is on this disk": {9, 5, 2, true, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			disk := diskWithReplica(t)
			d, err := openDir(disk)
			require.NoError(t, err)
			require.NoError(t, writeStartCount(disk, "data", tt.onDisk))
			registered := partition.Broker{Directory: partition.UUID{tt.directory}, Incarnation: partition.UUID{}.WithStartCount(tt.life)}
			require.Equal(t, tt.stops, d.HandleStaleRegistration(registered, tt.soleVoter) != nil)
			require.Equal(t, tt.marked, checkStaleCopyMarker(disk, "data") != nil)
		})
	}
}

func TestHighWatermarksSurviveARestart(t *testing.T) {
	disk := diskWithReplica(t)
	restart := func(want log.Offset) *Dir {
		require.NoError(t, disk.PowerFail(nil))
		d, err := openDir(disk)
		require.NoError(t, err)
		got, _ := d.HighWatermarkCheckpoint(testPartitionID).Load()
		require.Equal(t, want, got)
		return d
	}
	d := restart(0)
	d.HighWatermarkCheckpoint(testPartitionID).Raise(0x1122, &partition.State{Epoch: 7})
	d.HighWatermarkCheckpoint(testPartitionID).Raise(5, &partition.State{Epoch: 8}) // a new leader may have a lower high watermark
	require.NoError(t, d.SaveWatermarks())
	require.Equal(t, readGolden(t, "watermarks-1"), fileHex(t, disk, "data/watermarks"))

	d = restart(0x1122)
	d.HighWatermarkCheckpoint(testPartitionID).Raise(5, &partition.State{Epoch: 8, LossyEpoch: 8})
	require.NoError(t, d.SaveWatermarks())
	restart(5)

	require.NoError(t, disk.FlipBit("data/watermarks", 20, 1))
	restart(0)
}

func FuzzWatermarks(f *testing.F) {
	f.Add(append([]byte{1, 1}, make([]byte, watermarkEntrySize-1)...))
	f.Add([]byte{200, 1})
	f.Fuzz(func(t *testing.T, payload []byte) {
		disk := diskWithReplica(t)
		require.NoError(t, log.WriteFile(disk, "data/watermarks", watermarksMagic, fileVersion, payload))
		_, err := openDir(disk)
		require.NoError(t, err, "a hint never keeps a broker from starting")
	})
}
