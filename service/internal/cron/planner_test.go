package cron

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var origin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func hour(n int) time.Time { return origin.Add(time.Duration(n) * time.Hour) }

// A modelTopic holds the last entry, and the hours of all enqueued slots.
type modelTopic struct {
	last Entry
	runs []int
}

// drain appends the entries that are due, and returns the planner's next deadline.
func (m *modelTopic) drain(t *testing.T, p *Planner, now time.Time) time.Time {
	for range 4 {
		plan := p.Plan(now, m.last)
		if plan.Append == nil {
			require.True(t, plan.Wake.After(now))
			return plan.Wake
		}
		if m.last = *plan.Append; m.last.Run {
			m.runs = append(m.runs, int(m.last.Time.Sub(origin).Hours()))
		}
	}
	t.Fatal("the planner keeps appending")
	return time.Time{}
}

func TestPlannerAcrossRestarts(t *testing.T) {
	const six, seven, year = "0 6 * * *", "0 7 * * *", 365 * 24
	type life struct {
		schedule    string
		from, until int
	}
	for name, c := range map[string]struct {
		lives []life
		want  []int
	}{
		"new job":                         {[]life{{six, 7, 31}}, []int{30}},
		"restart":                         {[]life{{six, 0, 6}, {six, 6, 8}}, []int{6}},
		"first slot missed":               {[]life{{six, 0, 1}, {six, 9, 10}}, []int{6}},
		"several missed":                  {[]life{{six, 0, 7}, {six, 80, 81}}, []int{6, 78}},
		"change":                          {[]life{{six, 0, 12}, {seven, 12, 32}}, []int{6, 31}},
		"change and a missed slot":        {[]life{{seven, 0, 5}, {six, 12, 13}}, []int{6}},
		"missed, and changed to later":    {[]life{{six, 0, 29}, {"0 23 * * *", 31, 48}}, []int{6, 47}},
		"missed, and changed to midnight": {[]life{{six, 0, 29}, {"@daily", 31, 32}}, []int{6, 24}},
		"days missed, and changed":        {[]life{{six, 0, 29}, {"0 23 * * *", 55, 56}}, []int{6, 47}},
		"missed slot after change":        {[]life{{"@yearly", 1, 2}, {six, 3, 4}, {six, 9, 10}}, []int{6}},
		"change to a rare schedule":       {[]life{{"@hourly", 1, 2}, {"@yearly", 9, 50}}, []int{2}},
		"clock a little back":             {[]life{{six, 0, 6}, {six, 5, 31}}, []int{6, 30}},
		"clock once behind":               {[]life{{six, 0, 7}, {six, -year, -year}, {six, 8, 31}}, []int{6, 30}},
		"clock once ahead":                {[]life{{six, 0, 1}, {six, year + 7, year + 7}, {six, 2, 3}, {six, 9, 31}}, []int{year + 6, 6, 30}},
		"clock ahead, then behind": {
			[]life{{six, 0, 7}, {six, year + 7, year + 7}, {six, 8, 8}, {six, -year, -year}, {six, 9, 31}}, []int{6, year + 6, 30},
		},
		"early slot runs on time": {[]life{{"@yearly", 1, 2}, {"@yearly", year + 2, year + 2}, {"@yearly", 3, year}}, []int{year, year}},
	} {
		var topic modelTopic
		for _, l := range c.lives {
			p := NewPlanner(mustParse(t, l.schedule), hour(l.from))
			for now := hour(l.from); !now.After(hour(l.until)); {
				now = topic.drain(t, p, now)
			}
		}
		require.Equal(t, c.want, topic.runs, name)
	}
}

func TestStoredEntryStaysReadable(t *testing.T) {
	const stored = `{"time":"2026-01-01T06:00:00Z","run":true,"schedule":"0 6 * * *","rewind":{"from":"2026-01-01T20:00:00Z","to":"2026-01-01T01:00:00Z"}}`
	var e Entry
	require.NoError(t, json.Unmarshal([]byte(stored), &e))
	require.Equal(t, Entry{Time: hour(6), Run: true, Schedule: "0 6 * * *", Rewind: Rewind{From: hour(20), To: hour(1)}}, e)
}

// Instances with skewed clocks restart at random, with either of two schedules.
func TestPlannerModelEnqueuesSharedSlotsOnce(t *testing.T) {
	schedules := []*Schedule{mustParse(t, "0 6 * * *"), mustParse(t, "0 6,18 * * *")}
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 0))
		var topic modelTopic
		var planners [3]*Planner
		for now := origin; now.Before(hour(10 * 24)); now = now.Add(time.Duration(r.IntN(60)) * time.Minute) {
			i := r.IntN(len(planners))
			clock := now.Add(time.Duration(i-1) * MaxClockError)
			if planners[i] == nil || r.IntN(5) == 0 {
				planners[i] = NewPlanner(schedules[r.IntN(2)], clock)
			}
			topic.drain(t, planners[i], clock)
		}
		require.IsIncreasing(t, topic.runs, "seed %d", seed)
		for day := range 10 {
			require.Contains(t, topic.runs, day*24+6, "seed %d", seed)
		}
	}
}

func TestPlannerRepeatsNoSlotWithinMaxSkewOfASecondRewind(t *testing.T) {
	via := hour(0).Add(maxSkew)
	last := Entry{Time: hour(-1), Schedule: "@hourly", Rewind: Rewind{From: hour(1000), To: hour(-1), Via: via}}
	p := NewPlanner(mustParse(t, last.Schedule), hour(-1))
	plan := p.Plan(hour(0), last)
	require.Nil(t, plan.Append)
	require.WithinDuration(t, via.Add(time.Hour), plan.Wake, 0)

	last.Rewind.Via = via.Add(time.Second)
	require.NotNil(t, p.Plan(hour(0), last).Append)
}

func TestPlannerCountsFromItsStartUnlessTheClockHasGoneBack(t *testing.T) {
	p := NewPlanner(mustParse(t, "@hourly"), hour(5))
	require.Equal(t, hour(5), p.Plan(hour(7), Entry{}).Append.Time)
	require.Equal(t, hour(3), p.Plan(hour(3), Entry{}).Append.Time)
}

func TestPlannerRewindsOnlyBeyondMaxSkew(t *testing.T) {
	last := Entry{Time: hour(0).Add(maxSkew), Schedule: "@hourly"}
	p := NewPlanner(mustParse(t, last.Schedule), hour(-1))
	require.False(t, p.Plan(hour(0), last).Rewound)
	require.True(t, p.Plan(hour(0).Add(-1), last).Rewound)
}

func TestPlannerRepeatsNoSlotWithinMaxSkewOfARewind(t *testing.T) {
	from := hour(0).Add(maxSkew)
	last := Entry{Time: hour(-1), Schedule: "@hourly", Rewind: Rewind{From: from, To: hour(-1)}}
	p := NewPlanner(mustParse(t, last.Schedule), hour(-1))
	require.WithinDuration(t, from.Add(time.Hour), p.Plan(hour(0), last).Wake, 0)

	last.Rewind.From = from.Add(1)
	require.NotNil(t, p.Plan(hour(0), last).Append)
}
