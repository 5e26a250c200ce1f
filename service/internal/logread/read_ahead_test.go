package logread

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

func shuffledOffsets(n int) (offsets []log.Offset) {
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
		offsets = append(offsets, log.Offset(i))
	}
	return offsets
}

// readAll reads the offsets with the given budget and number of known following reads. It returns the most bytes kept.
func (f *fixture) readAll(offsets []log.Offset, budgetBytes, following int) (peak int) {
	r := NewReadAhead(f.log)
	r.budget = &budget{limit: func() int { return budgetBytes }}
	for ; len(offsets) > 0; offsets = offsets[1:] {
		first := func(n int) []log.Offset { return offsets[:min(n, len(offsets))] }
		r.Expect(first)
		rec, err := r.Read(f.ctx, offsets[0], func() []log.Offset { return first(following) })
		f.NoError(err)
		f.Equal(fmt.Sprint(offsets[0]), string(rec.Key))
		f.Len(rec.Value, valueBytes)
		peak = max(peak, r.keptBytes)
	}
	f.Zero(r.keptBytes)
	r.Release()
	f.Zero(r.budget.reserved)
	return peak
}

func TestReadAheadFetchesEachBatchOncePerBudget(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		const n = 2000
		f.write(0, n)
		f.cluster.BandwidthAll(1e8)
		scan := timeOf(func() { f.NoError(f.log.Scan(f.ctx, 0, n, func(*log.Record) {})) })
		f.Less(timeOf(func() { f.readAll(shuffledOffsets(n), 64<<20, 100) }), 3*scan/2)

		const share = n * valueBytes / 4
		var peak int
		f.Less(timeOf(func() { peak = f.readAll(shuffledOffsets(n), 2*share, 0) }), 8*scan)
		f.LessOrEqual(peak, share)
	})
}

func TestReadAheadFetchesFollowingReadsConcurrently(t *testing.T) {
	run(t, samsa.TopicConfig{}, func(f *fixture) {
		const n, delay = 49, 10 * time.Millisecond
		for i := range n {
			f.write(i, i+1)
		}
		f.cluster.Delay(0, 1, delay)
		serial := timeOf(func() { f.readAll(shuffledOffsets(n), 0, 0) })
		f.Less(timeOf(func() { f.readAll(shuffledOffsets(n), 0, n) }), serial/10)
	})
}

func TestReadAheadReportsCompactedRecord(t *testing.T) {
	run(t, samsa.TopicConfig{Compact: true, MaxCompactionLag: time.Minute}, func(f *fixture) {
		f.write(0, 2)
		f.write(0, 1)
		time.Sleep(time.Hour)
		r, next := NewReadAhead(f.log), func() []log.Offset { return []log.Offset{1} }
		_, err := r.Read(f.ctx, 0, next)
		f.ErrorIs(err, ErrCompacted)
		rec, err := r.Read(f.ctx, 1, next)
		f.NoError(err)
		f.Equal("1", string(rec.Key))
	})
}

func TestBudgetSharesBecomeEqual(t *testing.T) {
	b := budget{limit: func() int { return 4000 }}
	var shares [3]int
	for i := range 10 * len(shares) {
		b.release(shares[i%3])
		shares[i%3] = b.reserveShare()
	}
	for _, share := range shares {
		if share < 990 || share > 1010 {
			t.Fatal(shares)
		}
	}
}
