package samsatest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func sightingOf(s stream, key string, position int) sighting {
	return sighting{byKey: point{s, key, 1}, byPosition: point{s, "", position}}
}

func namesOf(all []injection) (names []string) {
	for _, i := range all {
		names = append(names, i.name())
	}
	return names
}

func TestPlanHasTheFaultsThatFitEachPoint(t *testing.T) {
	calls := stream{callPoint, "pay", "rides"}
	slow, random, send := sightingOf(calls, "b", 1), sightingOf(calls, "a", 2), sightingOf(stream{kind: sendPoint, topic: "out"}, "k", 2)
	slow.committed = true
	slow.duration, slow.movable, slow.repeatable = 3*time.Millisecond, true, true
	commit := sightingOf(stream{kind: commitPoint, group: "pay"}, "", 1)
	send.at, commit.at = time.Second, time.Minute
	require.Equal(t, []string{
		"crash-after:call:pay:rides:2", "crash-before:call:pay:rides:2",
		"crash-after:call:pay:rides:b:1", "crash-before:call:pay:rides:b:1", "crash-committed:call:pay:rides:b:1",
		"retry:call:pay:rides:b:1", "shutdown:call:pay:rides:b:1", "rebalance:call:pay:rides:b:1",
		"crash-uncommitted:call:pay:rides:1", "handover:call:pay:rides:1", "failover:call:pay:rides:1",
		"crash-during:call:pay:rides:b:1:1500us", "crash-during:call:pay:rides:b:1:2500us",
		"lost-response:send:out:k:1", "lost-request:send:out:k:1", "crash-after:send:out:k:1", "crash-before:send:out:k:1",
		"lost-response:commit:pay:1", "lost-request:commit:pay:1", "crash-after:commit:pay:1", "crash-before:commit:pay:1",
	}, namesOf(planInjections([]sighting{commit, slow, random, send}, []sighting{slow, send, commit}, nil)))
}

func TestPlanLagsStreamsTopicsAndGroups(t *testing.T) {
	require.Equal(t, []string{"lag:g:a", "lag:all:a", "lag:g:all", "lag:g:b", "lag:h:a", "lag:all:c", "lag:all:d"},
		namesOf(planLags([]stream{{callPoint, "g", "a"}, {callPoint, "g", "b"}, {callPoint, "h", "a"}, {callPoint, "", "c"}, {callPoint, "", "d"}})))
}

func TestPlanOutages(t *testing.T) {
	plain, cron := stream{callPoint, "g", "a"}, stream{callPoint, "report", "slots"}
	handled, slots := []arrival{{plain, time.Second, false}, {plain, time.Minute, false}}, []arrival{{cron, time.Minute, true}, {cron, 11 * time.Minute, true}}
	one := func(s stream, delay, length time.Duration) []injection {
		return []injection{{action: outage, stream: s, delay: delay, length: length, inputs: 3}}
	}
	onTime := func(all ...[]injection) (fixed []injection) {
		for _, i := range slices.Concat(all...) {
			i.end = time.Hour + time.Second
			fixed = append(fixed, i)
		}
		return fixed
	}
	for name, c := range map[string]struct {
		arrivals []arrival
		advances []time.Duration
		want     []injection
	}{
		"no advance":           {handled, nil, nil},
		"two advances":         {handled, []time.Duration{time.Hour, time.Hour}, nil},
		"tiny advance":         {handled, []time.Duration{time.Millisecond}, nil},
		"short advance":        {handled, []time.Duration{30 * time.Minute}, one(plain, time.Second, 30*time.Minute)},
		"one slot":             {slices.Concat(handled, slots[:1]), []time.Duration{time.Hour}, onTime(one(cron, time.Minute, 30*time.Minute))},
		"long advance":         {handled, []time.Duration{24 * time.Hour}, one(plain, time.Second, time.Hour)},
		"cron job":             {slices.Concat(handled, slots), []time.Duration{time.Hour}, onTime(one(plain, time.Second, 119*time.Second), one(cron, time.Minute, 5*time.Minute))},
		"output of a cron job": {slices.Concat(slots, handled[1:]), []time.Duration{time.Hour}, onTime(one(cron, time.Minute, 5*time.Minute))},
	} {
		var advances []advance
		for _, d := range c.advances {
			advances = append(advances, advance{d, d + time.Second})
		}
		require.Equal(t, c.want, planOutages(c.arrivals, advances, 3), name)
	}
}

