package retention

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/storedtime"
)

const (
	oneDay    = 24 * time.Hour
	oneDecade = 3650 * oneDay
)

var timelineStart = time.UnixMilli(1_800_000_000_000)

func restarted(t *testing.T, saved Timeline, wall time.Time) Timeline {
	loaded, err := DecodeTimeline(saved.Encode())
	require.NoError(t, err)
	require.Equal(t, saved.Encode(), loaded.Encode())
	loaded.Resume(wall)
	return loaded
}

// In random lives with stops, steps and starts with a wrong clock, no record is ever older than it really
// is, and every record ages while the broker runs.
func TestTimelineModel(t *testing.T) {
	type record struct{ arrived, stored time.Time }
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		now, line := timelineStart, NewTimeline(timelineStart)
		var records []record
		run := func(d, offset time.Duration) {
			now = now.Add(d)
			require.Zero(t, line.Advance(d, now.Add(offset)))
			for i := range records {
				r := &records[i]
				if !r.stored.Before(line.RedateFrom) && r.stored.Before(line.RedateTo) {
					r.stored = line.RedateTo
				}
				age := line.Age(r.stored)
				if age < d-time.Second || age > now.Sub(r.arrived)+time.Second || line.For(age).Sub(r.stored) < age || line.For(age+1).Sub(r.stored) > age {
					t.Fatalf("seed %d: record %d is %v old, but has the age %v in %+v", seed, i, now.Sub(r.arrived), age, line)
				}
			}
			records = append(records, record{now, line.Latest})
		}
		hours := func(n int) time.Duration { return time.Duration(1+rng.IntN(n)) * time.Hour }
		setClock := func(offset time.Duration) {
			if rng.IntN(2) == 0 {
				line.Advance(0, now.Add(offset))
			} else {
				now = now.Add(hours(1500))
				line = restarted(t, line, now.Add(offset))
			}
		}
		for range 10 {
			offset := time.Duration(rng.IntN(5)-2) * oneDecade
			setClock(offset)
			run(hours(23), offset)
			setClock(0)
			run(oneDay+hours(200), 0)
		}
	}
}

func TestTimelineCreditsStopsWhileTheClockIsBehind(t *testing.T) {
	behind := restarted(t, NewTimeline(timelineStart), timelineStart.Add(-2*oneDecade))
	for stop, want := range map[time.Duration]time.Duration{
		-time.Hour: 0, time.Hour: time.Hour, 30 * oneDay: oneDay, storedtime.MaxPlausibleStop: oneDay, oneDecade: 0,
	} {
		require.Equal(t, want, restarted(t, behind, behind.Wall.Add(stop)).Age(behind.Latest), "a stop of %v", stop)
	}
}

func TestTimelineAgesRecordsOnMachinesThatAreOffEveryNight(t *testing.T) {
	for name, wake := range map[string]func(*Timeline){
		"suspended":                func(*Timeline) {},
		"without a battery":        func(line *Timeline) { *line = restarted(t, *line, time.Unix(0, 0)) },
		"resuming at a saved time": func(line *Timeline) { *line = restarted(t, *line, line.Wall) },
	} {
		line := NewTimeline(timelineStart)
		for d := range time.Duration(30) {
			line.Advance(8*time.Hour, line.Wall.Add(8*time.Hour))
			wake(&line)
			line.Advance(0, timelineStart.Add((d+1)*oneDay))
		}
		require.Greater(t, line.Age(timelineStart), 27*oneDay, name)
	}
}

func TestTimelineBoundsTheGapsOfFrequentStarts(t *testing.T) {
	line := NewTimeline(timelineStart)
	for range 600 {
		line.Resume(line.Wall.Add(5 * time.Minute))
	}
	require.LessOrEqual(t, len(line.Gaps), 25)
	require.WithinRange(t, line.Gaps[0].From.Wall, line.Wall.Add(-25*time.Hour-5*time.Minute), line.Wall.Add(-oneDay))
}

func TestTimelineChargesAStopAtMostThreeHoursOfGrace(t *testing.T) {
	for stop, want := range map[time.Duration]int{2 * time.Hour: 12, 3 * time.Hour: 8, 30 * oneDay: 8} {
		line, stops := restarted(t, NewTimeline(timelineStart), timelineStart.Add(30*oneDay)), 0
		for ; stops < 100 && line.Gaps[0].From.Wall.Equal(timelineStart); stops++ {
			line = restarted(t, line, line.Wall.Add(stop))
		}
		require.Equal(t, want, stops, "stops of %v", stop)
	}
}

