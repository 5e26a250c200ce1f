package log

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/batchheader"
)

// clientBatch returns a batch of n records from an idempotent producer, before it has an offset.
func clientBatch(id int64, epoch int16, sequence int32, n int) Batch {
	var b Builder
	for i := range n {
		b.Append(int64(100+i), nil, []byte("v"), nil)
	}
	return withProducer(b.Build(), id, epoch, sequence)
}

// clientBatchAt is like clientBatch, but places the batch at offset first.
func clientBatchAt(first Offset, id int64, epoch int16, sequence int32, n int) Batch {
	b := clientBatch(id, epoch, sequence, n)
	b.Place(first, 1)
	return b
}

func markerAt(at Offset, m Marker, timestamp int64) Batch {
	b := m.Batch(timestamp)
	b.Place(at, 1)
	return b
}

func tableWithBatches(batches ...Batch) *producerTable {
	t := newProducerTable()
	for _, b := range batches {
		t.applyBatch(b, 1000)
	}
	return t
}

func TestProducerTableChecksSequenceAndEpoch(t *testing.T) {
	const most = math.MaxInt32
	five := func() *producerTable {
		return tableWithBatches(
			clientBatchAt(0, 7, 3, 0, 1), clientBatchAt(10, 7, 3, 1, 2), clientBatchAt(12, 7, 3, 3, 1),
			clientBatchAt(20, 7, 3, 4, 3), clientBatchAt(30, 7, 3, 7, 1), clientBatchAt(40, 7, 3, 8, 2), // the last sequence is 9
		)
	}
	for name, c := range map[string]struct {
		table     *producerTable
		b         Batch
		duplicate Offset // offset of the original batch, or -1 if b is not a duplicate
		err       error
	}{
		"no producer":                                 {five(), keyedBatch(0, 1, 0, "a=1"), -1, nil},
		"a new producer":                              {five(), clientBatch(8, 0, 0, 5), -1, nil},
		"a new producer in a later epoch":             {five(), clientBatch(8, 9, 0, 5), -1, nil},
		"a new producer whose first batch is missing": {five(), clientBatch(8, 0, 5, 5), -1, ErrOutOfSequence},
		"the next sequence":                           {five(), clientBatch(7, 3, 10, 5), -1, nil},
		"an older epoch":                              {five(), clientBatch(7, 2, 10, 5), -1, ErrStaleProducer},
		"an older epoch with a duplicate sequence":    {five(), clientBatch(7, 2, 8, 2), -1, ErrStaleProducer},
		"a newer epoch":                               {five(), clientBatch(7, 4, 0, 5), -1, nil},
		"a newer epoch that does not begin at 0":      {five(), clientBatch(7, 4, 10, 5), -1, ErrOutOfSequence},
		"gap":                                         {five(), clientBatch(7, 3, 11, 5), -1, ErrOutOfSequence},
		"an overlapping sequence":                     {five(), clientBatch(7, 3, 9, 5), -1, ErrOutOfSequence},
		"duplicate of the last batch":                 {five(), clientBatch(7, 3, 8, 2), 40, nil},
		"duplicate of the second last batch":          {five(), clientBatch(7, 3, 7, 1), 30, nil},
		"duplicate of the third last batch":           {five(), clientBatch(7, 3, 4, 3), 20, nil},
		"duplicate of the fourth last batch":          {five(), clientBatch(7, 3, 3, 1), 12, nil},
		"duplicate of the fifth last batch":           {five(), clientBatch(7, 3, 1, 2), 10, nil},
		"duplicate outside the window":                {five(), clientBatch(7, 3, 0, 1), -1, ErrOutOfSequence},
		"partial duplicate":                           {five(), clientBatch(7, 3, 4, 2), -1, ErrOutOfSequence},
		"two batches resent as one":                   {five(), clientBatch(7, 3, 7, 3), -1, ErrOutOfSequence},
		"the sequence wraps to 0":                     {tableWithBatches(clientBatchAt(5, 7, 0, most, 1)), clientBatch(7, 0, 0, 1), -1, nil},
		"the sequence wraps too early":                {tableWithBatches(clientBatchAt(5, 7, 0, most-1, 1)), clientBatch(7, 0, 0, 1), -1, ErrOutOfSequence},
		"after a batch that wraps":                    {tableWithBatches(clientBatchAt(5, 7, 0, most-1, 4)), clientBatch(7, 0, 2, 1), -1, nil},
		"duplicate of a batch that wraps":             {tableWithBatches(clientBatchAt(5, 7, 0, most-1, 4)), clientBatch(7, 0, most-1, 4), 5, nil},
		"a negative epoch":                            {five(), clientBatch(7, -1, 10, 5), -1, ErrCorrupt},
		"a negative sequence":                         {five(), clientBatch(7, 3, -1, 5), -1, ErrCorrupt},
		"a negative id":                               {five(), clientBatch(-2, 3, 0, 5), -1, ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			first, duplicate, err := c.table.checkSequence(c.b)
			require.ErrorIs(t, err, c.err)
			require.Equal(t, c.duplicate >= 0, duplicate)
			if duplicate {
				require.Equal(t, c.duplicate, first)
			}
		})
	}
	_, _, err := five().checkSequence(clientBatch(7, 3, 12, 1))
	require.EqualError(t, err, "log: out of sequence: producer 7 epoch 3 at sequence 12 where 10 follows")
}

