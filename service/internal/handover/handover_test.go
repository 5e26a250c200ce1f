package handover

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/deploy"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/rename"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// A guardFixture has the guard of handler "billing", whose process has committed offset 5.
type guardFixture struct {
	*Guard
	t            *testing.T
	cluster      *samsatest.Cluster
	duringSearch func() // runs once, in the next search for work
}

func withGuard(t *testing.T, test func(*testing.T, *guardFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &guardFixture{t: t, cluster: samsatest.Start(t, 1)}
		f.Guard = &Guard{
			Client: f.cluster.Client(),
			Logger: slog.New(slog.DiscardHandler),
			Self:   deploy.Descriptor{Name: "billing", Kind: deploy.Handler, Inputs: []string{"orders"}},
			Group:  "billing",
			HasDeadLetter: func(context.Context, string, []string) (bool, error) {
				if do := f.duringSearch; do != nil {
					f.duringSearch = nil
					do()
				}
				return false, nil
			},
		}
		f.create("orders", topics.InboxTopic("billing"))
		f.cluster.Seed(t, "orders", make([]samsatest.Record, 9)...)
		f.commit("billing.inputs", 5)
		test(t, f)
	})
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

		f.commit("billing", 5)
		require.NoError(t, f.Step(t.Context()), "a reset wins")
		require.Empty(t, f.committed("billing.inputs").Metadata, "the commits of unfinished work stay visible")
	})
}