func TestLongOutageEndsBeforeLastSlot(t *testing.T) {
	plain, cron := stream{callPoint, "g", "a"}, stream{callPoint, "report", "slots"}
	for name, c := range map[string]struct {
		slots    int
		interval time.Duration
		want     []time.Duration
	}{
		"no cron job":   {0, 0, nil},
		"one slot":      {1, time.Minute, nil},
		"every minute":  {15, time.Minute, []time.Duration{14*time.Minute + 44*time.Second}},
		"a whole day":   {24 * 6, 10 * time.Minute, []time.Duration{time.Hour}},
		"no longer one": {3, time.Hour, nil},
	} {
		arrivals := []arrival{{plain, time.Second, false}}
		for n := range c.slots {
			arrivals = append(arrivals, arrival{cron, time.Duration(n+1) * c.interval, true})
		}
		short := planOutages(arrivals, []advance{{24 * time.Hour, 24 * time.Hour}}, 1)
		all := withLongOutages(short, arrivals)
		require.True(t, slices.Equal(short, all[:len(short)]), name)
		var got []time.Duration
		for _, i := range all[len(short):] {
			require.Equal(t, "outage:g:a:long", i.name(), name)
			require.Equal(t, 24*time.Hour, i.end, name)
			got = append(got, i.length)
		}
		require.Equal(t, c.want, got, name)
	}
}

func TestOutputOfCronJobGetsOnlyALongOutage(t *testing.T) {
	plain, cron := stream{callPoint, "g", "a"}, stream{callPoint, "report", "slots"}
	const end = 5 * time.Hour
	for name, c := range map[string]struct {
		slots    []time.Duration
		at, want time.Duration
	}{
		"at the first slot":    {[]time.Duration{time.Minute, 2 * time.Minute, 3 * time.Minute}, time.Minute, 105 * time.Second},
		"at the last slot":     {[]time.Duration{time.Hour, 4 * time.Hour}, 4 * time.Hour, 30 * time.Minute},
		"at the only slot":     {[]time.Duration{time.Hour}, time.Hour, time.Hour},
		"just before the last": {[]time.Duration{time.Minute, 2 * time.Minute}, 110 * time.Second, 0},
	} {
		var arrivals []arrival
		for _, at := range c.slots {
			arrivals = append(arrivals, arrival{cron, at, true})
		}
		arrivals = append(arrivals, arrival{plain, c.at, false}, arrival{plain, c.at + time.Second, false})
		short := planOutages(arrivals, []advance{{end, end}}, 3)
		require.Equal(t, []string{"outage:report:slots"}, namesOf(short), name)
		want := slices.Clone(short)
		if c.want > 0 {
			want = append(want, injection{action: outage, stream: plain, delay: c.at, length: c.want, inputs: 3, end: end, long: true})
		}
		require.Equal(t, want, withLongOutages(short, arrivals), name)
		require.Empty(t, withLongOutages(nil, arrivals), "without exactly one Advance")
	}
}

func TestOmittedTrialsAreNamedByKind(t *testing.T) {
	at := func(a action, key string) injection {
		return injection{action: a, point: point{stream{callPoint, "g", "t"}, key, 1}}
	}
	trials := []trial{{at(retry, "a")}, {at(retry, "b")}, {at(crashAfter, "a")}, {at(retry, "c")}, {at(retry, "d")}, {at(retry, "a"), at(shutdown, "b")}}
	require.Equal(t, `1 of crash-after: crash-after:call:g:t:a:1
1 of pairs: retry:call:g:t:a:1,shutdown:call:g:t:b:1
4 of retry: retry:call:g:t:a:1 retry:call:g:t:b:1 retry:call:g:t:c:1 ...`, describeOmitted(trials))
}

