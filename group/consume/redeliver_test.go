package consume

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func TestRedeliveryFetchesOnlyModifiedBatchAgain(t *testing.T) {
	for _, modify := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			shape := backlogShape{1, 1, 100, 1, 0}
			f, all := shape.write()
			c := newTestConsumer(t, Config{Partitions: all}, f)
			var delivered []byte
			for rec, err := range c.Records(t.Context()) {
				require.NoError(t, err)
				if rec.Offset < 10 {
					continue
				}
				copied, _ := shape.write()
				f.withLock(func() { f.logs = copied.logs }) // a new fetch returns other memory
				delivered = rec.Value
				if modify {
					delivered[0]++
				}
				break
			}
			recs, err := Poll(t.Context(), c, 100, copyRecord)
			require.NoError(t, err)
			require.Len(t, recs, 90)
			again := recs[0]
			require.EqualValues(t, 10, again.Offset)
			require.Equal(t, []byte{0}, again.Value)
			require.Equal(t, modify, &again.Value[0] != &delivered[0], "whether it was fetched again")
		})
	}
}

func TestOnlyRepeatedRedeliveryFetchesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shape := backlogShape{1, 1, 100, 1, 0}
		f, all := shape.write()
		c := newTestConsumer(t, Config{Partitions: all}, f)
		// leaveAt returns the memory in which that offset was delivered.
		leaveAt := func(offset log.Offset) *byte {
			for rec, err := range c.Records(t.Context()) {
				require.NoError(t, err)
				if rec.Offset == offset {
					copied, _ := shape.write()
					f.withLock(func() { f.logs = copied.logs }) // a new fetch returns other memory
					return &rec.Value[0]
				}
			}
			return nil
		}
		leaveAt(0)
		first := leaveAt(1)
		require.Same(t, first, leaveAt(1), "the first redelivery of each offset keeps the buffer")
		require.NotSame(t, first, leaveAt(1))

		require.NoError(t, c.Seek(all[1], 0))
		first = leaveAt(0)
		require.Same(t, first, leaveAt(0), "a seek starts anew")
	})
}