// KAFKA-15591: a new producer's second batch arrives before its first. Accepting it would put the
// first batch out of sequence, and so lose it.
func TestProducerTableRejectsSecondBatchBeforeFirst(t *testing.T) {
	table := newProducerTable()
	arrive := func(b Batch, at Offset) error {
		_, duplicate, err := table.checkSequence(b)
		if err == nil && !duplicate {
			b.Place(at, 1)
			table.applyBatch(b, 1000)
		}
		return err
	}
	require.ErrorIs(t, arrive(clientBatch(7, 0, 3, 2), 0), ErrOutOfSequence)
	require.NoError(t, arrive(clientBatch(7, 0, 0, 3), 0))
	require.NoError(t, arrive(clientBatch(7, 0, 3, 2), 3))

	// An incomplete table cannot tell whether the first batch is missing or was forgotten.
	table = newProducerTable()
	table.markMayMissProducers()
	require.ErrorIs(t, arrive(clientBatch(7, 0, 3, 2), 0), ErrUnknownProducer)
	require.NoError(t, arrive(clientBatch(7, 0, 0, 3), 0))
	require.ErrorIs(t, arrive(clientBatch(7, 0, 4, 2), 0), ErrOutOfSequence)
}

func TestProducerTableExpiresIdleProducers(t *testing.T) {
	table := newProducerTable()
	table.applyBatch(clientBatchAt(0, 1, 0, 0, 1), 1000)
	table.applyBatch(clientBatchAt(1, 2, 0, 0, 1), 2000)
	table.applyBatch(withAttrs(clientBatchAt(2, 3, 0, 0, 1), batchheader.AttrTransactional), 1000)
	table.applyBatch(clientBatchAt(3, 4, 0, 0, 1), 500)
	table.applyBatch(clientBatchAt(4, 4, 0, 1, 1), 1001)
	require.Zero(t, table.expireIdleProducers(1999, 1000))
	require.False(t, table.mayMissProducers)
	require.Equal(t, 1, table.expireIdleProducers(2000, 1000))
	require.True(t, table.mayMissProducers)
	require.Equal(t, 3, table.count())
	_, _, err := table.checkSequence(clientBatch(1, 0, 1, 1))
	require.ErrorIs(t, err, ErrUnknownProducer)
	_, _, err = table.checkSequence(clientBatch(4, 0, 2, 1))
	require.NoError(t, err)
	require.Equal(t, 2, table.expireIdleProducers(9000, 1000))
	_, _, err = table.checkSequence(withAttrs(clientBatch(3, 0, 1, 1), batchheader.AttrTransactional))
	require.NoError(t, err, "a producer with an open transaction does not expire")
}

