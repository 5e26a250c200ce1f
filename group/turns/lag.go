package turns

import "math/bits"

const (
	// A partition is light, and gets extra turns, if its lag is below a quarter of the average. Up to smallLag
	// records, half of the average is enough. Larger lags need the stricter limit, because extra turns for a few
	// medium backlogs would leave the other workers of a parallel reader without records.
	smallLag = 256

	maxLag = 1 << maxLagBits // keeps the arithmetic from overflowing

	maxLagBits = 36
)

// An Average is the mean lag of those partitions of a reader that have not caught up. The zero value is
// ready to use.
type Average struct{ total, partitions int64 }

// NewLag returns the lag of a further partition, which has caught up.
func (a *Average) NewLag() Lag { return Lag{average: a} }

// A Lag is the highest number of records by which a partition was behind since it last caught up. With
// the current number, every backlog would become light as it drains, and they would finish one after the other.
type Lag struct {
	average     *Average
	peak        int64
	extraServed int64 // the cost of its extra turns since it last caught up
}

// Observe records that the partition is behind by so many records. Zero means that it has caught up, or
// is no longer read.
func (l *Lag) Observe(records int64) {
	switch {
	case records > l.peak:
		if l.peak == 0 {
			l.average.partitions++
		}
		records = min(records, maxLag)
		l.average.total += records - l.peak
		l.peak = records
	case records <= 0 && l.peak > 0:
		l.average.partitions--
		l.average.total -= l.peak
		l.peak = 0
		l.extraServed = 0
	}
}

// IsLight reports whether the lag is far below the average.
func (l *Lag) IsLight() bool {
	factor := int64(4)
	if l.peak <= smallLag {
		factor = 2
	}
	return factor*l.peak*l.average.partitions < l.average.total
}

// rank orders the light partitions. The lowest lag goes first, but extra turns raise the rank, so that
// similar partitions alternate.
func (l *Lag) rank() int64 { return l.peak + l.extraServed }

// classOf groups lags by powers of two.
func classOf(lag int64) int { return bits.Len64(uint64(lag)) }
