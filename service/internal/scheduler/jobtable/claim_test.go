package jobtable

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// claimed returns an immediate job with the ID "a", whose claim has the token.
func claimed(token uint64) Command {
	c := command(Send, "a", 0)
	c.Payload.Headers = []log.Header{Claim{token, "mail"}.Header()}
	return c
}

func ended(token uint64, status Status) Command {
	return Command{Op: Cancel, ID: "none", End: End{KeyOf("a"), status, token}}
}

func TestClaimKeepsIDInUseUntilItsJobEnds(t *testing.T) {
	successor, replacement, scheduled := claimed(2), claimed(2), claimed(1)
	successor.Op, successor.IfFree = Replace, true
	replacement.Op = Replace
	scheduled.Immediate, scheduled.Due = false, MaxTime
	forget := Command{Op: Cancel, ID: "none", Discarded: "a", Forget: "a", Due: MaxTime}
	for name, test := range map[string]struct {
		commands   []Command // each has its own round, at time 1
		at         int64     // of the query
		status     Status
		deliveries int
	}{
		"scheduled":                      {[]Command{scheduled, claimed(2)}, 1, StatusScheduled, 0},
		"canceled before its delivery":   {[]Command{scheduled, command(Cancel, "a", 0)}, 1, StatusCanceled, 0},
		"queued beyond its window":       {[]Command{claimed(1), claimed(2), command(Send, "a", 0)}, 10 * window, StatusQueued, 1},
		"outcome within the window":      {[]Command{claimed(1), ended(1, StatusDead)}, window, StatusDead, 1},
		"outcome after the window":       {[]Command{claimed(1), ended(1, StatusDead)}, window + 1, StatusUnknown, 1},
		"free after the end":             {[]Command{claimed(1), ended(1, StatusDone), claimed(2)}, 1, StatusQueued, 2},
		"only the first end counts":      {[]Command{claimed(1), ended(1, StatusDead), ended(1, StatusDone), ended(1, StatusUnknown)}, 1, StatusDead, 1},
		"the end of an earlier job":      {[]Command{claimed(1), ended(1, StatusDone), claimed(2), ended(1, StatusDone)}, 1, StatusQueued, 2},
		"an unreported end":              {[]Command{claimed(1), ended(1, StatusUnknown)}, 1, StatusUnknown, 1},
		"a discard of release 0.9.0":     {[]Command{claimed(1), forget}, 1, StatusQueued, 1},
		"a job without a claim":          {[]Command{command(Send, "a", 0), claimed(1)}, 1, StatusUnknown, 1},
		"its successor":                  {[]Command{command(Send, "a", 0), successor}, 1, StatusQueued, 2},
		"a successor beside a later job": {[]Command{claimed(1), successor}, 1, StatusQueued, 1},
		"Replace takes the ID":           {[]Command{claimed(1), replacement, ended(1, StatusDone)}, 1, StatusQueued, 2},
	} {
		for _, reload := range []bool{false, true} {
			f := &fakeTable{t: t, reload: reload, maxIDs: math.MaxInt}
			for _, c := range test.commands {
				decoded, err := DecodeCommand(c.Encode())
				require.NoError(t, err)
				f.round(1, decoded)
			}
			checkpoint, err := DecodeCheckpoint(f.round(test.at, Command{Op: Cancel, ID: "none", Query: "a"}).Encode())
			require.NoError(t, err)
			require.Equal(t, []KeyStatus{{Key: KeyOf("a"), Status: test.status}}, checkpoint.Statuses, name)
			require.Len(t, f.delivered, test.deliveries, name)
		}
	}
}

func TestCheckpointListsAnEndThatANewJobFollowsAtOnce(t *testing.T) {
	f := &fakeTable{t: t, maxIDs: 1}
	f.round(1, claimed(1))
	at, ok := f.index.FirstCheck()
	require.True(t, ok)
	require.EqualValues(t, 1+window/2, at)
	checkpoint := f.round(2, Command{Op: Cancel, ID: "none", Query: "a"}, ended(1, StatusDead), claimed(2))
	require.Equal(t, []KeyStatus{{KeyOf("a"), StatusDead, 1}, {KeyOf("a"), StatusQueued, 2}}, checkpoint.Statuses)
}

func TestStatusHasTheTokenOfItsJob(t *testing.T) {
	scheduled := claimed(7)
	scheduled.Immediate, scheduled.Due = false, MaxTime
	query, err := DecodeCommand(Command{Op: Cancel, ID: "none", Query: "a", Identify: true}.Encode())
	require.NoError(t, err)
	for status, commands := range map[Status][]Command{
		StatusScheduled: {scheduled},
		StatusCanceled:  {scheduled, command(Cancel, "a", 0)},
		StatusQueued:    {claimed(7)},
		StatusDone:      {claimed(7), ended(7, StatusDone)},
	} {
		f := &fakeTable{t: t, maxIDs: 1}
		f.round(1, commands...)
		stored, err := DecodeEntry(f.log[0].Entry.Encode())
		require.NoError(t, err)
		require.EqualValues(t, 7, stored.token())
		_, isLoaded := f.index.LoadedBy(query)
		require.True(t, isLoaded)
		checkpoint, err := DecodeCheckpoint(f.round(2, query).Encode())
		require.NoError(t, err)
		require.Equal(t, []KeyStatus{{KeyOf("a"), status, 7}}, checkpoint.Statuses)
	}
}

func TestCheckpointListsAnUnreportedEnd(t *testing.T) {
	f := &fakeTable{t: t, maxIDs: 1}
	f.round(1, claimed(1))
	require.Equal(t, []KeyStatus{{KeyOf("a"), StatusUnknown, 1}}, f.round(2, ended(1, StatusUnknown)).Statuses)
}

func TestOutcomeIsStoredUntilTheEndOfItsWindow(t *testing.T) {
	for idWindow, want := range map[int64]int64{window: 7 + window, MaxTime: MaxTime} {
		f, job := &fakeTable{t: t, maxIDs: 1}, claimed(1)
		job.Window = idWindow
		f.round(1, job)
		f.round(7, ended(1, StatusDone))
		require.Equal(t, want, f.log[len(f.log)-1].Entry.At)
	}
}

func TestMalformedClaimsAndEndsAreRejected(t *testing.T) {
	for _, value := range []string{"", "1f", "1f ", "x mail", "10000000000000000 mail"} {
		_, ok := ClaimOf([]log.Header{{Key: ClaimHeader, Value: []byte(value)}})
		require.False(t, ok, value)
	}
	for length, valid := range map[int]bool{maxNameBytes: true, maxNameBytes + 1: false} {
		_, ok := ClaimOf([]log.Header{Claim{1, strings.Repeat("g", length)}.Header()})
		require.Equal(t, valid, ok, length)
	}
	_, err := DecodeCommand(ended(1, StatusQueued).Encode())
	require.ErrorContains(t, err, "cannot end")
	_, err = DecodeEntry(Entry{State: Pending, Status: StatusQueued}.Encode())
	require.ErrorContains(t, err, "cannot have a claim")
}
