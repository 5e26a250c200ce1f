package process

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

const onlyExpiry = `[{"name":"","due":9,"wake":9,"idle":5}]`

func inboxRecord(source, value string, offset samsa.Offset) samsa.Record {
	rec := Copy(&samsa.Record{Topic: source, Value: []byte(value)}, topics.InboxTopic("p"), []byte("k"), time.Time{})
	rec.Offset = offset
	return rec
}

func TestWithDeadLetter(t *testing.T) {
	const (
		timer  = `[{"name":"a","due":1,"wake":1,"probe":2}]`
		listed = `[{"name":"","due":9,"wake":9,"idle":5,"dead_letters":[7]}]`
	)
	input := inboxRecord("orders", "{}", 7)
	job := func(value string) samsa.Record { return inboxRecord(topics.TimerTopic("p"), value, 7) }
	for name, c := range map[string]struct {
		stored string
		rec    samsa.Record
		want   string // empty if nothing changes
	}{
		"input":            {onlyExpiry, input, listed},
		"input again":      {listed, input, ""},
		"no expiry":        {timer, input, ""},
		"no timers":        {NoTimers, input, ""},
		"malformed timers": {"[", input, ""},
		"foreign record":   {onlyExpiry, samsa.Record{}, ""},
		"job":              {timer, job(`{"name":"a","wake":1}`), `[{"name":"a","due":1,"wake":1,"dead":true}]`},
		"outdated job":     {timer, job(`{"name":"a","wake":3}`), ""},
		"malformed job":    {timer, job("{"), ""},
	} {
		require.Equal(t, cmp.Or(c.want, c.stored), string(WithDeadLetter([]byte(c.stored), c.rec)), name)
	}
}

func TestExpiryWaitsForDeadLettersThatAreTooManyToList(t *testing.T) {
	for letters, want := range map[samsa.Offset]Effect{maxListedDeadLetters: Fired, 100: Postponed} {
		stored := []byte(onlyExpiry)
		for i := range 2 * letters { // each fails again after it is sent back
			stored = WithDeadLetter(stored, inboxRecord("orders", "{}", i%letters))
		}
		timers, err := ParseTimers(stored)
		require.NoError(t, err)
		require.LessOrEqual(t, len(timers.deadLetters), maxListedDeadLetters+1)
		for offset := range letters {
			timers.ResolveDeadLetter(offset)
		}
		require.Equal(t, want, timers.Ring(Alarm{Expiry, 9}, 9, 5))
	}
}

func TestTimerDoesNotWaitForADeadOne(t *testing.T) {
	timers, err := ParseTimers([]byte(`[{"name":"a","due":1,"wake":1,"dead":true},{"name":"b","due":2,"wake":2}]`))
	require.NoError(t, err)
	require.Equal(t, Fired, timers.Ring(Alarm{"b", 2}, 2, 0))
	_, jobs := timers.Commit(2)
	require.Empty(t, jobs)
}
