package jobtable

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

const window = 100

// A fakeTable runs rounds on a log in memory. With reload, each round has a new owner.
type fakeTable struct {
	t                 *testing.T
	log               []Write
	index             Index
	reload            bool
	paused, rejection string
	maxIDs            int
	delivered         []string
}

func (f *fakeTable) Load(offset log.Offset) (Entry, error) { return *f.log[offset].Entry, nil }
func (f *fakeTable) Validate(Entry) (string, error)        { return f.rejection, nil }

func (f *fakeTable) Admit() string {
	if f.index.Len() >= f.maxIDs {
		return "full"
	}
	return ""
}

func (f *fakeTable) round(now int64, commands ...Command) Checkpoint {
	r := Round{Index: &f.index, Host: f, Now: now, Paused: f.paused}
	for _, c := range commands {
		require.NoError(f.t, r.Apply(c))
	}
	require.NoError(f.t, r.DeliverDue(now))
	r.Expire(now)
	checkpoint, from := r.Checkpoint(), len(f.log)
	for _, e := range r.Deliveries {
		f.delivered = append(f.delivered, fmt.Sprint(string(e.Payload.Value), "@", now))
	}
	if f.log = append(f.log, r.Writes...); f.reload {
		f.index, from = Index{}, 0
	}
	for i, w := range f.log[from:] {
		var value []byte
		if w.Entry != nil {
			value = w.Entry.Encode()
		}
		require.NoError(f.t, f.index.Replay(now, log.Offset(from+i), w.Key, value))
	}
	return checkpoint
}

// command returns a command whose ID is the first letter of value. It is immediate if due is 0.
func command(op Op, value string, due int64) Command {
	return Command{Op: op, Token: 1, ID: value[:1], Due: due, Immediate: due == 0 && op != Cancel, Window: window, Payload: Payload{Value: []byte(value)}}
}

func unawaited(c Command) Command { c.Token = 0; return c }
func immediate(c Command) Command { c.Immediate = true; return c }