func TestTimelineAgesAnObservedFutureTimeByRunningTime(t *testing.T) {
	line, future := NewTimeline(timelineStart), timelineStart.Add(oneDecade)
	line.Observe(future)
	line.Advance(time.Hour, timelineStart.Add(time.Hour))
	require.Equal(t, time.Hour, line.Age(future).Round(time.Second))
	require.Equal(t, time.Hour, line.Age(timelineStart).Round(time.Second))
	require.Equal(t, 23*time.Hour, line.UntilLeap(oneDay).Round(time.Second))

	line.Observe(line.Latest.Add(5 * time.Minute))
	require.Equal(t, 65*time.Minute, line.Age(future).Round(time.Second), "running time that a crash has lost")
}

// steppedTimeline returns a new timeline whose clock has just made a step.
func steppedTimeline(step time.Duration) Timeline {
	line := NewTimeline(timelineStart)
	line.Advance(0, timelineStart.Add(step))
	return line
}

func TestTimelineDistrustsImplausibleStops(t *testing.T) {
	const year = storedtime.MaxPlausibleStop
	for _, test := range []struct {
		name                   string
		step, stop, distrusted time.Duration
	}{
		{"longest plausible stop", 0, year, 0},
		{"longer stop", 0, year + 1, year + 1},
		{"back within the tolerance", 0, -ClockTolerance, 0},
		{"back beyond the tolerance", 0, -ClockTolerance - 1, -ClockTolerance - 1},
		{"back within the tolerance after a step", time.Hour, -ClockTolerance, time.Hour},
		{"undoes part of a step", 3 * time.Hour, -time.Hour, 2 * time.Hour},
		{"undoes a step within the tolerance", time.Hour, -time.Hour - ClockTolerance, 0},
		{"forward after a step forward", time.Hour, time.Hour, time.Hour},
		{"forward after a step back", -time.Hour, time.Hour, 0},
	} {
		line := steppedTimeline(test.step)
		line.Resume(line.Wall.Add(test.stop))
		require.Equal(t, test.distrusted, line.Wall.Sub(line.WithoutRecentSteps()), test.name)
	}
}

func TestTimelineIgnoresJumpsWithinTheTolerance(t *testing.T) {
	for name, jump := range map[string]func(*Timeline, time.Time){
		"stop": (*Timeline).Resume,
		"step": func(line *Timeline, to time.Time) { line.Advance(0, to) },
	} {
		line := NewTimeline(timelineStart)
		jump(&line, line.Wall.Add(ClockTolerance))
		require.Equal(t, Timeline{Reading: steady(timelineStart).Add(ClockTolerance)}, line, name)

		jump(&line, line.Wall.Add(ClockTolerance+1))
		require.Len(t, line.Gaps, 1, name)
		require.Equal(t, line.Wall, line.Since, name)
	}
}

func TestTimelineTrustsAStepAfterTheGracePeriod(t *testing.T) {
	line := steppedTimeline(time.Hour)
	line.Resume(line.Wall.Add(-time.Second))
	require.Equal(t, GracePeriod, line.UntilTrusted(), "a stop never prolongs the period")

	line.Advance(GracePeriod-1, line.Wall.Add(GracePeriod-1))
	require.Equal(t, line.Wall.Add(-time.Hour), line.Trusted)
	require.Len(t, line.Gaps, 1)

	line.Advance(1, line.Wall.Add(1))
	require.Equal(t, line.Wall, line.Trusted)
	require.Empty(t, line.Gaps)
}

