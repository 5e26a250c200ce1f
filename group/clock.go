package group

import "time"

// beforeOnBothClocks reports whether now is before end on both the monotonic clock and the wall
// clock. Leases need both: the monotonic clock may stop while the machine is suspended, and the
// wall clock may be set back.
func beforeOnBothClocks(now, end time.Time) bool {
	return now.Before(end) && now.Round(0).Before(end.Round(0)) // Round(0) drops the monotonic reading
}
