package resize

import (
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/quorum"
)

// lowMinISRs has two topics that only need their MinISR raised.
var lowMinISRs = topicsByName{"a": topicOf(3, 1, on(1, 2, 3)), "b": topicOf(3, 1, on(2, 3, 1))}

type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *logLines) containing(text string) (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if strings.Contains(line, text) {
			lines = append(lines, line)
		}
	}
	return lines
}

func (b *fakeBroker) executor() (*Executor, *logLines) {
	logs := new(logLines)
	return &Executor{Node: b, Quorum: b, Router: b.router, Logger: slog.New(slog.NewTextHandler(logs, nil))}, logs
}

// runExecutor runs an executor until the test ends.
func (b *fakeBroker) runExecutor(t *testing.T) *logLines {
	e, logs := b.executor()
	go e.Run(t.Context())
	synctest.Wait()
	return logs
}

// runRound runs one round of a new executor.
func (b *fakeBroker) runRound(t *testing.T) (busy bool, logs *logLines) {
	e, logs := b.executor()
	status, _ := b.Watch()
	return e.round(t.Context(), status), logs
}

func TestExecutorPacesItsRoundsAndRunsOnlyOnTheController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker(t, fixture{noController: true})
		logs := b.runExecutor(t)
		requireRequestAfter := func(d time.Duration, want string) {
			t.Helper()
			advance(d - 1)
			require.Empty(t, b.takeRequests())
			advance(1)
			require.Equal(t, []string{want}, b.takeRequests())
		}
		advance(time.Minute)
		require.Empty(t, b.takeRequests())

		b.set(fixture{})
		require.Equal(t, []string{"v1: finish"}, b.takeRequests())
		requireRequestAfter(roundInterval+retryInterval, "v1: finish")
		require.Len(t, logs.containing("resize running"), 1)

		b.set(fixture{version: 2})
		requireRequestAfter(roundInterval, "v2: finish")
		require.Len(t, logs.containing("resize running"), 2, "once for each goal")

		b.set(fixture{version: 3, phase: partition.ResizeCancelling})
		requireRequestAfter(roundInterval, "v3: finish")
		require.Len(t, logs.containing("resize running"), 2)
		require.Len(t, logs.containing("cancelled=true"), 1)
	})
}

func TestExecutorIsIdleAfterResize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker(t, fixture{phase: partition.ResizeDone, drained: ids{4}})
		busy, _ := b.runRound(t)
		require.False(t, busy)
		require.Zero(t, b.images)

		b.oldResize = &partition.Resize{Phase: partition.ResizeRunning}
		busy, _ = b.runRound(t)
		require.True(t, busy, "a round that read two versions of the metadata is repeated")
		require.Empty(t, b.takeRequests())
	})
}

func TestExecutorSendsAllRequestsAndLogsOnlyASuccessfulEnd(t *testing.T) {
	for name, tt := range map[string]struct {
		given    fixture
		refused  string
		want     []string
		wantEnds int
	}{
		"one of two fails": {fixture{topics: lowMinISRs}, "v1: a.MinISR=2", []string{"v1: a.MinISR=2", "v1: b.MinISR=2"}, 0},
		"the end fails":    {fixture{}, "v1: finish", []string{"v1: finish"}, 0},
		"the end succeeds": {fixture{}, "", []string{"v1: finish"}, 1},
	} {
		runInBubble(t, name, func(t *testing.T) {
			b := newFakeBroker(t, tt.given)
			b.refused = tt.refused
			_, logs := b.runRound(t)
			require.ElementsMatch(t, tt.want, b.takeRequests())
			require.Len(t, logs.containing("resize ended"), tt.wantEnds)
		})
	}
}

func TestExecutorConfirmsVotesBeforeRemovingAVoter(t *testing.T) {
	const restore = "add voter 1, add voter 2, add voter 3"
	four, five := ids{1, 2, 3, 4}, ids{1, 2, 3, 4, 5}
	for name, tt := range map[string]struct {
		given      fixture
		unusual    statuses // the other brokers vote
		silent     partition.BrokerID
		refused    string
		want       string
		wantProbed ids
	}{
		"an addition needs no confirmation": {given: fixture{voters: ids{1, 2}}, want: "add voter 3"},
		"all vote":                          {given: fixture{voters: four}, want: restore + ", remove voter 4", wantProbed: four[1:]},
		"a learner goes":                    {given: fixture{learners: ids{4}}, want: restore + ", remove voter 4", wantProbed: ids{2, 3}},
		"a dead voter is not probed":        {given: fixture{voters: four, down: ids{4}}, want: restore + ", remove voter 4", wantProbed: ids{2, 3}},
		"a vote cannot be restored":         {given: fixture{voters: four}, refused: "add voter 2", want: "add voter 1, add voter 2"},
		"a remaining voter has no vote":     {given: fixture{voters: four}, unusual: statuses{3: {}}, want: restore, wantProbed: four[1:]},
		"a remaining voter is silent":       {given: fixture{voters: four}, silent: 3, want: restore, wantProbed: four[1:]},
		"a silent voter goes first":         {given: fixture{voters: five}, silent: 5, want: restore + ", remove voter 5", wantProbed: five[1:]},
		"a refused probe shows that the voter runs": {
			given: fixture{voters: four}, unusual: statuses{3: {Code: partition.Denied}}, want: restore + ", remove voter 4", wantProbed: four[1:],
		},
		"the controller hands over": {given: fixture{goal: ids{2}, voters: ids{1, 2}}, want: "add voter 2, hand over to 2", wantProbed: ids{2}},
		"unless it has no successor": {
			given: fixture{goal: ids{4}, down: ids{1}}, want: "remove voter 1", wantProbed: ids{2, 3},
		},
	} {
		runInBubble(t, name, func(t *testing.T) {
			b := newFakeBroker(t, tt.given)
			b.refused, b.statuses = tt.refused, allVoting()
			maps.Copy(b.statuses, tt.unusual)
			delete(b.statuses, tt.silent)
			start := time.Now()
			busy, _ := b.runRound(t)
			require.True(t, busy)
			require.Equal(t, tt.want, strings.Join(b.takeRequests(), ", "))
			require.Equal(t, tt.wantProbed, b.statusRequests)
			require.LessOrEqual(t, time.Since(start), statusTimeout)
		})
	}
}