func TestSampleCoversEachActionAndStreamAndDependsOnlyOnItsSeed(t *testing.T) {
	all := []injection{{action: lag, group: "g"}}
	for i := range 100 {
		all = append(all, injection{action: crashAfter, point: point{stream{callPoint, "g", "t"}, fmt.Sprint(i), 1}})
	}
	sample := func(all []injection, seed uint64) []string {
		trials := planTrials(all, 4, false, seed)
		require.Len(t, trials, len(all), "a replay may select any")
		return namesOf(slices.Concat(trials[:4]...))
	}
	require.Equal(t, "lag:g:all", sample(all, 1)[3], "the simplest faults come first")
	require.NotEqual(t, sample(all, 1), sample(all, 2))
	reversed := slices.Clone(all)
	slices.Reverse(reversed)
	require.ElementsMatch(t, sample(all, 1), sample(reversed, 1))
}

func TestPairsFollowTheSingleFaultsAndKeepAQuorum(t *testing.T) {
	a, b := point{stream{callPoint, "g", "a"}, "", 1}, point{stream{callPoint, "g", "b"}, "", 1}
	var names []string
	for _, trial := range planTrials([]injection{{action: failover, point: a}, {action: failover, point: b}, {action: crashAfter, point: a}}, 10, true, 0) {
		names = append(names, trial.name())
	}
	require.Equal(t, []string{"crash-after:call:g:a:1", "failover:call:g:a:1", "failover:call:g:b:1", "crash-after:call:g:a:1,failover:call:g:b:1"}, names)
}

func TestNamesOfDifferentKeysDifferAndNeedNoQuotes(t *testing.T) {
	names := make(map[string]bool)
	keys := []string{"a b", "a/b", "a_b", "a'b", "\xff", strings.Repeat("x", 100) + "1", strings.Repeat("x", 100) + "2"}
	for _, key := range keys {
		name := injection{action: crashAfter, point: point{stream{callPoint, "g", "t"}, key, 1}}.name()
		require.Regexp(t, `^[\w:.-]{1,80}$`, name)
		names[name] = true
	}
	require.Len(t, names, len(keys))
}

func TestExploreReportsOnlyTheEventsAroundTheFault(t *testing.T) {
	r := newExploredRun(nil, 0)
	for i := range 100 {
		r.note(fmt.Sprint("event ", i))
	}
	r.firstFault = 40
	require.Regexp(t, `\(15 earlier events\)\n.*event 15\n(?s:.*)event 64\n +\(35 later events\)$`, r.report(""))
}

func TestPlanOmitsThePollsThatFindNothing(t *testing.T) {
	var seen []sighting
	for second, burst := range []string{"poll", "poll", "poll", "poll", "poll mark", "poll", "poll", "poll"} {
		for name := range strings.FieldsSeq(burst) {
			s := sightingOf(stream{kind: requestPoint, topic: name}, "", 1)
			s.at = time.Duration(second) * time.Second
			seen = append(seen, s)
		}
	}
	var seconds []float64
	for _, s := range withoutIdlePolls(seen) {
		seconds = append(seconds, s.at.Seconds())
	}
	require.Equal(t, []float64{0, 1, 4, 4, 5, 6}, seconds)
}

func TestVocabularyReplacesOnlyRandomWords(t *testing.T) {
	run := func(group, topic string) []sighting {
		return []sighting{sightingOf(stream{callPoint, group, topic}, "", 1)}
	}
	v := learnVocabulary(run("cache-1f-2e", "prices.v2"), run("cache-3d-4c", "prices.v2"))
	require.Equal(t, stream{callPoint, "cache-*", "prices.v2"}, v.stream(stream{callPoint, "cache-5b-6a", "prices.v2"}))
	require.Zero(t, learnVocabulary(run("g", "a"), append(run("g", "a"), run("g", "b")...)), "a further stream is not random")
}
