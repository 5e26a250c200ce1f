package catchup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica"
)

const (
	maxBytes   = 8 << 20
	smallBatch = 1000
	mbit100    = 80 * time.Nanosecond // per byte
	gbit1      = 8 * time.Nanosecond
)

var zeros = make([]byte, 2*maxBytes)

// A link runs a pacer against a leader with an endless backlog.
type link struct {
	roundTrip  time.Duration
	perByte    time.Duration
	batchBytes int // a response has whole batches, at least one
	liveBytes  int // sent ahead of each response

	pacer Pacer
	now   time.Time
}

func copyRequest() *replica.FetchRequest {
	return &replica.FetchRequest{MaxWaitMs: 500, MaxBytes: maxBytes, Partitions: []replica.FetchPartition{{MaxBytes: maxBytes}}}
}

// fetch runs one round, and returns the size of its response.
func (l *link) fetch() (size int) {
	req := copyRequest()
	sent := l.now
	l.pacer.Limit(sent, req)
	if req.Partitions[0].MaxBytes > 0 {
		size = max(int(req.MaxBytes)/l.batchBytes, 1) * l.batchBytes
	}
	l.now = sent.Add(l.roundTrip + time.Duration(size+l.liveBytes)*l.perByte)
	l.pacer.Record(sent, l.now, &replica.FetchRequest{Cold: true}, nil, [][]byte{zeros[:l.liveBytes]})
	l.pacer.Record(sent, l.now, req, &replica.FetchResponse{}, [][]byte{zeros[:size]})
	l.now = l.now.Add(l.pacer.TakePause())
	return size
}

// settle lets the pacer adapt, and then returns the largest response and the time per copied byte,
// relative to responses of the maximum size.
func (l *link) settle() (largest int, relativeTime float64) {
	l.now = l.now.Add(time.Second)
	for range 3 * responsesPerProbe {
		l.fetch()
	}
	began := l.now
	total := 0
	for range 100 {
		size := l.fetch()
		total += size
		largest = max(largest, size)
	}
	fastest := float64(l.roundTrip)/maxBytes + float64(l.perByte)
	return largest, float64(l.now.Sub(began)) / float64(total) / fastest
}

func TestPacerChoosesTheSmallestResponsesThatKeepTheLinkBusy(t *testing.T) {
	const near, far = time.Millisecond, 20 * time.Millisecond
	for name, tt := range map[string]struct {
		link         link
		largest      int
		relativeTime float64
	}{
		"100 Mbit/s":                {link{roundTrip: near, perByte: mbit100, batchBytes: smallBatch}, 110_000, 1.14},
		"100 Mbit/s, large batches": {link{roundTrip: near, perByte: mbit100, batchBytes: 500_000}, 500_000, 1.03},
		"1 Gbit/s":                  {link{roundTrip: near, perByte: gbit1, batchBytes: smallBatch}, 900_000, 1.14},
		"1 Gbit/s, large batches":   {link{roundTrip: near, perByte: gbit1, batchBytes: 500_000}, 1_000_000, 1.15},
		"far, 100 Mbit/s":           {link{roundTrip: far, perByte: mbit100, batchBytes: smallBatch}, 1_600_000, 1.14},
		"far, 1 Gbit/s":             {link{roundTrip: far, perByte: gbit1, batchBytes: smallBatch}, 5_500_000, 1.15},
		"far, 100 Mbit/s, live":     {link{roundTrip: far, perByte: mbit100, batchBytes: smallBatch, liveBytes: 100}, 530_000, 1.6},
		"far, 1 Gbit/s, live":       {link{roundTrip: far, perByte: gbit1, batchBytes: smallBatch, liveBytes: 100}, 2_700_000, 1.75},
		"saturated by live records": {link{roundTrip: near, perByte: mbit100, batchBytes: smallBatch, liveBytes: 4_000_000}, 1_000_000, 5.5},
	} {
		t.Run(name, func(t *testing.T) {
			largest, relativeTime := tt.link.settle()
			require.LessOrEqual(t, largest, tt.largest)
			require.LessOrEqual(t, relativeTime, tt.relativeTime)
		})
	}
}

func TestPacerFollowsChangesOfTheRoundTrip(t *testing.T) {
	l := link{roundTrip: time.Millisecond, perByte: mbit100, batchBytes: smallBatch}
	before, _ := l.settle()
	l.roundTrip *= 20
	_, relativeTime := l.settle()
	require.Less(t, relativeTime, 1.14)
	l.roundTrip /= 20
	after, _ := l.settle()
	require.InEpsilon(t, before, after, 0.05)
}

func TestPacerPausesOnlyForLiveRecords(t *testing.T) {
	for liveBytes, want := range map[int]time.Duration{0: 0, 100: maxPause} {
		l := link{perByte: mbit100, batchBytes: 1_000_000, liveBytes: liveBytes, now: time.Unix(1, 0)}
		l.fetch()
		began := l.now
		size := l.fetch()
		require.Equal(t, want, l.now.Sub(began)-time.Duration(size+liveBytes)*mbit100)
	}
}

func TestPacerAddsNewRecordsToTheLimit(t *testing.T) {
	var builder log.Builder
	builder.Append(0, nil, zeros[:minBytes], nil)
	batch := builder.Build()
	limitAfter := func(newRecords log.Offset) int {
		var p Pacer
		now := time.Unix(1, 0)
		for _, end := range []log.Offset{1000, 1000 + newRecords} {
			req := copyRequest()
			p.Limit(now, req)
			p.Record(now, now, req, &replica.FetchResponse{Partitions: []replica.FetchAnswer{{End: end}}}, [][]byte{batch})
		}
		req := copyRequest()
		p.Limit(now, req)
		return int(req.MaxBytes)
	}
	require.Equal(t, limitAfter(0)+100*len(batch), limitAfter(100))
	require.Equal(t, maxBytes, limitAfter(1e6))
}

func TestPacerProbesAgainAfterALongBreakButNotAfterAFailure(t *testing.T) {
	l := link{roundTrip: time.Millisecond, perByte: mbit100, batchBytes: smallBatch, now: time.Unix(1, 0)}
	require.Zero(t, l.fetch())
	l.pacer.Limit(l.now, copyRequest())
	l.now = l.now.Add(2 * measurementLifetime)
	require.NotZero(t, l.fetch(), "a probe's success would hide that the link loses large responses")
	l.now = l.now.Add(2 * measurementLifetime)
	require.Zero(t, l.fetch())
}

func TestPacerLeavesOtherRequestsUnchanged(t *testing.T) {
	var p Pacer
	req := copyRequest()
	req.MinBytes = 1
	p.Limit(time.Unix(1, 0), req)
	req.MinBytes = 0
	require.Equal(t, copyRequest(), req)
}
