package retention

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
)

// The file "clock" in a broker's directory is written with log.WriteFile. In the payload of version 1,
// a time is an int64 of Unix milliseconds, and a duration an int64 of nanoseconds:
//
//	present  reading
//	behind   times redate from, redate to, behind since
//	steps    durations sum, distrust left
//	gaps     uvarint count, and for each: readings from, to; durations grace left, extended
//	reading  times wall, trusted, latest, since
const (
	TimelineFile    = "clock"
	TimelineMagic   = 0x53434c4b // "SCLK"
	TimelineVersion = 1

	encodedGapBytes = 10 * 8
)

// Encode returns the payload of the clock file.
func (t *Timeline) Encode() []byte {
	var w wire.Writer
	putTimes := func(times ...time.Time) {
		for _, at := range times {
			w.Int64(at.UnixMilli())
		}
	}
	putReading := func(r Reading) { putTimes(r.Wall, r.Trusted, r.Latest, r.Since) }
	putReading(t.Reading)
	putTimes(t.RedateFrom, t.RedateTo, t.behindSince)
	w.Int64(int64(t.distrusted))
	w.Int64(int64(t.distrustLeft))
	w.Count(len(t.Gaps))
	for _, g := range t.Gaps {
		putReading(g.From)
		putReading(g.To)
		w.Int64(int64(g.graceLeft))
		w.Int64(int64(g.extended))
	}
	return w.Bytes()
}

// DecodeTimeline is the inverse of [Timeline.Encode].
func DecodeTimeline(payload []byte) (Timeline, error) {
	r := wire.NewReader(payload)
	at := func() time.Time { return time.UnixMilli(r.Int64()) }
	duration := func() time.Duration { return time.Duration(r.Int64()) }
	reading := func() Reading { return Reading{Wall: at(), Trusted: at(), Latest: at(), Since: at()} }
	t := Timeline{Reading: reading(), RedateFrom: at(), RedateTo: at(), behindSince: at(), distrusted: duration(), distrustLeft: duration()}
	for range r.Count(len(payload), encodedGapBytes) {
		t.Gaps = append(t.Gaps, Gap{From: reading(), To: reading(), graceLeft: duration(), extended: duration()})
	}
	if err := r.Done(); err != nil {
		return Timeline{}, err
	}
	return t, nil
}
