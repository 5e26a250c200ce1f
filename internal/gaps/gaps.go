// Package gaps scans a partition backward, and skips the ranges of offsets that contain no records, such
// as those left by compaction or by a restore from a backup.
//
// To exclude a restore's gap from the lag, a client reads from the middle of each long range of offsets.
package gaps

import "github.com/samsalog/samsa"

// maxUnskippedOffsets is the maximum number of empty offsets that SkipEmptyOffsetsBackward may
// leave unskipped.
const maxUnskippedOffsets = 32

// SkipEmptyOffsetsBackward skips the empty offsets just below high. It returns an offset end such
// that [end, high) contains no record, and either end is low or a record lies shortly before end.
// The occupied function reports whether [from, to) contains a record; the number of calls is
// logarithmic in the size of the gap. Even after an error, [end, high) is known to be empty.
func SkipEmptyOffsetsBackward(low, high samsa.Offset, occupied func(from, to samsa.Offset) (bool, error)) (end samsa.Offset, err error) {
	bisecting := false // true once [low, high) is known to contain a record
	for step := samsa.Offset(maxUnskippedOffsets); high > low && (!bisecting || high-low > maxUnskippedOffsets); step *= 2 {
		if bisecting {
			step = (high - low) / 2
		}
		from := max(high-step, low)
		found, err := occupied(from, high)
		switch {
		case err != nil:
			return high, err
		case found:
			low, bisecting = from, true
		default:
			high = from
		}
	}
	return high, nil
}