func TestRoundAppliesCommandsAndTimers(t *testing.T) {
	send := func(value string, due int64) Command { return command(Send, value, due) }
	cancel := command(Cancel, "a", 0)
	successor := func(value string, follows int64) Command {
		c := command(Replace, value, 20)
		c.Follows = follows
		return c
	}
	forget := func(deliveredBy int64) Command {
		return Command{Op: Cancel, ID: "none", Discarded: "a", Forget: "a", Due: deliveredBy}
	}
	type rounds map[int64][]Command
	for _, tc := range []struct {
		name      string
		rounds    rounds
		outcomes  []Outcome
		delivered []string
	}{
		{"never early", rounds{1: {send("a", 10)}, 9: nil, 10: nil}, []Outcome{Done}, []string{"a@10"}},
		{"repeat while pending", rounds{1: {send("a1", 500)}, 400: {send("a2", 0)}, 500: nil}, []Outcome{Done, Repeat}, []string{"a1@500"}},
		{"repeat in one round", rounds{1: {send("a1", 0), send("a2", 0)}}, []Outcome{Done, Repeat}, []string{"a1@1"}},
		{"window", rounds{1: {send("a1", 10)}, 10: nil, 109: {send("a2", 0)}, 110: {send("a3", 0)}}, []Outcome{Done, Repeat, Done}, []string{"a1@10", "a3@110"}},
		{"replace pending", rounds{1: {send("a1", 10)}, 2: {command(Replace, "a2", 20)}, 10: nil, 20: nil}, []Outcome{Done, Done}, []string{"a2@20"}},
		{"replace delivered", rounds{1: {send("a1", 0)}, 2: {command(Replace, "a2", 0)}}, []Outcome{Done, Done}, []string{"a1@1", "a2@2"}},
		{"successor", rounds{1: {send("a1", 0)}, 2: {successor("a2", 1)}, 20: nil}, []Outcome{Done, Done}, []string{"a1@1", "a2@20"}},
		{"successor gives way", rounds{1: {send("a1", 20)}, 2: {successor("a2", 1)}, 20: nil}, []Outcome{Done, Repeat}, []string{"a1@20"}},
		{"successor of an earlier job", rounds{3: {successor("a1", 2)}, 4: {successor("a2", 1)}, 20: nil}, []Outcome{Done, Repeat}, []string{"a1@20"}},
		{"successor of the same job", rounds{3: {successor("a1", 2)}, 4: {successor("a2", 2)}, 20: nil}, []Outcome{Done, Done}, []string{"a2@20"}},
		{"successor of a later job", rounds{3: {successor("a1", 2), successor("a2", 3)}, 20: nil}, []Outcome{Done, Done}, []string{"a2@20"}},
		{
			"replaced successor", rounds{3: {successor("a1", 1), command(Replace, "a2", 20), successor("a3", 2)}, 20: nil},
			[]Outcome{Done, Done, Repeat}, []string{"a2@20"},
		},
		{"cancel again", rounds{1: {send("a", 10)}, 2: {cancel}, 50: {cancel}, 102: {cancel}}, []Outcome{Done, Done, Done, Unknown}, nil},
		{"cancel frees the ID", rounds{1: {send("a1", 10), cancel, send("a2", 0)}}, []Outcome{Done, Done, Done}, []string{"a2@1"}},
		{"forget", rounds{5: {forget(5), send("a1", 0)}, 6: {forget(5), send("a2", 0)}}, []Outcome{Done, Done}, []string{"a1@5", "a2@6"}},
		{"forget an earlier job", rounds{5: {send("a1", 0)}, 6: {forget(4), send("a2", 0)}}, []Outcome{Done, Repeat}, []string{"a1@5"}},
		{"forget while pending", rounds{5: {send("a1", 9), forget(9), send("a2", 0)}, 9: nil}, []Outcome{Done, Repeat}, []string{"a1@9"}},
		{"too late", rounds{1: {cancel, send("a", 0), cancel, command(Reschedule, "a", 9)}}, []Outcome{Unknown, Done, TooLate, TooLate}, []string{"a@1"}},
		{"commands before timers", rounds{50: {send("a", 10), cancel}}, []Outcome{Done, Done}, nil},
		{"reschedule", rounds{1: {send("a1", 10)}, 2: {command(Reschedule, "a", 20)}, 10: nil, 20: nil}, []Outcome{Done, Done}, []string{"a1@20"}},
		{"reschedule canceled", rounds{1: {send("a", 10), cancel, command(Reschedule, "a", 20)}}, []Outcome{Done, Done, Unknown}, nil},
		{"equal times", rounds{1: {send("c", 9)}, 2: {send("a", 9)}, 9: {immediate(send("b", 9))}}, []Outcome{Done, Done, Done}, []string{"c@9", "a@9", "b@9"}},
		{
			"equal times around a cancellation", rounds{1: {send("a", 9), send("b", 9)}, 2: {cancel}, 3: {send("c", 9)}, 9: nil},
			[]Outcome{Done, Done, Done, Done}, []string{"b@9", "c@9"},
		},
		{"sender's clock is ahead", rounds{1: {send("a", 9), immediate(send("b", 9)), immediate(send("c", 1e9))}, 9: nil}, []Outcome{Done, Queued, Done}, []string{"c@1", "a@9", "b@9"}},
		{
			"limit", rounds{1: {send("a", 0), send("b", 0), send("c", 0), send("d", 0), command(Replace, "a", 0), unawaited(send("e", 0))}},
			[]Outcome{Done, Done, Done, Full, Done}, []string{"a@1", "b@1", "c@1", "a@1", "e@1"},
		},
	} {
		for _, reload := range []bool{false, true} {
			t.Run(fmt.Sprint(tc.name, "/reload=", reload), func(t *testing.T) {
				f := fakeTable{t: t, reload: reload, maxIDs: 3}
				var outcomes []Outcome
				for _, now := range slices.Sorted(maps.Keys(tc.rounds)) {
					for _, r := range f.round(now, tc.rounds[now]...).Results {
						outcomes = append(outcomes, r.Outcome)
					}
				}
				require.Equal(t, Summary{Time: 1000}, f.round(1000).Summary)
				require.Equal(t, tc.outcomes, outcomes)
				require.Equal(t, tc.delivered, f.delivered)
			})
		}
	}
}

