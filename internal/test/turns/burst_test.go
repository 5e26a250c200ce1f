package turns

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/samsalog/samsa/internal/test/sample"
)

// startBesideBacklogs starts r, and waits until it has seen all backlogs.
func startBesideBacklogs(t *testing.T, r reader, backlogs, records, valueBytes int) *shop {
	s := newShop(t, backlogs)
	s.fillBacklogs(records, valueBytes)
	s.start(r.read)
	time.Sleep(5 * time.Second)
	return s
}

// burst sends n orders at once, and returns the longest wait.
func (s *shop) burst(n, valueBytes int) time.Duration {
	s.send("orders", 0, n, valueBytes)
	wait := slices.Max(s.awaitOrders(n))
	time.Sleep(3 * time.Second)
	return wait
}

// forEachSize runs test with records of 100 B to 100 kB, and with the bursts that fit into memory.
func forEachSize(t *testing.T, test func(t *testing.T, r reader, valueBytes int, bursts []int)) {
	for _, valueBytes := range []int{100, 1000, 10_000, 100_000} {
		bursts := []int{1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4000}
		bursts = slices.DeleteFunc(bursts, func(n int) bool { return n*valueBytes > sample.Of(400e6) })
		t.Run(fmt.Sprint(valueBytes, "B"), func(t *testing.T) {
			forEachReader(t, func(t *testing.T, r reader) { test(t, r, valueBytes, bursts) })
		})
	}
}

func TestWaitOfBurstGrowsWithItsSize(t *testing.T) {
	forEachSize(t, func(t *testing.T, r reader, valueBytes int, bursts []int) {
		s := startBesideBacklogs(t, r, 20, 20_000, 20)
		var waits []time.Duration
		previous := r.step // a small burst's wait depends on the moment of its arrival
		for _, n := range bursts {
			wait := s.burst(n, valueBytes)
			assert.LessOrEqual(t, wait, 3*previous, "a burst of %d, against half as many", n)
			assert.LessOrEqual(t, wait, time.Duration(n)*work*23/10+2*r.step, "a burst of %d gets about half of the reader", n)
			previous = max(wait, r.step)
			waits = append(waits, wait.Round(time.Millisecond))
		}
		t.Log(waits)
	})
}

func TestPartitionThatNeedsUnderAThirdRecoversFromBurst(t *testing.T) {
	const interval = 31 * work / 10
	forEachSize(t, func(t *testing.T, r reader, valueBytes int, bursts []int) {
		s := startBesideBacklogs(t, r, 20, 20_000, 20)
		burst := bursts[len(bursts)-1]
		steady := 4*burst + 200 // a Poll of 100 has memory for only about 43 large orders, and so gains on them slowly
		began := time.Now()
		before, _ := s.imports()
		s.send("orders", 0, burst, valueBytes)
		for range steady {
			time.Sleep(interval)
			s.send("orders", 0, 1, valueBytes)
		}
		waits := s.awaitOrders(burst + steady)
		last := slices.Max(waits[len(waits)-50:])
		t.Logf("after a burst of %d, the last orders wait for %v", burst, last)
		assert.LessOrEqual(t, last, 2*r.step)
		after, _ := s.imports()
		assert.Greater(t, time.Duration(after-before)*work, time.Since(began)*4/10, "the backlogs keep about half")
	})
}

func TestBurstGoesAheadOfSmallBacklogs(t *testing.T) {
	forEachReader(t, func(t *testing.T, r reader) {
		wait := startBesideBacklogs(t, r, 200, 300, 50).burst(100, 50)
		t.Log(wait)
		assert.LessOrEqual(t, wait, 200*work+2*r.step)
	})
}

// The small backlogs are light beside the huge one, and together larger than the memory for light partitions.
func TestBurstOfLargeRecordsGoesAheadOfLightBacklogs(t *testing.T) {
	forEachReader(t, func(t *testing.T, r reader) {
		s := newShop(t, 41)
		s.fillBacklogs(1000, 1000)
		s.send("imports", 0, 300_000, 0)
		s.start(r.read)
		time.Sleep(5 * time.Second)
		wait := s.burst(20, 100_000)
		t.Log(wait)
		assert.LessOrEqual(t, wait, 40*work+2*r.step)
	})
}

// The backlogs fill the consumer's buffer, and the memory for a handler's unfinished records.
func TestBurstOfLargeRecordsGoesAheadOfLargeRecords(t *testing.T) {
	forEachReader(t, func(t *testing.T, r reader) {
		wait := startBesideBacklogs(t, r, 50, 250, 10_000).burst(100, 100_000)
		t.Log(wait)
		assert.LessOrEqual(t, wait, 200*work+2*r.step)
	})
}
