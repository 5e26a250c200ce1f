package sqloffsets

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
)

var errCardDeclined = errors.New("card declined")

func succeedingTx(*sql.Tx) error { return nil }
func failingTx(*sql.Tx) error    { return errCardDeclined }

// setUpFourUnprocessedRecords returns an Offsets and four records that have been received but not
// processed.
func setUpFourUnprocessedRecords(t *testing.T) (*Offsets, *samsa.Client, []samsa.Record) {
	offsets, client := New(sqltest.SQLite(t).DB, "billing"), startBrokerWithRecords(t, 4)
	require.NoError(t, offsets.CreateTable(t.Context()))
	return offsets, client, consumeRecords(t, client, offsets, 4)
}

func TestFailedRecordBlocksLaterRecordsOfItsPartition(t *testing.T) {
	ctx := t.Context()
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	for name, fail := range map[string]func(*Offsets, []samsa.Record){
		"error":   func(o *Offsets, recs []samsa.Record) { require.Error(t, o.Do(ctx, recs[0], failingTx)) },
		"context": func(o *Offsets, recs []samsa.Record) { require.Error(t, o.Do(cancelled, recs[0], succeedingTx)) },
		"panic": func(o *Offsets, recs []samsa.Record) {
			require.Panics(t, func() { _ = o.Do(ctx, recs[0], func(*sql.Tx) error { panic("bug") }) })
		},
		"batch": func(o *Offsets, recs []samsa.Record) {
			require.Error(t, o.DoAll(ctx, recs[:2], func(*sql.Tx, []samsa.Record) error { return errCardDeclined }))
		},
	} {
		offsets, _, recs := setUpFourUnprocessedRecords(t)
		fail(offsets, recs)
		booked := 0
		book := func(*sql.Tx) error { booked++; return nil }
		require.ErrorContains(t, offsets.Do(ctx, recs[1], book), "offset 0 of rides/0 has failed", name)
		require.NoError(t, offsets.Do(ctx, recs[0], book), name)
		require.ErrorIs(t, offsets.Do(ctx, recs[2], book), ErrOutOfOrder, "%s: the rejected record must be processed first", name)
		for _, rec := range recs { // the first record has already been processed
			require.NoError(t, offsets.Do(ctx, rec, book), name)
		}
		require.Equal(t, 4, booked, name)
		require.Empty(t, offsets.failedByPartition)
		require.Empty(t, offsets.activeCalls)
	}
}

func TestFailedRecordStopsBlockingOnceProcessedElsewhereOrDeleted(t *testing.T) {
	ctx := t.Context()
	offsets, client, recs := setUpFourUnprocessedRecords(t)
	require.Error(t, offsets.Do(ctx, recs[0], failingTx))
	other := New(offsets.db, "billing")
	require.NoError(t, other.Do(ctx, consumeRecords(t, client, other, 1)[0], succeedingTx))
	require.NoError(t, offsets.Do(ctx, recs[1], succeedingTx))

	require.Error(t, offsets.Do(ctx, recs[2], failingTx))
	_, err := client.Topic("rides").Partition(0).DeleteBefore(ctx, -1)
	require.NoError(t, err)
	produceRecords(t, client, 1)
	require.ErrorIs(t, offsets.Do(ctx, consumeRecords(t, client, offsets, 1)[0], succeedingTx), ErrOutOfOrder, "the loss is reported once")
	require.NoError(t, offsets.Do(ctx, consumeRecords(t, client, offsets, 1)[0], succeedingTx), "the failed record cannot be redelivered")
}

func TestOldConsumerCannotSkipFailedRecordAfterReassignment(t *testing.T) {
	ctx := t.Context()
	offsets, client, stale := setUpFourUnprocessedRecords(t)
	require.Error(t, offsets.Do(ctx, stale[0], failingTx))
	for _, late := range stale[1:] {
		again := consumeRecords(t, client, offsets, 1)[0] // a new consumer that shares the same Offsets
		require.ErrorIs(t, offsets.Do(ctx, late, succeedingTx), ErrOutOfOrder)
		require.ErrorIs(t, offsets.Do(ctx, again, failingTx), errCardDeclined, "its function is called")
	}
}

func TestConcurrentCallsNeverSkipRecordSilently(t *testing.T) {
	for _, c := range []struct {
		first, second int
		result, want  error
	}{{0, 1, nil, nil}, {0, 1, errCardDeclined, ErrOutOfOrder}, {1, 0, nil, ErrOutOfOrder}, {0, 0, nil, nil}} {
		synctest.Test(t, func(t *testing.T) {
			offsets, _, recs := setUpFourUnprocessedRecords(t)
			second := make(chan error)
			require.Equal(t, c.result, offsets.Do(t.Context(), recs[c.first], func(*sql.Tx) error {
				go func() { second <- offsets.Do(t.Context(), recs[c.second], succeedingTx) }()
				synctest.Wait()
				return c.result
			}))
			require.ErrorIs(t, <-second, c.want, "%+v", c)
		})
	}
}
