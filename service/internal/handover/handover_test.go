package handover

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/rename"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// A guardFixture has the guard of handler "billing", whose process has committed offset 5.
type guardFixture struct {
	*Guard
	t            *testing.T
	cluster      *samsatest.Cluster
	lettersIn    string                                    // the group that has a dead letter
	duringSearch func()                                    // runs once, in the next search for work
	authorize    atomic.Pointer[func(samsa.Request) error] // nil allows all requests
}

func withGuard(t *testing.T, test func(*testing.T, *guardFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &guardFixture{t: t}
		f.cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if authorize := f.authorize.Load(); authorize != nil {
				return (*authorize)(r)
			}
			return nil
		}}})
		f.Guard = &Guard{
			Client: f.cluster.Client(),
			Logger: slog.New(slog.DiscardHandler),
			Self:   deploy.Descriptor{Name: "billing", Kind: deploy.Handler, Inputs: []string{"orders"}},
			Group:  "billing",
			HasDeadLetter: func(_ context.Context, group string, _ []string) (bool, error) {
				if do := f.duringSearch; do != nil {
					f.duringSearch = nil
					do()
				}
				return group == f.lettersIn, nil
			},
		}
		f.create("orders", topics.InboxTopic("billing"))
		f.cluster.Seed(t, "orders", make([]samsatest.Record, 9)...)
		f.commit("billing.inputs", 5)
		test(t, f)
	})
}

func (f *guardFixture) onRequest(authorize func(samsa.Request) error) { f.authorize.Store(&authorize) }

// becomeProcess turns the guard into that of the input group of process "billing".
func (f *guardFixture) becomeProcess() {
	f.Self.Kind = deploy.Process
	f.Group = "billing.inputs"
}

func (f *guardFixture) pause(group string) {
	cfg := samsa.TopicConfig{Name: topics.ControlTopic(group), Retention: topics.PausedRetention}
	require.NoError(f.t, f.Client.CreateTopic(f.t.Context(), cfg))
}

func (f *guardFixture) create(names ...string) {
	for _, name := range names {
		require.NoError(f.t, f.Client.CreateTopic(f.t.Context(), samsa.TopicConfig{Name: name, Partitions: 1}))
	}
}

func (f *guardFixture) commit(group string, offset samsa.Offset) {
	require.NoError(f.t, f.Client.Group(group).Commit(f.t.Context(), samsa.Position{TopicPartition: orders, Offset: offset}))
}

func (f *guardFixture) committed(group string) samsa.Position {
	commits, err := rename.StableCommits(f.t.Context(), f.Client, group, "orders")
	require.NoError(f.t, err)
	return commits[0].Position
}

func (f *guardFixture) join(group, topic string) *samsa.Consumer {
	consumer, err := f.Client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{topic}, Manual: true})
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = consumer.Close() })
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
	defer cancel()
	_, _ = consumer.Poll(ctx, 1)
	return consumer
}

func (f *guardFixture) requireRule(want string) {
	f.t.Helper()
	var verdict *deploy.Verdict
	require.ErrorAs(f.t, f.Step(f.t.Context()), &verdict)
	require.Equal(f.t, want, verdict.Rule)
}

// awaitDelay requires that the guard waits for exactly its delay.
func (f *guardFixture) awaitDelay() {
	f.t.Helper()
	f.requireRule("former build may restart")
	time.Sleep(takeoverDelays[deploy.Handler] - time.Millisecond)
	f.requireRule("former build may restart")
	time.Sleep(time.Millisecond)
}

func TestGuardMovesOnceTheOtherSideStaysStopped(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		for group, topic := range map[string]string{"billing.inputs": "orders", "billing": topics.InboxTopic("billing")} {
			member := f.join(group, topic)
			f.requireRule("former kind is running")
			require.NoError(t, member.Close())
			f.awaitDelay()
		}
		require.Error(t, f.CheckAssignment(t.Context(), nil))
		require.NoError(t, f.Step(t.Context()))
		require.Equal(t, samsa.Position{TopicPartition: orders, Offset: 5}, f.committed("billing"))
		require.Equal(t, samsa.Position{TopicPartition: orders, Offset: 5, Metadata: deploy.Retire("")}, f.committed("billing.inputs"))
		require.NoError(t, f.CheckAssignment(t.Context(), nil))
		require.NoError(t, f.Step(t.Context()), "a rejoin does not wait")

		f.commit("billing.inputs", 7)
		f.awaitDelay()
	})
}

