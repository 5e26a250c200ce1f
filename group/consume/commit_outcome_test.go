package consume

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestUnsentCommitIsUnknownIfTheConsumerMayRepeatIt(t *testing.T) {
	for _, tt := range []struct {
		name        string
		cfg         Config
		withRecords bool
	}{
		{"automatic, with records", groupConfig(), true},
		{"automatic, without records", groupConfig(), false},
		{"manual, with records", manualCommitConfig(), true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, c, recs := consumerWithProcessedRecord(t, tt.cfg)
				if !tt.withRecords {
					recs = nil
				}
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				err := c.Commit(ended, recs...)
				require.ErrorIs(t, err, context.Canceled)
				require.ErrorIs(t, err, ErrOutcomeUnknown)
			})
		})
	}
}

func TestCommitFailsIfItsPartitionIsLostDuringRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, c, recs := consumerWithProcessedRecord(t, manualCommitConfig())
		f.withLock(func() {
			f.dropHeartbeats = true
			f.injectFault = func(string) (partition.Code, error) { return 0, errors.New("broken link") }
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		err := c.Commit(ctx, recs...)
		require.ErrorIs(t, err, ErrNotAssigned)
		require.ErrorIs(t, err, ErrOutcomeUnknown)
	})
}

// consumerWithProcessedRecord returns a member that has processed one record, and not committed it.
func consumerWithProcessedRecord(t *testing.T, cfg Config) (*fakeCluster, *Consumer, []Record) {
	f := newFakeCluster()
	f.appendRecords(testPartitionID(0), 1)
	f.assignPartitions(testPartitionID(0))
	cfg.CommitInterval = time.Hour
	c := newTestConsumer(t, cfg, f)
	recs, err := Poll(t.Context(), c, 1, copyRecord)
	require.NoError(t, err)
	brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err = Poll(brief, c, 1, copyRecord)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	return f, c, recs
}