func TestProducerTableEvictsLeastRecentlyActive(t *testing.T) {
	table := newProducerTable()
	table.applyBatch(withAttrs(clientBatchAt(0, 0, 0, 0, 1), batchheader.AttrTransactional), 1000)
	for id := range int64(maxProducers) {
		table.applyBatch(clientBatchAt(Offset(id)+1, id, 0, int32(min(1, 1-min(id, 1))), 1), 1000)
	}
	require.Equal(t, maxProducers, table.count())
	require.False(t, table.mayMissProducers)
	table.applyBatch(clientBatchAt(20_000, 1, 0, 1, 1), 1000)
	table.applyBatch(clientBatchAt(20_001, maxProducers, 0, 0, 1), 1000)
	require.Equal(t, maxProducers, table.count())
	require.True(t, table.mayMissProducers)
	for id, want := range map[int64]error{0: ErrOpenTransaction, 1: nil, 2: ErrUnknownProducer, 3: nil, maxProducers: nil} {
		sequence := int32(1)
		if id < 2 {
			sequence = 2
		}
		_, _, err := table.checkSequence(clientBatch(id, 0, sequence, 1))
		require.ErrorIs(t, err, want, "producer %d", id)
	}
	table.applyBatch(markerAt(20_002, Marker{}, 1000), 1000)
	for id := range int64(maxProducers) {
		table.applyBatch(clientBatchAt(30_000+Offset(id), maxProducers+1+id, 0, 0, 1), 1000+markerMemory.Milliseconds())
	}
	require.Equal(t, maxProducers, table.count())
	_, known := table.indexByID[0]
	require.False(t, known, "its transaction is over")
}

func TestProducerStateNeedsRebuildIfTruncationRemovesAllKnownBatches(t *testing.T) {
	full := func() *producerTable {
		table := newProducerTable()
		for i := range int32(7) {
			table.applyBatch(clientBatchAt(Offset(i)*10, 7, 1, i, 1), 1000)
		}
		table.applyBatch(clientBatchAt(25, 8, 0, 0, 1), 1000)
		return table
	}
	table := full()
	require.True(t, table.truncateEnd(61))
	require.Equal(t, full().encode(100), table.encode(100))
	require.True(t, table.truncateEnd(60))
	require.False(t, table.mayMissProducers)
	_, _, err := table.checkSequence(clientBatch(7, 1, 6, 1))
	require.NoError(t, err)
	first, duplicate, err := table.checkSequence(clientBatch(7, 1, 5, 1))
	require.NoError(t, err)
	require.True(t, duplicate)
	require.EqualValues(t, 50, first)

	require.True(t, table.truncateEnd(26))
	require.False(t, table.truncateEnd(25), "producer 8 has no batches left")
	require.True(t, table.mayMissProducers)
	require.Equal(t, 1, table.count())
	table = full()
	require.False(t, table.truncateEnd(20), "producer 7 has two older batches outside the window")
	require.Zero(t, table.count())
	_, _, err = table.checkSequence(clientBatch(7, 1, 2, 1))
	require.ErrorIs(t, err, ErrUnknownProducer)

	table = tableWithBatches(withAttrs(clientBatchAt(0, 7, 0, 0, 1), batchheader.AttrTransactional), clientBatchAt(1, 7, 0, 1, 1))
	require.EqualValues(t, 0, table.entries[0].txnFirstOffset)
	table.applyBatch(withAttrs(clientBatchAt(2, 7, 0, 2, 1), batchheader.AttrTransactional), 1)
	require.EqualValues(t, 0, table.entries[0].txnFirstOffset)
	table = tableWithBatches(clientBatchAt(0, 7, 0, 0, 1), withAttrs(clientBatchAt(1, 7, 0, 1, 1), batchheader.AttrTransactional))
	require.EqualValues(t, 1, table.entries[0].txnFirstOffset)
	table.applyBatch(withAttrs(clientBatchAt(2, 7, 0, 2, 1), batchheader.AttrTransactional), 1)
	require.True(t, table.truncateEnd(2))
	require.False(t, table.truncateEnd(1), "the transaction's first batch is removed")
}