func TestGuardCopiesNothingThatHasChangedDuringItsSearch(t *testing.T) {
	for name, change := range map[string]func(*guardFixture){
		"the process has run":        func(f *guardFixture) { f.commit("billing.inputs", 7) },
		"the process has started":    func(f *guardFixture) { f.join("billing.inputs", "orders") },
		"another instance has moved": func(f *guardFixture) { f.commit("billing", 7) },
		"a hole has been finished": func(f *guardFixture) {
			require.NoError(f.t, f.Client.Group("billing.inputs").Commit(f.t.Context(), commitWithHoles(8, 5).Position))
		},
	} {
		withGuard(t, func(t *testing.T, f *guardFixture) {
			f.awaitDelay()
			f.duringSearch = func() { change(f) }
			require.ErrorIs(t, f.Step(t.Context()), errCommitsChanged, name)
			require.NotEqualValues(t, 5, f.committed("billing").Offset, name)
		})
	}
}

func TestGuardRetiresNoCommitThatHasAdvanced(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.commit("billing", 5)
		f.duringSearch = func() { f.commit("billing.inputs", 7) }
		require.NoError(t, f.Step(t.Context()))
		require.Equal(t, samsa.Position{TopicPartition: orders, Offset: 7}, f.committed("billing.inputs"))
		require.Error(t, f.CheckAssignment(t.Context(), nil))
	})
}

func TestGuardWaitsAfterBothSidesHaveJoined(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.commit("billing", 5)
		member := f.join("billing.inputs", "orders")
		require.Error(t, f.CheckAssignment(t.Context(), nil))
		require.NoError(t, member.Close())
		f.awaitDelay()
		require.NoError(t, f.Step(t.Context()))
	})
}

func TestGuardFindsATimerThatNoSchedulerHasRead(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		commands := topics.JobCommandTopic(topics.TimerTopic("billing"))
		f.create(commands)
		send := func(job string) bool {
			command := jobtable.Command{Op: jobtable.Replace, ID: "k", Payload: jobtable.Payload{Value: []byte(job)}}
			f.cluster.Seed(t, commands, samsatest.Record{Value: string(command.Encode())})
			found, err := f.hasTimers(t.Context())
			require.NoError(t, err)
			return found
		}
		require.False(t, send(`{"name":"","wake":1}`), "an expiry")
		require.False(t, send(`{"name":"remind"}`), "a cleared timer")
		require.True(t, send(`{"name":"remind","wake":1}`))
		process := *f.Guard
		process.Self.Kind = deploy.Process
		work, _, err := process.findWork(t.Context(), f.Self.Inputs)
		require.NoError(t, err)
		require.Empty(t, work, "its own timers do not hold up a process")

		f.commit("billing", 5)
		require.NoError(t, f.Step(t.Context()), "a reset wins")
		require.Empty(t, f.committed("billing.inputs").Metadata, "the commits of unfinished work stay visible")
	})
}

func TestGuardReportsDeadLettersWhileTheOtherSideRuns(t *testing.T) {
	withGuard(t, func(_ *testing.T, f *guardFixture) {
		f.join("billing.inputs", "orders")
		f.lettersIn = "billing"
		f.requireRule("former kind has dead letters")
	})
}

func TestGuardSeesTheSubscriptionsOfAllMembers(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.create("refunds")
		f.join("billing.inputs", "orders")
		f.join("billing.inputs", "refunds")
		s, err := f.readSide(t.Context(), "billing.inputs")
		require.NoError(t, err)
		require.ElementsMatch(t, []string{"orders", "refunds"}, s.subscribed)
	})
}

