package process

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

const hour = int64(time.Hour / time.Millisecond)

func TestCommitSendsAJobUnlessAnEarlierOneWillWakeTheTimer(t *testing.T) {
	const stored = `[{"name":"a","due":300,"wake":200}]`
	for name, c := range map[string]struct {
		now, due, wake, probe int64
	}{
		"unchanged":               {now: 100, due: 300, wake: 200},
		"unchanged and overdue":   {now: 400, due: 300, wake: 200, probe: 400},
		"unchanged and just due":  {now: 200, due: 300, wake: 200, probe: 201},
		"postponed":               {now: 199, due: 500, wake: 200},
		"moved to its job":        {now: 100, due: 200, wake: 200},
		"moved before its job":    {now: 100, due: 199, wake: 199},
		"postponed after its job": {now: 200, due: 500, wake: 500},
	} {
		timers, err := ParseTimers([]byte(stored))
		require.NoError(t, err)
		timers.Set(Timer{Name: "a", Due: c.due})
		encoded, jobs := timers.Commit(c.now)
		timers, err = ParseTimers(encoded)
		require.NoError(t, err)
		require.Equal(t, []Timer{{Name: "a", Due: c.due, Wake: c.wake, Probe: c.probe}}, timers.current, name)
		require.Equal(t, c.wake != 200 || c.probe != 0, len(jobs) == 1, name)
	}
}

func TestProbeRenewsTheJobOfAnOverdueTimer(t *testing.T) {
	stored := []byte(`[{"name":"a","due":100,"wake":100}]`)
	call := func(now int64, change func(*Timers)) (ids []string) {
		timers, err := ParseTimers(stored)
		require.NoError(t, err)
		change(&timers)
		var jobs []Alarm
		stored, jobs = timers.Commit(now)
		for _, job := range jobs {
			ids = append(ids, timers.JobID("k", job))
		}
		return ids
	}
	set := func(timers *Timers) { timers.Set(Timer{Name: "a", Due: 100}) }
	ring := func(wake int64, want Effect) func(*Timers) {
		return func(timers *Timers) { require.Equal(t, want, timers.Ring(Alarm{"a", wake}, hour, 0)) }
	}
	repeatAt := 200 + probeInterval.Milliseconds()

	require.Empty(t, call(200, func(*Timers) {}), "the call has not set the timer")
	require.Equal(t, []string{"%probe/a/k"}, call(200, set))
	require.Empty(t, call(repeatAt-1, set))
	require.Empty(t, call(repeatAt-1, set))
	require.Equal(t, []string{"%probe/a/k"}, call(repeatAt, set))
	require.Empty(t, call(hour, ring(200, Outdated)))
	require.Equal(t, []string{"a/k"}, call(hour, ring(repeatAt, Postponed)))
	require.JSONEq(t, `[{"name":"a","due":100,"wake":100}]`, string(stored))
}

func TestCommitReleasesOnlyTheDistantJobOfAClearedTimer(t *testing.T) {
	for now, want := range map[int64][]Alarm{hour - releaseThreshold.Milliseconds() - 1: {{Name: "a"}}, hour - releaseThreshold.Milliseconds(): nil} {
		timers, err := ParseTimers([]byte(`[{"name":"a","due":3600000,"wake":3600000}]`))
		require.NoError(t, err)
		timers.Clear("a")
		encoded, jobs := timers.Commit(now)
		require.Nil(t, encoded)
		require.Equal(t, want, jobs)
	}
}

func TestRing(t *testing.T) {
	const stored = `[{"name":"a","due":300,"wake":200},{"name":"","due":300,"wake":300,"idle":100}]`
	for name, c := range map[string]struct {
		alarm           Alarm
		delivered, idle int64
		effect          Effect
		jobs            []Alarm
		left            int
	}{
		"unknown":             {Alarm{"b", 200}, 300, 100, Outdated, nil, 2},
		"replaced job":        {Alarm{"a", 300}, 300, 100, Outdated, nil, 2},
		"before the due time": {Alarm{"a", 200}, 299, 100, Postponed, []Alarm{{"a", 300}}, 2},
		"delivered late":      {Alarm{"a", 200}, 300, 100, Fired, nil, 1},
		"longer idle time":    {Alarm{Expiry, 300}, 300, 150, Postponed, []Alarm{{Expiry, 350 + deadLetterGrace.Milliseconds()}}, 2},
		"after the grace":     {Alarm{Expiry, 300}, 300 + deadLetterGrace.Milliseconds(), 100, Fired, nil, 1},
		"no idle time":        {Alarm{Expiry, 300}, 300, 0, Postponed, nil, 1},
	} {
		timers, err := ParseTimers([]byte(stored))
		require.NoError(t, err)
		require.Equal(t, c.effect, timers.Ring(c.alarm, c.delivered, c.idle), name)
		_, jobs := timers.Commit(c.delivered)
		require.Equal(t, c.jobs, jobs, name)
		require.Equal(t, c.left, timers.Len(), name)
	}
}