func TestRoundKeepsUndeliverableJobsUnlessTheSenderWaits(t *testing.T) {
	for _, f := range []fakeTable{{paused: "no"}, {rejection: "no"}} {
		f.t, f.maxIDs = t, 9
		c := f.round(1, command(Send, "a", 0), unawaited(command(Send, "b", 0)))
		require.Equal(t, []Result{{1, Refused, "no"}}, c.Results)
		require.Equal(t, f.rejection != "", c.Failed == 1)
		f.paused, f.rejection = "", ""
		require.Zero(t, f.round(60001).Failed)
		require.Equal(t, []string{"b@60001"}, f.delivered)
	}
}

func TestTargetInvalidatesIDsOnlyForARecreatedTopic(t *testing.T) {
	first := Target{}.Follow("a", [16]byte{1}, 5)
	require.Zero(t, first.Follow("a", [16]byte{1}, 7).Since)
	require.Zero(t, first.Follow("renamed", [16]byte{2}, 7).Since)
	require.EqualValues(t, 7, first.Follow("a", [16]byte{2}, 7).Follow("a", [16]byte{2}, 9).Since)
}

func TestIndexShortensWindowsFromTheFuture(t *testing.T) {
	var x Index
	require.NoError(t, x.Replay(5, 0, KeyOf("a"), Entry{State: Delivered, At: 1e12, Window: window}.Encode()))
	at, _ := x.FirstExpiry()
	require.EqualValues(t, 5+window, at)
}

func TestIndexFindsUpcomingJobsAfterShrinking(t *testing.T) {
	var x Index
	order := rand.New(rand.NewPCG(1, 1)).Perm(2000)
	for _, i := range order {
		x.set(KeyOf(fmt.Sprint(i)), Head{State: Pending, At: int64(i)}, log.Offset(i))
	}
	for _, i := range order {
		if i%10 != 0 {
			x.remove(KeyOf(fmt.Sprint(i)))
		}
	}
	require.Less(t, x.peak, 1000)
	require.Equal(t, []log.Offset{0, 10, 20, 30, 40}, x.Upcoming(5))
	require.Len(t, x.Upcoming(1000), 200)
}

func TestProbeAsksForSpaceAndChangesNothing(t *testing.T) {
	probe := func(id string) Command { return Command{Op: Cancel, Token: 1, ID: "none", Probe: id} }
	requireDecodes(t, probe("a"), DecodeCommand)
	f := fakeTable{t: t, maxIDs: 1}
	c := f.round(1, probe("b"), command(Send, "a", 9), probe("a"), probe("b"))
	require.Equal(t, []Result{{1, Done, ""}, {1, Done, ""}, {1, Done, ""}, {1, Full, "full"}}, c.Results)
	require.EqualValues(t, 1, c.Pending)
	require.Len(t, f.log, 1)
}

func TestRoundReportsRepeatsOfDiscardedJobs(t *testing.T) {
	for name, discard := range map[string]Command{
		"other groups read the topic": {Op: Cancel, ID: "none", Discarded: "a", Due: 1},
		"unchecked, as from 0.5.0":    {Op: Cancel, ID: "none", Forget: "a", Due: 1},
	} {
		for _, reload := range []bool{false, true} {
			f := fakeTable{t: t, reload: reload, maxIDs: 3}
			isReported := func(now int64) bool {
				result := f.round(now, command(Send, "a2", 0)).Results[0]
				require.Equal(t, Repeat, result.Outcome, name)
				return result.Error != ""
			}
			f.round(1, command(Send, "a1", 0))
			require.False(t, isReported(2), name)
			f.round(50, discard)
			require.True(t, isReported(window), name)
			f.round(window+1, command(Send, "a3", 0), discard)
			require.False(t, isReported(window+2), name)
			require.Equal(t, []string{"a1@1", "a3@101"}, f.delivered, name)
		}
	}
}

func TestRoundFreesDiscardedJobOfDeletedTopic(t *testing.T) {
	f := fakeTable{t: t, maxIDs: 3}
	f.round(1, command(Send, "a1", 0))
	r := Round{Index: &f.index, Host: &f, Now: 2, Target: Target{Since: 1}}
	require.NoError(t, r.Apply(Command{Op: Cancel, ID: "none", Discarded: "a", Due: 1}))
	require.NoError(t, r.Apply(command(Send, "a2", 0)))
	require.Len(t, r.Deliveries, 1)
}

