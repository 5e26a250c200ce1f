package consume

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// deletedPartition belongs to a topic that was deleted before the consumer could resolve its name.
var deletedPartition = partition.ID{Topic: partition.UUID{0xff}}

// The coordinator sends no new assignment until a revocation is confirmed.
func TestUnknownTopicDoesNotBlockRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.write(at(0), 10)
		f.assign(at(0))
		c := start(t, inGroup(), f)
		take(t, t.Context(), c, 1)
		assign := func(ids ...partition.ID) {
			f.assign(ids...)
			time.Sleep(time.Second)
			synctest.Wait()
		}
		assign(at(0), at(1), deletedPartition)
		assign(deletedPartition)
		require.Equal(t, []partition.ID{deletedPartition}, f.beats[len(f.beats)-1].Owned)

		assign(at(1), deletedPartition)
		assign(at(1))
		require.Equal(t, []Place{place(1)}, c.Assigned(), "the postponed assignment adds no duplicate")

		assign(at(1), deletedPartition)
		require.NoError(t, c.Close(t.Context()))
	})
}
