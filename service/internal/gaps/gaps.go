// Package gaps lets a backward walk over a partition cross offsets that have no record.
package gaps

import "github.com/samsalog/samsa"

// precision is the largest number of empty offsets that SkipBack leaves to its caller.
const precision = 32

// SkipBack returns an offset end such that [end, high) has no record, and either end is low or a
// record lies shortly before it. occupied reports whether [from, to) has a record; the number of
// calls is logarithmic in the size of the gap. After an error, [end, high) is still empty.
func SkipBack(low, high samsa.Offset, occupied func(from, to samsa.Offset) (bool, error)) (end samsa.Offset, err error) {
	bisecting := false // [low, high) has a record
	for step := samsa.Offset(precision); high > low && (!bisecting || high-low > precision); step *= 2 {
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