func TestTimerWaitsOnlyAWhileForAnEarlierOne(t *testing.T) {
	stored := []byte(`[{"name":"dead","due":100,"wake":100},{"name":"a","due":200,"wake":200}]`)
	for i := range maxDeferrals + 1 {
		timers, err := ParseTimers(stored)
		require.NoError(t, err)
		require.Equal(t, i == maxDeferrals, timers.Ring(Alarm{"a", 200}, 200, 0) == Fired)
		stored, _ = timers.Commit(200)
	}
}

// The time of a delivery precedes that of its job if the scheduler's clock is behind the sender's.
func TestEarlyAlarmWaitsOnlyForTimersThatAreDueAtItsDelivery(t *testing.T) {
	for delivered, want := range map[int64]Effect{99: Fired, 100: Postponed} {
		timers, err := ParseTimers([]byte(`[{"name":"a","due":100,"wake":100},{"name":"b","due":200,"wake":200}]`))
		require.NoError(t, err)
		require.Equal(t, want, timers.Ring(Alarm{"b", 200}, delivered, 0), delivered)
	}
}

func TestExpiryFollowsTheCallAndAllTimers(t *testing.T) {
	for now, want := range map[int64]int64{100: 310, 400: 410} {
		var timers Timers
		timers.Set(Timer{Name: "a", Due: 300})
		timers.Set(Timer{Name: "b", Due: 200})
		timers.ExpireAfter(now, 10)
		require.Equal(t, want, find(timers.current, Expiry).Due, now)
	}
}

// The model's scheduler replaces pending jobs by ID, and its inbox delays the delivered ones.
func TestTimersFireOnceInOrderAndNotEarly(t *testing.T) {
	type delivery struct {
		Alarm
		at int64
	}
	sample.Seeds(t, 0, 50, func(t *testing.T, seed uint64) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var stored []byte
		var inbox []delivery
		now, pending, due := hour, make(map[string]Alarm), make(map[string]int64)
		call := func(change func(*Timers)) {
			timers, err := ParseTimers(stored)
			require.NoError(t, err)
			change(&timers)
			var jobs []Alarm
			stored, jobs = timers.Commit(now)
			for _, job := range jobs {
				pending[timers.JobID("k", job)] = job
			}
		}
		const steps = 300
		for step := 0; step < steps || len(pending)+len(inbox) > 0; step++ {
			name := string(rune('a' + rng.IntN(4)))
			switch action := rng.IntN(6); {
			case action == 0 && step < steps:
				due[name] = max(now+(rng.Int64N(5)-1)*hour/8, 1)
				call(func(timers *Timers) { timers.Set(Timer{Name: name, Due: due[name]}) })
			case action == 1 && step < steps:
				delete(due, name)
				call(func(timers *Timers) { timers.Clear(name) })
			case action == 2:
				now += hour / 8
			case action == 3 && len(inbox) > 0:
				call(func(timers *Timers) {
					if next := inbox[0]; timers.Ring(next.Alarm, next.at, 0) == Fired {
						require.Contains(t, due, next.Name)
						require.LessOrEqual(t, due[next.Name], next.at)
						for _, other := range due {
							require.GreaterOrEqual(t, other, due[next.Name], "an earlier timer is still set")
						}
						delete(due, next.Name)
					}
				})
				inbox = inbox[1:]
			default:
				for _, job := range slices.SortedFunc(maps.Values(pending), func(a, b Alarm) int { return cmp.Or(cmp.Compare(a.Wake, b.Wake), cmp.Compare(a.Name, b.Name)) }) {
					if job.Wake <= now {
						inbox = append(inbox, delivery{job, now})
					}
				}
				maps.DeleteFunc(pending, func(_ string, job Alarm) bool { return job.Wake <= now })
			}
		}
		require.Empty(t, due)
		require.Nil(t, stored)
	})
}

func TestJobIDIsUniqueAndShort(t *testing.T) {
	require.Equal(t, "no driver/ride-1", JobID("ride-1", "no driver"))
	require.NotEqual(t, JobID("b/c", "a"), JobID("c", "a/b"))
	require.Len(t, JobID(strings.Repeat("k", 126), "a"), 128)
	require.Len(t, JobID(strings.Repeat("k", 127), "a"), 64)
	long := strings.Repeat("k", 2000)
	require.Len(t, JobID(long, "a"), 64)
	require.NotEqual(t, JobID(long, "a"), JobID(long, "b"))
}

func TestMillisIsNeverEarlyOrZero(t *testing.T) {
	require.Equal(t, []int64{5, 6, 1}, []int64{Millis(time.UnixMilli(5)), Millis(time.UnixMilli(5).Add(1)), Millis(time.UnixMilli(-5))})
}

func FuzzTimers(f *testing.F) {
	f.Add([]byte(`[{"name":"a","due":300,"wake":200},{"name":"","due":300,"wake":300,"idle":100}]`), "a", int64(200))
	f.Fuzz(func(t *testing.T, stored []byte, name string, wake int64) {
		timers, err := ParseTimers(stored)
		if err != nil {
			return
		}
		timers.Ring(Alarm{name, wake}, wake, hour)
		encoded, _ := timers.Commit(wake)
		again, err := ParseTimers(encoded)
		require.NoError(t, err)
		require.Equal(t, timers.Len(), again.Len())
	})
}
