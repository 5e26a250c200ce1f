package fulldisk

import (
	"maps"
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/logtest"
)

func TestModelOfSharedDisk(t *testing.T) {
	sample.Seeds(t, 0, sample.Of(40), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { runModel(newHost(t), int64(seed)) })
	})
}

// runModel lets another program fill the disk several times, while the broker restarts and crashes.
// Each time, the broker must delete its expired and overwritten records and no others, and must regain
// its reserve, although the other program takes all that it can.
func runModel(h *host, seed int64) {
	const retention = 3 * time.Minute
	t, rng := h.t, rand.New(rand.NewSource(seed))
	if seed%2 == 1 {
		h.cfg.DiskLimit = 32 << 20
	}
	if seed%4 == 3 { // the reserve starts as a sparse file
		h.disk.Limit(-1)
	}
	h.open(
		samsa.TopicConfig{Name: "events", Retention: retention},
		samsa.TopicConfig{Name: "state", Compact: true, MinCompactionLag: time.Minute},
		samsa.TopicConfig{Name: "kept"},
	)
	want := map[string]map[string]samsa.Offset{"state": {}, "kept": {}}
	for range 3 {
		h.fill("events", 10+rng.Intn(20))
		maps.Copy(want["state"], h.fill("state", 20+rng.Intn(20)))
		maps.Copy(want["kept"], h.fill("kept", 2))
		time.Sleep(15 * time.Second)

		end := h.keepDiskFull()
		h.requireCritical()
		_, err := h.send("kept", "rejected")
		require.ErrorContains(t, err, "disk full")
		for range rng.Intn(6) {
			h.interrupt(rng)
		}
		time.Sleep(2 * retention)

		require.Less(t, h.size("events-0"), int64(valueBytes))
		require.Less(t, h.size("state-0"), int64(len(want["state"])+1)*valueBytes)
		require.Greater(t, h.size("reserve"), int64(1<<20))
		for topic, latest := range want {
			got, _ := h.read(topic)
			require.Equal(t, latest, got, topic)
		}
		end()
	}
	h.fill("events", 1)
	require.NoError(t, h.broker.Close())
}

// interrupt stops the broker at a random point, cleanly or not, and starts it without a free byte.
func (h *host) interrupt(rng *rand.Rand) {
	crash := h.disk != nil && rng.Intn(3) > 0
	if crash {
		h.disk.Crash(1 + rng.Intn(100))
	}
	time.Sleep(time.Duration(rng.Intn(60_000)) * time.Millisecond)
	if crash {
		h.disk.Fail(logtest.ErrCrashed)
		_ = h.broker.Close()
		if h.disk.Revive(); rng.Intn(2) == 0 {
			require.NoError(h.t, h.disk.PowerFail(rng))
		}
	} else {
		require.NoError(h.t, h.broker.Close())
	}
	h.takeSpace()
	h.open()
}