func allVoting() statuses {
	return statuses{2: {Voting: true}, 3: {Voting: true}, 4: {Voting: true}, 5: {Voting: true}}
}

func TestExecutorTakesTheVotersFromTheQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker(t, fixture{voters: ids{1}})
		e, _ := b.executor()
		e.round(t.Context(), quorum.Status{Self: 1, Voters: votersOf(ids{1, 2})})
		require.Equal(t, []string{"add voter 3"}, b.takeRequests())
	})
}

func TestExecutorWarnsOnceWhenItIsStuck(t *testing.T) {
	for name, tt := range map[string]struct {
		given               fixture
		refused, wantReason string
	}{
		"a broker is down":          {fixture{down: ids{3}}, "", "broker 3 is down"},
		"the first request fails":   {fixture{}, "v1: finish", "refused"},
		"a later request fails":     {fixture{topics: lowMinISRs}, "v1: b.MinISR=2", "refused"},
		"a failure outranks a wait": {fixture{down: ids{3}, topics: lowMinISRs}, "v1: a.MinISR=2", "refused"},
		"a voter cannot be added":   {fixture{voters: ids{1}}, "add voter 2", "add voter 2: "},
		"a vote cannot be restored": {fixture{learners: ids{4}}, "add voter 2", "add voter 2: "},
		"a voter cannot be removed": {fixture{learners: ids{4}}, "remove voter 4", "remove voter 4: "},
		"the metadata is invalid":   {fixture{version: -1}, "", "impossible metadata"},
	} {
		runInBubble(t, name, func(t *testing.T) {
			b := newFakeBroker(t, tt.given)
			b.refused, b.statuses = tt.refused, allVoting()
			e, logs := b.executor()
			status, _ := b.Watch()
			warningsAfter := func(d time.Duration) []string {
				advance(d)
				require.True(t, e.round(t.Context(), status), "the round is retried")
				return logs.containing("resize is waiting")
			}
			e.round(t.Context(), status)
			require.Empty(t, warningsAfter(warnAfter-1))
			warnings := warningsAfter(1)
			require.Len(t, warnings, 1)
			require.Contains(t, warnings[0], tt.wantReason)
			require.Equal(t, warnings, warningsAfter(time.Hour))
		})
	}
}

func TestExecutorTimesEachObstacleSeparately(t *testing.T) {
	stuck := fixture{down: ids{3}}
	for name, between := range map[string]fixture{
		"after progress":           {},
		"after the resize":         {phase: partition.ResizeDone},
		"after another controller": {noController: true},
	} {
		runInBubble(t, name, func(t *testing.T) {
			b := newFakeBroker(t, stuck)
			logs := b.runExecutor(t)
			for earlier := range 2 {
				advance(warnAfter - 1)
				require.Len(t, logs.containing("resize is waiting"), earlier)
				advance(2 * retryInterval)
				require.Len(t, logs.containing("resize is waiting"), earlier+1)
				b.set(between)
				advance(retryInterval)
				b.set(stuck)
			}
		})
	}
}

func TestExecutorUnregistersDrainedBrokersThatStayDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fixture{phase: partition.ResizeDone, voters: ids{1}, drained: ids{2, 3, 4}}
		b := newFakeBroker(t, f)
		e, _ := b.executor()
		roundWithDown := func(down ...partition.BrokerID) []string {
			f.down = down
			b.set(f)
			status, _ := b.Watch()
			require.True(t, e.round(t.Context(), status), "the round is retried")
			return b.takeRequests()
		}
		require.Empty(t, roundWithDown(2, 3, 4, 5))
		advance(unregisterDelay - 1)
		require.Empty(t, roundWithDown(3, 4, 5))
		advance(1)
		require.Equal(t, []string{"unregister 3", "unregister 4"}, roundWithDown(2, 3, 4, 5), "broker 2 has run meanwhile, and 5 is not drained")

		f.voters, f.learners = ids{1, 3}, ids{4}
		advance(unregisterDelay)
		require.Equal(t, []string{"unregister 2"}, roundWithDown(2, 3, 4, 5), "members of the quorum stay")
	})
}

// A brokerListCounter counts the calls of Brokers, which copies all registrations.
type brokerListCounter struct {
	brokerNode
	calls int
}

func (c *brokerListCounter) Brokers() []partition.Broker {
	c.calls++
	return c.brokerNode.Brokers()
}

func TestIdleExecutorListsNoBrokersUnlessOneIsDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &brokerListCounter{brokerNode: newFakeBroker(t, fixture{phase: partition.ResizeDone})}
		e := Executor{Node: node}
		require.False(t, e.round(t.Context(), quorum.Status{}))
		require.Zero(t, node.calls)
	})
}