func TestGuardFindsDeadLettersThatWereSentBack(t *testing.T) {
	inbox := topics.InboxTopic("billing")
	for _, topic := range []string{"billing.again", "billing.inputs.again", topics.ForwardTopic("billing", inbox), topics.ForwardTopic("billing.inputs", "orders")} {
		withGuard(t, func(t *testing.T, f *guardFixture) {
			f.create(topic)
			f.cluster.Seed(t, topic, samsatest.Record{Value: "letter"})
			require.NoError(t, f.Client.Group("billing").Reset(t.Context(), samsa.StartEarliest, inbox))
			work, _, err := f.findWork(t.Context(), []string{"refunds", "orders"})
			require.NoError(t, err)
			require.Equal(t, deploy.Jobs, work, topic)
		})
	}
}

func TestGuardChecksAndMovesExactlyItsInputs(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.Self.Inputs = []string{"orders", "billing.**"}
		others := []string{"billing.eu", "billing.inputs.again", "refunds"}
		f.create(others...)
		require.NoError(t, f.Client.Group("billing.inputs").Reset(t.Context(), samsa.StartEarliest, others...))
		s, err := f.survey(t.Context())
		require.NoError(t, err)
		for i := range s.copy {
			outdated := slices.Clone(s.copy)
			outdated[i].Offset++
			require.ErrorIs(t, f.checkStable(t.Context(), outdated), errCommitsChanged)
		}
		f.awaitDelay()
		require.NoError(t, f.Step(t.Context()))
		moved, _, err := rename.FinalCommits(t.Context(), f.Client, "billing", others)
		require.NoError(t, err)
		require.Len(t, moved, 1)
		require.Equal(t, "billing.eu", moved[0].Topic)
	})
}

func TestGuardNamesTheGroupWhoseProgressIsLost(t *testing.T) {
	const problem = `group "billing.inputs" was deleted`
	withGuard(t, func(t *testing.T, f *guardFixture) {
		require.NoError(t, f.Client.Group("billing.inputs").Delete(t.Context()))
		f.cluster.Seed(t, topics.InboxTopic("billing"), samsatest.Record{Value: "copy"})
		require.NoError(t, f.Step(t.Context()), "a new handler has lost nothing")

		pos := samsa.Position{TopicPartition: orders, Metadata: deploy.Retire("")}
		require.NoError(t, f.Client.Group("billing").Commit(t.Context(), pos))
		require.ErrorContains(t, f.Step(t.Context()), problem)

		f.Self.Kind = deploy.Process
		require.NoError(t, f.Step(t.Context()), "the main group still handles the inbox")
		f.Group = "billing.inputs"
		require.ErrorContains(t, f.Step(t.Context()), problem)
	})
}

func TestGuardSendsNoRequestForANameWithoutAProcess(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		require.NoError(t, f.Client.DeleteTopic(t.Context(), topics.InboxTopic("billing")))
		require.NoError(t, f.Client.Close())
		require.NoError(t, f.Step(t.Context()))
		require.NoError(t, f.CheckAssignment(t.Context(), nil))

		_, _, err := rename.FinalCommits(t.Context(), f.Client, "billing", nil)
		require.ErrorIs(t, err, samsa.ErrClosed)
	})
}

func TestStoredPauseKeepsTheProgressInTheRequeueTopic(t *testing.T) {
	descriptor := deploy.Descriptor{Kind: deploy.Process, State: "totals"}.Encode()
	for _, c := range []struct {
		offset   samsa.Offset
		metadata string
		stores   bool
	}{{0, "", true}, {3, descriptor, true}, {3, "", false}, {0, commitWithHoles(3, 0).Metadata, false}} {
		withGuard(t, func(t *testing.T, f *guardFixture) {
			f.create("billing.again")
			f.commit("billing", 1)
			pos := samsa.Position{Topic: "billing.again", Offset: c.offset, Metadata: c.metadata}
			require.NoError(t, f.Client.Group("billing").Commit(t.Context(), pos))
			f.StorePause(t.Context(), errNotOwner)
			commits, err := rename.StableCommits(t.Context(), f.Client, "billing", pos.Topic)
			require.NoError(t, err)
			require.Equal(t, c.offset, commits[0].Offset)
			require.Contains(t, commits[0].Metadata, strings.TrimSuffix(c.metadata, "}"))
			require.Equal(t, c.stores, strings.Contains(commits[0].Metadata, errNotOwner.Error()))
		})
	}
}

