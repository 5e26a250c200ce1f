package log_test

import (
	"fmt"
	"math/rand"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A sentBatch records the sequence range of a producer's batch and its offset in the log.
type sentBatch struct {
	sequence    int32
	recordCount int
	firstOffset log.Offset
}

// testProducers simulates idempotent producers that write to one log, and remembers their batches.
type testProducers struct {
	t                require.TestingT
	rng              *rand.Rand
	sentByProducerID map[int64][]sentBatch
	// duplicateWindow is how many of each producer's last batches the log must detect as
	// duplicates. It is normally five, the number that a producer may have in flight.
	duplicateWindow int
}

func (s *testProducers) newBatch(id int64, sequence int32, count int) log.Batch {
	var b log.Builder
	b.Identify(id, 0, sequence)
	for i := range count {
		b.Append(1000, fmt.Appendf(nil, "%d", s.rng.Intn(5)), fmt.Appendf(nil, "%d/%d", id, int(sequence)+i), nil)
	}
	return b.Build()
}

// appendRandomBatches appends n batches from random producers.
func (s *testProducers) appendRandomBatches(l *log.Log, n int) {
	for range n {
		id := int64(s.rng.Intn(4))
		next := int32(0)
		if all := s.sentByProducerID[id]; len(all) > 0 {
			last := all[len(all)-1]
			next = last.sequence + int32(last.recordCount)
		}
		count := 1 + s.rng.Intn(3)
		b := s.newBatch(id, next, count)
		_, duplicate, err := l.CheckProducer(b)
		require.NoError(s.t, err)
		require.False(s.t, duplicate)
		first, err := l.Append(max(l.LastEpoch(), 0), b)
		require.NoError(s.t, err)
		s.sentByProducerID[id] = append(s.sentByProducerID[id], sentBatch{next, count, first})
	}
}

// forgetBatchesFrom forgets the batches at or after end. The log may then remember as little as one
// batch per producer.
func (s *testProducers) forgetBatchesFrom(end log.Offset) {
	s.duplicateWindow = 1
	for id, all := range s.sentByProducerID {
		n := len(all)
		for n > 0 && all[n-1].firstOffset >= end {
			n--
		}
		s.sentByProducerID[id] = all[:n]
	}
}

// checkDuplicateDetection verifies for each producer that the log detects duplicates, accepts the
// next sequence and rejects a gap.
func (s *testProducers) checkDuplicateDetection(l *log.Log) {
	for id, all := range s.sentByProducerID {
		if len(all) == 0 {
			continue
		}
		for i, w := range all[max(len(all)-s.duplicateWindow, 0):] {
			first, duplicate, err := l.CheckProducer(s.newBatch(id, w.sequence, w.recordCount))
			require.NoError(s.t, err, "producer %d, batch %d", id, i)
			require.True(s.t, duplicate)
			require.Equal(s.t, w.firstOffset, first)
		}
		last := all[len(all)-1]
		next := last.sequence + int32(last.recordCount)
		_, duplicate, err := l.CheckProducer(s.newBatch(id, next, 1))
		require.NoError(s.t, err)
		require.False(s.t, duplicate)
		_, _, err = l.CheckProducer(s.newBatch(id, next+1, 1))
		require.ErrorIs(s.t, err, log.ErrOutOfSequence)
	}
}

func TestProducerStateSurvivesRandomOperationsAndRestarts(t *testing.T) {
	sample.Heavy(t)
	rng := newSeededRand(t)
	for i := range 150 {
		s := &testProducers{t: t, rng: rng, sentByProducerID: map[int64][]sentBatch{}, duplicateWindow: 5}
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", smallSegmentsConfig)
		floor := log.Offset(0) // compacted records were committed, so they are never truncated
		for range 6 {
			switch rng.Intn(6) {
			case 0:
				_, err := l.Flush()
				require.NoError(t, err)
			case 1:
				to := l.End() - log.Offset(rng.Intn(int(l.End())/2+1))
				require.NoError(t, l.Truncate(max(to, floor)))
				s.forgetBatchesFrom(l.End())
			case 2:
				require.NoError(t, l.Checkpoint())
			case 3:
				_, err := l.Compact(t.Context(), time.UnixMilli(5000), log.CompactConfig{UpTo: l.End(), MinDirty: 0.01})
				require.NoError(t, err)
				floor = l.End()
			default:
				s.appendRandomBatches(l, rng.Intn(40))
			}
			s.checkDuplicateDetection(l)
		}
		l = shutDownAndReopen(t, d, l, shutdownModes[i%3], smallSegmentsConfig)
		if i%3 == 2 { // the power failed
			s.forgetBatchesFrom(l.End())
		}
		s.checkDuplicateDetection(l)
		s.appendRandomBatches(l, 30)
		s.checkDuplicateDetection(l)
		require.NoError(t, l.Close())

		// A corrupt or missing snapshot only makes recovery slower.
		for _, name := range listFiles(t, d, ".snapshot") {
			switch rng.Intn(3) {
			case 0:
				require.NoError(t, d.Remove("d/"+name))
			case 1:
				require.NoError(t, d.FlipBit("d/"+name, 16+rng.Int63n(10), 3))
			}
		}
		s.duplicateWindow = 1 // compaction keeps only each producer's last batch
		l = openLog(t, d, "d", smallSegmentsConfig)
		s.checkDuplicateDetection(l)
		require.NoError(t, l.Close())
	}
}

func TestProducerStateSurvivesRetention(t *testing.T) {
	for _, how := range shutdownModes {
		s := &testProducers{t: t, rng: rand.New(rand.NewSource(1)), sentByProducerID: map[int64][]sentBatch{}, duplicateWindow: 5}
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", smallSegmentsConfig)
		s.appendRandomBatches(l, 60)
		require.NoError(t, l.DeleteBefore(l.End()))
		s.checkDuplicateDetection(l)
		l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
		s.checkDuplicateDetection(l)

		// After a reset to a later offset, the log cannot know which producers wrote before it.
		require.NoError(t, l.Reset(1000))
		_, _, err := l.CheckProducer(s.newBatch(1, 40, 1))
		require.ErrorIs(t, err, log.ErrUnknownProducer)
		l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
		_, _, err = l.CheckProducer(s.newBatch(1, 40, 1))
		require.ErrorIs(t, err, log.ErrUnknownProducer)
		require.NoError(t, l.Close())
	}
}

func TestExpireProducersDiscardsIdleProducers(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	cfg := smallSegmentsConfig
	cfg.Now = func() time.Time { return now }
	l := openLog(t, log.NewMemFS(), "d", cfg)
	s := &testProducers{t: t, rng: rand.New(rand.NewSource(1)), sentByProducerID: map[int64][]sentBatch{}, duplicateWindow: 5}
	s.appendRandomBatches(l, 10)
	now = now.Add(time.Hour)
	require.Zero(t, l.ExpireProducers(now, 2*time.Hour))
	require.Equal(t, len(s.sentByProducerID), l.ExpireProducers(now, time.Hour))
	for id, all := range s.sentByProducerID {
		last := all[len(all)-1]
		_, _, err := l.CheckProducer(s.newBatch(id, last.sequence+int32(last.recordCount), 1))
		require.ErrorIs(t, err, log.ErrUnknownProducer)
	}
}

func TestLogWithoutProducersHasNoSnapshots(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 60)
	require.NoError(t, l.Close())
	for _, name := range listFiles(t, d, "") {
		require.False(t, strings.HasSuffix(name, ".snapshot"), name)
	}
	s := &testProducers{t: t, rng: rand.New(rand.NewSource(1)), sentByProducerID: map[int64][]sentBatch{}, duplicateWindow: 5}
	l = openLog(t, d, "d", smallSegmentsConfig)
	s.appendRandomBatches(l, 300)
	require.NoError(t, l.Close())
	require.NotEmpty(t, listFiles(t, d, ".snapshot"))
	require.LessOrEqual(t, len(listFiles(t, d, ".snapshot")), len(listFiles(t, d, ".log"))+2)
}

func TestDeleteBeforeRemovesSnapshotsWithTheirSegments(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	s := &testProducers{t: t, rng: rand.New(rand.NewSource(1)), sentByProducerID: map[int64][]sentBatch{}, duplicateWindow: 5}
	s.appendRandomBatches(l, 300)
	require.NoError(t, l.DeleteBefore(l.End()))
	require.Len(t, listFiles(t, d, ".snapshot"), 2, "one at the base of the last segment, and one at its end")
}
