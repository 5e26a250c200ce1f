package partition

import (
	"cmp"
	"math"
	"time"
)

// TimestampLimits restrict the timestamps of the records that a topic accepts. The zero value holds
// the defaults.
type TimestampLimits struct {
	Age   time.Duration // as TopicConfig.MaxTimestampAge
	Ahead time.Duration // as TopicConfig.MaxTimestampAhead
}

// TimestampLimitsOf returns the limits of a topic. With LogAppendTime there are none, because the
// leader replaces the timestamps.
func TimestampLimitsOf(c TopicConfig) TimestampLimits {
	if c.LogAppendTime {
		return TimestampLimits{Age: -1, Ahead: -1}
	}
	return TimestampLimits{Age: c.MaxTimestampAge, Ahead: c.MaxTimestampAhead}
}

// Range returns the earliest and latest timestamp that are acceptable at the time now, in
// milliseconds since the Unix epoch. The timestamp -1, which stands for none, is acceptable too.
func (l TimestampLimits) Range(now time.Time) (earliest, latest int64) {
	earliest, latest = math.MinInt64, math.MaxInt64
	if l.Age > 0 {
		earliest = now.UnixMilli() - l.Age.Milliseconds()
	}
	if l.Ahead >= 0 {
		latest = now.UnixMilli() + cmp.Or(l.Ahead, MaxAhead).Milliseconds()
	}
	return earliest, latest
}