func TestStorePauseRepeatsACauseOncePerInterval(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.create("billing.again")
		stores := func(cause error) bool {
			require.NoError(t, f.Client.Group("billing").Reset(t.Context(), samsa.StartEarliest, "billing.again"))
			f.StorePause(t.Context(), cause)
			commits, err := rename.StableCommits(t.Context(), f.Client, "billing", "billing.again")
			require.NoError(t, err)
			return strings.Contains(commits[0].Metadata, cause.Error())
		}
		require.True(t, stores(errNotOwner))
		time.Sleep(rename.MarkInterval - 1)
		require.False(t, stores(errNotOwner))
		time.Sleep(1)
		require.True(t, stores(errNotOwner))
		require.True(t, stores(errCommitsChanged), "a new cause does not wait")
	})
}

func TestGuardRefusesAnAssignmentIfTheOtherSideCommitsDuringTheCheck(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.commit("billing", 5)
		require.NoError(t, f.CheckAssignment(t.Context(), nil))

		other := f.cluster.Broker(1).Client().Group("billing.inputs")
		f.onRequest(func(r samsa.Request) error {
			if r.Group == "billing" { // the guard has read the other side
				return other.Commit(t.Context(), samsa.Position{TopicPartition: orders, Offset: 7})
			}
			return nil
		})
		require.ErrorIs(t, f.CheckAssignment(t.Context(), nil), errCommitsChanged)
	})
}

func TestGuardNeedsNothingOfTheOtherSideAfterAMove(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.awaitDelay()
		require.NoError(t, f.Step(t.Context()))

		f.duringSearch = func() { t.Error("the guard searches for work again") }
		f.onRequest(func(r samsa.Request) error {
			if r.Group == "billing.inputs" {
				return samsa.ErrDenied
			}
			return nil
		})
		require.NoError(t, f.Step(t.Context()))
	})
}

func TestOnlyAProcessWaitsWhileItsNameIsPaused(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.pause("billing")
		f.awaitDelay()
		require.NoError(t, f.Step(t.Context()))
		f.becomeProcess()
		f.requireRule("former handler paused")
	})
}

func TestOnlyAReturningProcessWarnsOfItsPausedGroups(t *testing.T) {
	const remedy = "samsa group resume billing.timers"
	withGuard(t, func(t *testing.T, f *guardFixture) {
		var log strings.Builder
		f.Logger = slog.New(slog.NewTextHandler(&log, nil))
		f.pause("billing.timers")
		f.awaitDelay()
		require.NoError(t, f.Step(t.Context()))
		require.NotContains(t, log.String(), remedy)

		f.becomeProcess()
		f.requireRule("former build may restart")
		time.Sleep(takeoverDelays[deploy.Process])
		require.NoError(t, f.Step(t.Context()))
		require.Contains(t, log.String(), remedy)
	})
}

func TestGuardChecksTheStateBeforeAMove(t *testing.T) {
	owner := topics.StateOwnerTopic("totals")
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.Self.State = "totals"
		f.awaitDelay()
		require.NotContains(t, unexported.KnownTopics(f.Client), owner, "a handler claims its state only after the move")

		process := *f.Guard
		process.Self.Kind = deploy.Process
		require.NoError(t, process.checkState(t.Context()))
		require.Contains(t, unexported.KnownTopics(f.Client), owner)

		require.ErrorIs(t, f.Step(t.Context()), keystate.ErrForeignClaim)
		require.EqualValues(t, -1, f.committed("billing").Offset)
	})
}

func TestProcessWithoutProgressWaitsForItsRenamedHandler(t *testing.T) {
	withGuard(t, func(t *testing.T, f *guardFixture) {
		f.awaitDelay()
		require.NoError(t, f.Step(t.Context()))
		f.create("invoices.again")
		require.NoError(t, f.Client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "billing.dead", Compact: true}))
		invoices := rename.Handlers{Client: f.Client, Group: "invoices", Topics: f.Self.Inputs}
		require.NoError(t, invoices.MoveFrom(t.Context(), "billing"))

		f.becomeProcess()
		f.requireRule("former handler renamed")
		f.commit("billing.inputs", 7)
		require.NoError(t, f.Step(t.Context()), "a reset wins")
	})
}
