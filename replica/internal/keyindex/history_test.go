package keyindex

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/keyhistory"
)

func newHistoryReplica(t *testing.T, entriesInMemory int64) *replica {
	r := newReplica(t, entriesInMemory, 1<<20)
	r.useHistory()
	return r
}

// writeOneKey writes n records of a key, in batches of a thousand.
func (r *replica) writeOneKey(key string, n int) {
	batch := make([]log.Record, 1000)
	for i := range batch {
		batch[i] = put(key, "")
	}
	for range n / len(batch) {
		r.write(batch...)
		r.update()
	}
}

func TestLongHistoryCostsOtherKeysFewReads(t *testing.T) {
	sample.Heavy(t)
	const long, others = 100_000, 200
	r := newHistoryReplica(t, 5000)
	r.fill(0, others, 1, "value")
	r.writeOneKey("long", long)
	require.LessOrEqual(t, r.index.entriesInMemory(), 5000)
	r.save()

	for i := range others {
		read := r.bytesReadBy(func() {
			s, _ := r.inspect(numberedKey(i), log.Offset(i))
			require.Equal(t, keyhistory.State{Last: keyhistory.Committed, End: long + others}, s)
		})
		require.Less(t, read, int64(120*blockSize)) // the long history fills 4,700 blocks
	}
	require.Len(t, r.readHistory("long", 0, math.MaxInt).Records, long)
	for last := range log.Offset(2 * entriesPerBlock) { // some are at the end of a block
		s, _ := r.inspect("long", others+last)
		require.Equal(t, keyhistory.Committed, s.Last)
	}
	read := r.bytesReadBy(func() { require.Len(t, r.readHistory("long", long+others-10, math.MaxInt).Records, 10) })
	require.Less(t, read, int64(64<<10))
}

func TestHistorySurvivesDeletionAndRestartWithoutRebuild(t *testing.T) {
	const n = 20_000
	r := newHistoryReplica(t, 500)
	r.writeOneKey("a", n)
	r.save()
	require.NoError(t, r.log.DeleteRecordsBefore(n/2+1))
	r.restart()

	read := r.bytesReadBy(func() { r.inspect("a", n-1) })
	require.Less(t, read, int64(32<<10))
	require.Len(t, r.readHistory("a", 0, math.MaxInt).Records, n/2-1)
	require.Empty(t, r.discards)
}

func TestHistoryDropsEntriesOfDeletedRecords(t *testing.T) {
	r := newHistoryReplica(t, 500)
	for range 30 {
		r.writeOneKey("a", 1000)
		require.NoError(t, r.log.DeleteRecordsBefore(max(r.log.End()-2000, 0)))
	}
	require.LessOrEqual(t, totalEntries(r.index.runs), int64(4000))

	r.writeOneKey("a", 40_000)
	r.write(put("b", "1"))
	r.save()
	require.NoError(t, r.log.DeleteRecordsBefore(r.log.End()-1))
	r.write(put("b", "2"))
	r.update()
	require.Less(t, totalEntries(r.index.runs), int64(10), "a run of deleted records waits for no merge")
	r.restart()
	require.Len(t, r.readHistory("b", 0, math.MaxInt).Records, 2)
	require.Empty(t, r.discards)
}

func TestVerdictIsProvisionalUntilItsMarkerIsCommitted(t *testing.T) {
	for _, commit := range []bool{true, false} {
		r := newHistoryReplica(t, 100)
		r.appendAs(1, put("a", "1"))
		r.commitAll()
		r.endTransaction(1, commit)
		q := HistoryQuery{Key: []byte("a"), Until: 1, Meter: new(limitedMeter(math.MaxInt))}
		for _, want := range []bool{true, false} {
			_, isProvisional := r.inspect("a", -1)
			require.Equal(t, want, isProvisional)
			page, err := r.index.ReadHistory(t.Context(), q)
			require.NoError(t, err)
			require.Equal(t, want, page.IsProvisional)
			r.commitAll()
		}
	}
}

func TestHistoryRebuildsIndexThatNamesAnotherKey(t *testing.T) {
	r := newHistoryReplica(t, 100)
	r.write(put("a", "1"), put("b", "2"))
	r.update()
	x := r.index
	x.recent[x.salt.hash([]byte("a"))] = x.recent[x.salt.hash([]byte("b"))] // as after a collision

	records := r.readHistory("a", 0, math.MaxInt).Records
	require.Len(t, records, 1)
	require.Equal(t, "1", string(records[0].Value))
}

func TestPageEndsAtItsMeter(t *testing.T) {
	r := newHistoryReplica(t, 100)
	r.write(put("a", "1"), put("a", "2"))
	size := log.RecordSize(nil, []byte("1"), nil)
	page, err := r.index.ReadHistory(t.Context(), HistoryQuery{Key: []byte("a"), Until: 2, MaxBytes: math.MaxInt, Meter: new(limitedMeter(size))})
	require.NoError(t, err)
	require.Len(t, page.Records, 1)
	require.EqualValues(t, 1, page.Next)
}