func TestTimelineAddsUpTwoSteps(t *testing.T) {
	const apart = 2 * gapMergeWindow
	for _, test := range []struct {
		name                     string
		first, second            time.Duration
		distrusted, untilTrusted time.Duration
		gaps                     int
	}{
		{"equal step", time.Hour, time.Hour, 2 * time.Hour, GracePeriod - apart, 2},
		{"larger step", time.Hour, time.Hour + 1, 2*time.Hour + 1, GracePeriod, 2},
		{"partly undone", 3 * time.Hour, -time.Hour, 2 * time.Hour, GracePeriod - apart, 1},
		{"undone within the tolerance", time.Hour, ClockTolerance - time.Hour, 0, 0, 1},
		{"step back is corrected", -time.Hour, time.Hour, 0, 0, 0},
		{"step back is partly corrected", -2 * time.Hour, time.Hour, 0, 0, 0},
	} {
		line := steppedTimeline(test.first)
		require.Equal(t, test.second, line.Advance(apart, line.Wall.Add(apart+test.second)), test.name)
		require.Equal(t, test.distrusted, line.Wall.Sub(line.Trusted), test.name)
		require.Equal(t, test.untilTrusted, line.UntilTrusted(), test.name)
		require.Len(t, line.Gaps, test.gaps, test.name)
	}
}

func TestTimelineMergesGapsWithinTheWindow(t *testing.T) {
	for apart, want := range map[time.Duration]int{gapMergeWindow: 1, gapMergeWindow + 1: 2} {
		line := steppedTimeline(oneDay)
		line.Advance(apart, line.Wall.Add(oneDay))
		require.Len(t, line.Gaps, want, "%v apart", apart)
		require.Equal(t, timelineStart, line.Gaps[0].From.Wall)
	}
}

func TestTimelineRedatesRecordsOnlyAfterAStepInTheBootWindow(t *testing.T) {
	synchronized := timelineStart.Add(oneDecade)
	line := NewTimeline(timelineStart)
	line.Advance(bootWindow-1, synchronized)
	require.Equal(t, timelineStart, line.RedateFrom)
	require.Equal(t, synchronized, line.RedateTo)

	line = NewTimeline(timelineStart)
	line.Advance(bootWindow, synchronized)
	require.Zero(t, line.RedateTo)
}

func TestTimelineCountsAnObservedLeadAsRunningTimeUpToTheSaveInterval(t *testing.T) {
	for lead, want := range map[time.Duration]time.Duration{
		ClockTolerance:           0,
		ClockTolerance + 1:       ClockTolerance + 1,
		TimelineSaveInterval:     TimelineSaveInterval,
		TimelineSaveInterval + 1: 0,
	} {
		line := steppedTimeline(-oneDecade)
		stored := line.Latest
		line.Observe(stored.Add(lead))
		require.Equal(t, want, line.Age(stored), "a lead of %v", lead)
	}
}

func TestStorageTimesKeepTheirAgeBetweenBrokers(t *testing.T) {
	right := steady(timelineStart).Add(oneDay)
	onceAhead := restarted(t, NewTimeline(timelineStart.Add(oneDecade)), timelineStart).Add(oneDay)
	for _, pair := range [][2]Reading{{right, onceAhead}, {onceAhead, right}} {
		from, to := pair[0], pair[1]
		exported := from.Export(from.Latest.Add(-time.Hour).UnixMilli())
		require.Equal(t, time.Hour, to.Age(time.UnixMilli(to.Import(exported))))
		require.Zero(t, to.Import(from.Export(0)))
	}
	require.Equal(t, right.Latest.UnixMilli(), right.Import(onceAhead.Latest.UnixMilli()), "from an earlier release with a wrong clock")
}

func TestCorrectionFollowsTheMedian(t *testing.T) {
	for name, test := range map[string]struct {
		peers          []time.Duration
		expected, want time.Duration
	}{
		"alone":                 {nil, oneDay, 0},
		"small differences":     {[]time.Duration{time.Second, time.Minute}, 0, 0},
		"one peer is wrong":     {[]time.Duration{-oneDecade, 0}, 0, 0},
		"outvoted":              {[]time.Duration{oneDay, oneDay}, 0, oneDay},
		"the only peer jumped":  {[]time.Duration{-oneDecade}, 0, 0},
		"jumped, unlike a peer": {[]time.Duration{-oneDecade}, -oneDecade, -oneDecade},
		"at the tolerance":      {[]time.Duration{ClockTolerance, ClockTolerance}, 0, 0},
		"the earlier of equals": {[]time.Duration{2 * oneDay}, oneDay, 0},
	} {
		require.Equal(t, test.want, Correction(test.peers, test.expected), name)
	}
}