func TestProducerTableAppliesTransactionMarker(t *testing.T) {
	check := func(table *producerTable, b Batch) error {
		_, _, err := table.checkSequence(b)
		return err
	}
	first := withAttrs(clientBatchAt(10, 7, 1, 0, 1), batchheader.AttrTransactional)
	end := markerAt(11, Marker{ProducerID: 7, ProducerEpoch: 1, Serial: 3, Commit: true}, 1000)

	table := tableWithBatches(first)
	require.ErrorIs(t, check(table, clientBatch(7, 1, 1, 1)), ErrOpenTransaction)
	require.ErrorIs(t, check(table, withAttrs(clientBatch(7, 2, 0, 1), batchheader.AttrTransactional)), ErrOpenTransaction)
	require.NoError(t, check(table, withAttrs(clientBatch(7, 1, 1, 1), batchheader.AttrTransactional)))

	table.applyBatch(end, 1000)
	require.Equal(t, ProducerTransaction{ProducerID: 7, ProducerEpoch: 1, First: -1, LastSerial: 3}, table.describe(&table.entries[0]))
	require.NoError(t, check(table, clientBatch(7, 1, 1, 1)), "sequences continue after a marker")
	require.ErrorIs(t, check(table, clientBatch(7, 1, 0, 2)), ErrOutOfSequence)
	require.NoError(t, check(table, clientBatch(7, 2, 0, 1)))
	require.True(t, table.isLastBatchOfProducer(end))
	require.False(t, table.isLastBatchOfProducer(markerAt(5, Marker{ProducerID: 7, ProducerEpoch: 1, Serial: 2}, 1000)))
	require.True(t, table.truncateEnd(12))
	require.False(t, table.truncateEnd(11), "a marker cannot be undone")

	table = tableWithBatches(first, markerAt(11, Marker{ProducerID: 7, ProducerEpoch: 2}, 1000))
	require.ErrorIs(t, check(table, clientBatch(7, 1, 1, 1)), ErrStaleProducer)
	table.applyBatch(markerAt(12, Marker{ProducerID: 7}, 1000), 1000)
	require.ErrorIs(t, check(table, clientBatch(7, 1, 1, 1)), ErrStaleProducer, "a marker does not lower the epoch")

	table = tableWithBatches(end)
	require.ErrorIs(t, check(table, clientBatch(7, 1, 1, 1)), ErrOutOfSequence)
	table.markMayMissProducers()
	require.ErrorIs(t, check(table, clientBatch(7, 1, 1, 1)), ErrUnknownProducer, "the log may have forgotten the batches before the marker")
	require.NoError(t, check(table, clientBatch(7, 1, 0, 1)))
}

func TestProducerTableIgnoresBatchAppliedTwice(t *testing.T) {
	b := clientBatchAt(5, 7, 1, 0, 2)
	require.Equal(t, tableWithBatches(b).encode(9), tableWithBatches(b, b).encode(9))
}

func TestProducerTableIgnoresBatchWithoutSequence(t *testing.T) {
	table := tableWithBatches(clientBatchAt(0, 7, 1, -1, 1))
	require.Nil(t, table.entries[0].newestBatch())
	_, err := decodeProducerSnapshot(table.encode(1), 1)
	require.NoError(t, err)
}

func TestProducerTableIdentifiesLastBatchOfEachProducer(t *testing.T) {
	old, last := clientBatchAt(0, 7, 0, 0, 2), clientBatchAt(2, 7, 0, 2, 2)
	table := tableWithBatches(old, last)
	require.False(t, table.isLastBatchOfProducer(old))
	require.True(t, table.isLastBatchOfProducer(last))
	require.False(t, table.isLastBatchOfProducer(clientBatchAt(2, 8, 0, 2, 2)))
	require.False(t, table.isLastBatchOfProducer(keyedBatch(2, 0, 0, "a", "b")))
	table.expireIdleProducers(5000, 1)
	require.False(t, table.isLastBatchOfProducer(last))
}

func TestProducerTableDoesNotAllocateForKnownProducer(t *testing.T) {
	table := tableWithBatches(clientBatchAt(0, 7, 0, 0, 1), clientBatchAt(1, 8, 0, 0, 1))
	b, none := clientBatchAt(2, 7, 0, 1, 1), keyedBatch(0, 1, 0, "a")
	sequence := int32(1)
	require.Zero(t, testing.AllocsPerRun(1000, func() {
		b = withProducerInPlace(b, sequence)
		b.Place(Offset(sequence)+1, 1)
		_, duplicate, err := table.checkSequence(b)
		if err != nil || duplicate {
			t.Fatal(duplicate, err)
		}
		table.applyBatch(b, 1000)
		table.applyBatch(none, 1000)
		_, _, _ = table.checkSequence(none)
		sequence++
	}))
	require.Equal(t, 2, table.count())
}

func withProducerInPlace(b Batch, sequence int32) Batch {
	for i := range 4 {
		b[batchheader.BaseSequencePos+i] = byte(sequence >> (24 - 8*i))
	}
	return b
}
