package batches

import (
	"context"
	"encoding/json"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

// pauseAfter returns the time between the end of call i and the start of the next.
func (s *sink) pauseAfter(i int) time.Duration { return s.starts[i+1].Sub(s.starts[i]) - insertTime }

func TestOutageSlowsTheCallsDownAndLeavesNoSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := setup(t, 1, backlog(1000, 0)...), &sink{refuse: downFor(time.Minute, errRefused)}
		s.start(t, c, usual, func(c *handle.Config) { c.Backoff = func(int) time.Duration { return 2 * time.Minute } })
		got := s.expect(t, 1000, 5*time.Minute)
		for i := range 18 {
			require.Equal(t, min(250*time.Microsecond<<i, 10*time.Second), got.pauseAfter(i))
		}
		require.Greater(t, got.sizes[1], 900)
	})
}

func TestManyBadRecordsAreNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var bad []int
		for n := 0; n < 2000; n += 50 {
			bad = append(bad, n)
		}
		c, s := setup(t, 1, backlog(2000, 0)...), &sink{refuse: refusing(errRefused, bad...)}
		s.start(t, c, usual, func(c *handle.Config) { c.Attempts = 1 })
		got := s.expect(t, 2000-len(bad), time.Minute)
		var paused time.Duration
		for i := range got.calls - 1 {
			paused += got.pauseAfter(i)
		}
		require.Less(t, paused, time.Duration(got.calls)*insertTime/10)
	})
}

func TestLaterForTheWholeCallPausesAndSplitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := setup(t, 3, backlog(3000, 0)...)
		s := &sink{refuse: downFor(time.Hour, handle.Later(time.Minute, errRefused))}
		s.start(t, c, usual)
		got := s.expect(t, 3000, 2*time.Hour)
		require.Equal(t, 60+3, got.calls)
		for _, batch := range got.passed {
			require.Len(t, batch, 1000)
		}
		require.Empty(t, deadLetters(t, c))
	})
}

func TestRecordThatALimitRefusesDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := setup(t, 1, backlog(1000, 0)...)
		s := &sink{refuse: refusing(handle.Later(time.Minute, samsa.ErrLimitExceeded), 617)}
		s.start(t, c, usual, func(c *handle.Config) { c.Attempts = 1 })
		got := s.expect(t, 999, 5*time.Second)
		require.Zero(t, got.pauseAfter(0))
		time.Sleep(time.Hour)
		require.Empty(t, deadLetters(t, c))
	})
}

func TestRetryOfABadRecordSpoilsNoFreshBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := setup(t, 1, backlog(2000, 0)...), new(sink)
		s.refuse = func(batch []Line) error {
			i := slices.Index(batch, Line{N: 0})
			if i < 0 {
				return nil
			} else if s.calls > 1 {
				return errRefused
			}
			results := make(handle.Results, len(batch))
			results[i] = errRefused
			s.stored = append(s.stored, slices.Delete(slices.Clone(batch), i, i+1)...)
			return results
		}
		s.start(t, c, service.Batch(100, time.Second))
		got := s.expect(t, 1999, time.Minute)
		for _, batch := range got.passed[1:] {
			require.True(t, len(batch) == 1 || !slices.Contains(batch, Line{N: 0}))
		}
		require.Equal(t, slices.Repeat([]int{100}, 19), got.sizes, "a retry ends no batch")
	})
}

func TestFailedDecoderStopsOnlyItsKey(t *testing.T) {
	for name, fail := range map[string]func() error{
		"Later":  func() error { return handle.Later(10*time.Second, errRefused) },
		"panic":  func() error { panic(errRefused) },
		"Goexit": func() error { runtime.Goexit(); return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s := setup(t, 1, backlog(100, 2)...), new(sink)
			topic, end := lines, time.Now().Add(time.Minute)
			topic.Codec.Decode = func(value []byte) (l Line, err error) {
				if err = json.Unmarshal(value, &l); l.N == 50 && time.Now().Before(end) {
					err = fail()
				}
				return l, err
			}
			var stats *handle.Stats
			start(t, c, func(app *service.App) {
				stats = app.HandlerStats()
				service.HandleBatch(app, "logs", topic, s.insert, usual)
			})
			s.expect(t, 75, 20*time.Second)
			if name != "Goexit" { // which ends the attempts of the records before it
				require.Less(t, stats.Topics()[0].Postponed, int64(5), "the records behind it have made no attempt")
			}
			s.expect(t, 100, 5*time.Minute)
			require.Empty(t, deadLetters(t, c), name)
		})
	}
}

func TestPanicAndGoexitFailTheWholeCall(t *testing.T) {
	for _, fail := range []func(){func() { panic(errRefused) }, runtime.Goexit} {
		synctest.Test(t, func(t *testing.T) {
			c, s := setup(t, 1, backlog(20, 2)...), new(sink)
			start(t, c, func(app *service.App) {
				service.HandleBatch(app, "logs", lines, func(ctx context.Context, batch []Line) error {
					if slices.Contains(batch, Line{"job-1", 7}) {
						fail()
					}
					return s.insert(ctx, batch)
				}, func(c *handle.Config) { c.Attempts = 1 })
			})
			s.expect(t, 19, time.Minute)
			require.Equal(t, []string{record(7, 2).Value}, deadLetters(t, c))
		})
	}
}

func TestEachRecordOfALargeBatchCanBecomeADeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := setup(t, 1, backlog(200, 4)...), new(sink)
		s.refuse = func(batch []Line) error {
			if s.calls == 1 {
				return slices.Repeat(handle.Results{handle.Permanent(errRefused)}, len(batch))
			}
			return nil
		}
		s.start(t, c, usual)
		c.WaitIdle(t)
		require.Len(t, deadLetters(t, c), 200)

		var letters []handle.Letter
		for l, err := range handle.Letters(t.Context(), c.Client(), "logs") {
			require.NoError(t, err)
			letters = append(letters, l)
		}
		require.NoError(t, handle.SendBack(t.Context(), c.Client(), "logs", letters...))
		require.Equal(t, []int{200}, s.expect(t, 200, time.Minute).sizes)
	})
}