func TestRoundWritesJobsInOrderOfDueTime(t *testing.T) {
	f := fakeTable{t: t, maxIDs: 9}
	f.round(1, command(Send, "a", 30), command(Send, "b", 10), command(Send, "c", 0), command(Send, "d", 20))
	require.Equal(t, []log.Offset{1, 2, 3}, f.index.Due(30, 9))
	require.Equal(t, []log.Offset{1, 2}, f.index.Due(29, 9))
}

func TestRoundIsFullAtTheLowerOfItsLimits(t *testing.T) {
	for maxBytes, commands := range map[int]int{0: MaxCommands, 2 * stageBytes: MaxCommands, 3 * stepBytes: 3} {
		r := Round{MaxBytes: maxBytes}
		for range commands {
			require.False(t, r.Full())
			r.Refuse(Command{}, "malformed")
		}
		require.True(t, r.Full())
	}
}

func TestRoundDeliversOnlyJobsThatAreDueAtTheBarrierAndNow(t *testing.T) {
	for _, c := range []struct{ barrier, now int64 }{{10, 11}, {11, 10}} {
		f := fakeTable{t: t, maxIDs: 9}
		f.round(1, command(Send, "a", 10), command(Send, "b", 11))
		r := Round{Index: &f.index, Host: &f, Now: c.now}
		require.NoError(t, r.DeliverDue(c.barrier))
		require.Len(t, r.Deliveries, 1, c)
	}
}

func TestRoundQueuesAnImmediateJobForAtMostMaxClockSkew(t *testing.T) {
	limit := 1 + maxClockSkew.Milliseconds()
	for _, op := range []Op{Replace, Reschedule} {
		for due, want := range map[int64]Outcome{limit: Queued, limit + 1: Done} {
			f := fakeTable{t: t, maxIDs: 9}
			f.round(1, command(Send, "a", 9))
			c := f.round(1, immediate(command(op, "a", due)))
			require.Equal(t, want, c.Results[0].Outcome, "op %d, due %d", op, due)
			require.Equal(t, want == Done, len(f.delivered) == 1, "op %d, due %d", op, due)
		}
	}
}

func TestRoundRetriesARejectedJobWithBackoff(t *testing.T) {
	for failures, delay := range map[int32]time.Duration{0: time.Minute, 2: 4 * time.Minute, 100: time.Hour} {
		r := Round{Index: new(Index)}
		r.deliverOrRetry(KeyOf("a"), Entry{Failures: failures}, "too large")
		require.Equal(t, delay.Milliseconds(), r.Checkpoint().FirstDue, failures)
		require.Equal(t, failures == 0, len(r.Rejected) == 1, "only the first failure is reported")
	}
}

func TestRoundEndsTheLongestWindowAtMaxTime(t *testing.T) {
	f := fakeTable{t: t, maxIDs: 1}
	c := command(Send, "a", 0)
	c.Window = MaxTime
	f.round(1, c)
	at, _ := f.index.FirstExpiry()
	require.Equal(t, int64(MaxTime), at)
}

func TestSuccessorKeepsItsPredecessorsTimeInCommandAndEntry(t *testing.T) {
	c := command(Replace, "a", 20)
	c.Follows = 7
	decoded, err := DecodeCommand(c.Encode())
	require.NoError(t, err)
	require.EqualValues(t, 7, decoded.Follows)

	entry, err := DecodeEntry(Entry{State: Pending, Follows: 7}.Encode())
	require.NoError(t, err)
	require.EqualValues(t, 7, entry.Follows)
}

func TestPostedJobIsARepeatByTheTimeOfItsSend(t *testing.T) {
	for postedAt, isRepeat := range map[int64]bool{window: true, window + 1: false, 0: false} {
		f := &fakeTable{t: t, maxIDs: 1}
		f.round(1, command(Send, "a", 0))
		repeat := command(Send, "a", 0)
		repeat.PostedAt = postedAt
		repeat, err := DecodeCommand(repeat.Encode())
		require.NoError(t, err)
		f.round(10*window, repeat)
		require.Equal(t, isRepeat, len(f.delivered) == 1, postedAt)
	}
}

func TestSenderWhoseClockIsAheadCannotEndAWindow(t *testing.T) {
	f := &fakeTable{t: t, maxIDs: 1}
	f.round(1, command(Send, "a", 0))
	repeat := command(Send, "a", 0)
	repeat.PostedAt = 10 * window
	f.round(2, repeat)
	require.Len(t, f.delivered, 1)
}
