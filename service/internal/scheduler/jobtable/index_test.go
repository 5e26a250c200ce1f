package jobtable

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestItemsAreOrderedStrictlyByTimeAndSequence(t *testing.T) {
	sorted := []*item{{at: 1, sequence: 2}, {at: 1, sequence: 3}, {at: 2, sequence: 1}}
	for i, a := range sorted {
		for j, b := range sorted {
			require.Equal(t, i < j, a.before(b), "%d before %d", i, j)
		}
	}
}

func TestIndexPredictsLoadsOnlyForChangesOfStoredPendingJobs(t *testing.T) {
	var x Index
	x.set(KeyOf("pending"), Head{State: Pending}, 7)
	x.set(KeyOf("delivered"), Head{State: Delivered}, 8)
	x.set(KeyOf("unwritten"), Head{State: Pending}, unwritten)
	for _, op := range []Op{Cancel, Reschedule} {
		offset, ok := x.LoadedBy(Command{Op: op, ID: "pending"})
		require.True(t, ok, op)
		require.EqualValues(t, 7, offset, op)
	}
	for id, op := range map[string]Op{"pending": Replace, "delivered": Cancel, "unwritten": Cancel, "unknown": Cancel} {
		_, ok := x.LoadedBy(Command{Op: op, ID: id})
		require.False(t, ok, id)
	}
}

func TestLargeIndexShrinksBelowAQuarterOfItsPeak(t *testing.T) {
	for _, c := range []struct{ added, kept, peak int }{
		{added: 1024, kept: 1, peak: 1024},
		{added: 1028, kept: 257, peak: 1028},
		{added: 1028, kept: 256, peak: 256},
	} {
		var x Index
		for i := range c.added {
			x.set(KeyOf(fmt.Sprint(i)), Head{State: Pending}, 0)
		}
		for i := c.kept; i < c.added; i++ {
			x.remove(KeyOf(fmt.Sprint(i)))
		}
		x.set(KeyOf("0"), Head{State: Delivered}, 0)
		require.Equal(t, c.peak, x.peak, c)
	}
}
