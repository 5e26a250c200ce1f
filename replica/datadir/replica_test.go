package datadir

import (
	"fmt"
	"math/rand"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
)

// runConcurrently calls do with 0 to n-1, all at the same time.
func runConcurrently(n int, do func(i int)) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { do(i) })
	}
	calls.Wait()
}

// openConcurrentDir opens a directory that works on its replicas concurrently.
func openConcurrentDir(fsys log.FS) (*Dir, error) {
	return Open(Config{
		FS: fsys, Path: "data", Self: 1, Fresh: partition.UUID{9}, Each: runConcurrently,
		Log:  func(partition.TopicConfig) log.Config { return log.Config{} },
		Tell: func(Event) {},
	})
}

// newPartitionLabels returns the labels for three partitions of the topic with the given ID.
func newPartitionLabels(topic byte) []Label {
	var all []Label
	for i := range partition.PartitionID(3) {
		all = append(all, Label{ID: partition.ID{Topic: partition.UUID{topic}, Partition: i}, Topic: partition.TopicConfig{Name: "rides"}})
	}
	return all
}

// The power fails at each disk call in turn while replicas are created and written to. Flushed
// records must survive, and a replica that was never listed must not count as damaged.
func TestConcurrentReplicaCreationSurvivesCrashAtAnyPoint(t *testing.T) {
	sample.Heavy(t)
	for seed := range int64(sample.Of(300)) {
		for n := 1; createAndCrash(t, n, seed); n++ {
		}
	}
}

func createAndCrash(t *testing.T, n int, seed int64) (crashed bool) {
	at := fmt.Sprintf("seed %d, cut at %d", seed, n)
	disk := logtest.NewDisk(log.NewMemFS())
	d, err := openConcurrentDir(disk)
	require.NoError(t, err)
	disk.Crash(n)
	written := false
	if errs := d.Make(newPartitionLabels(1)); !slices.ContainsFunc(errs, func(err error) bool { return err != nil }) && d.List() == nil {
		for _, id := range d.IDs() {
			f, _ := d.Found(id)
			if _, err := f.Log.Append(0, newBatch()); err != nil {
				break
			}
			if _, err := f.Log.Flush(); err != nil {
				break
			}
			written = id.Partition == 2
		}
	}
	_, err = disk.ReadDir("data")
	require.NoError(t, disk.PowerFailKeeping(0.5, rand.New(rand.NewSource(seed*1000+int64(n)))))
	d, openErr := openConcurrentDir(disk)
	require.NoError(t, openErr, at)
	for _, id := range d.IDs() {
		f, _ := d.Found(id)
		require.NoError(t, f.Damage, at)
		require.False(t, f.Behind, at)
		if written {
			require.Equal(t, log.Offset(3), f.Log.End(), at)
		}
	}
	if written {
		require.Len(t, d.IDs(), 3, at)
	}
	return err != nil
}

// The power fails at each disk call in turn while replicas are removed. The next start finishes the
// removal, so that each replica is either intact or gone.
func TestConcurrentReplicaRemovalSurvivesCrashAtAnyPoint(t *testing.T) {
	sample.Heavy(t)
	for seed := range int64(sample.Of(300)) {
		for n := 1; removeManyAndCrash(t, n, seed); n++ {
		}
	}
}

func removeManyAndCrash(t *testing.T, n int, seed int64) (crashed bool) {
	at := fmt.Sprintf("seed %d, cut at %d", seed, n)
	disk := logtest.NewDisk(log.NewMemFS())
	d, err := openConcurrentDir(disk)
	require.NoError(t, err)
	var unwanted []Unwanted
	for _, err := range d.Make(newPartitionLabels(1)) {
		require.NoError(t, err)
	}
	require.NoError(t, d.List())
	for _, id := range d.IDs() {
		f, _ := d.Found(id)
		_, err := f.Log.Append(0, newBatch())
		require.NoError(t, err)
		unwanted = append(unwanted, Unwanted{ID: id, Path: f.Path})
	}
	require.NoError(t, d.CloseLogs())
	disk.Crash(n)
	d.Remove(unwanted)
	_, err = disk.ReadDir("data")
	require.NoError(t, disk.PowerFailKeeping(0.5, rand.New(rand.NewSource(seed*1000+int64(n)))))
	d, openErr := openConcurrentDir(disk)
	require.NoError(t, openErr, at)
	for _, id := range d.IDs() {
		if f, _ := d.Found(id); !f.Missing { // a removed replica stays listed until List is called
			require.NoError(t, f.Damage, at)
			require.Equal(t, log.Offset(3), f.Log.End(), at)
		}
	}
	for _, err := range d.Make(newPartitionLabels(2)) { // a new topic with the same name
		require.NoError(t, err, at)
	}
	for _, w := range newPartitionLabels(2) {
		f, _ := d.Found(w.ID)
		require.Zero(t, f.Log.End(), at)
	}
	return err != nil
}
