package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// The log must remember a marker for MarkerMemory, although it does not import this package.
func TestProducerIsSparedAfterItsMarker(t *testing.T) {
	now := time.UnixMilli(1000)
	l, _, err := log.Open(log.NewMemFS(), "d", log.Config{Now: func() time.Time { return now }})
	require.NoError(t, err)
	defer l.Close()
	abort := func(producer int64) {
		_, err := l.Append(0, log.Marker{ProducerID: producer, Serial: 1}.Batch(1000))
		require.NoError(t, err)
	}
	const producers = 10_100
	for id := range int64(producers) {
		abort(id)
	}
	now = now.Add(MarkerMemory - time.Millisecond)
	abort(producers)
	require.Zero(t, l.ExpireProducers(now, time.Second))
	for id := range int64(producers) {
		if p, _ := l.TransactionOf(id); p.LastSerial != 1 {
			t.Fatalf("the marker of producer %d is forgotten", id)
		}
	}

	now = now.Add(time.Millisecond)
	for id := range int64(100) {
		abort(producers + 1 + id)
	}
	require.Equal(t, 10_000, l.ExpireProducers(now, 0), "the table is back at its limit")
}
