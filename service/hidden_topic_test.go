package service

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/jobs"
)

// openWithHidden returns an App that may do everything but describe one topic.
func (f grantFixture) openWithHidden(topic string) *appFixture {
	require.NoError(f.t, f.Client().CreateACLs(f.t.Context(),
		samsa.ACL{Principal: "*", Resource: samsa.ResourceTopic, Name: "*", Operation: samsa.ACLAll},
		samsa.ACL{Principal: "*", Resource: samsa.ResourceGroup, Name: "*", Operation: samsa.ACLAll},
		samsa.ACL{Principal: topic, Resource: samsa.ResourceTopic, Name: topic, Operation: samsa.ACLDescribe, Deny: true}))
	return f.openAs(topic)
}

// leaveDeadLetter runs the group "count" with the state "totals" until it has a dead letter.
func (f grantFixture) leaveDeadLetter() {
	app := openFixture(f.t, Config{Client: f.Client()})
	HandleState(app.App, "count", inbox, JSONState[int]("totals"), func(context.Context, string, *int) error { return handle.Permanent(errors.New("no")) })
	stop := app.goRun()
	require.NoError(f.t, inbox.Send(f.t.Context(), f.App, "a"))
	time.Sleep(20 * time.Second)
	require.NoError(f.t, stop())
}

func TestStateIsNotRenamedWhileItsJobsAreHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		f.leaveDeadLetter()
		f.requeueOnlyDeadLetter("count")
		client := f.openWithHidden(topics.RequeueTopic("count")).Client()
		binding, err := keystate.FindClaimed(t.Context(), client, keystate.Names{Group: "count", Input: "inbox", State: "totals"})
		require.NoError(t, err)
		require.ErrorIs(t, binding.Rename(t.Context(), "sum"), samsa.ErrDenied)
	})
}

func TestReaderDoesNotReplaceAStateWhoseOwnerIsHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		f.leaveDeadLetter()
		require.NoError(t, f.Client().DeleteTopic(t.Context(), "totals"))
		client := f.openWithHidden(topics.StateOwnerTopic("totals")).Client()
		require.ErrorIs(t, keystate.CreateForReader(t.Context(), client, "totals", "inbox"), samsa.ErrDenied)
	})
}

func TestHealthDoesNotTakeAHiddenTopicForADeletedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		f.leaveDeadLetter()
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topics.WaitTopic("count", "inbox"), Compact: true}))
		for _, topic := range unexported.KnownTopics(f.Client()) {
			for _, p := range f.openWithHidden(topic).problems() {
				require.Contains(t, []health.Kind{health.Unchecked, health.DeadLetters}, p.Kind, "%s: %s", topic, p.Message)
			}
		}
	})
}

func TestJobsInAHiddenTopicMakeTheResultIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		f.leaveDeadLetter()
		require.NoError(t, inbox.Send(ctx, f.App, "later", After(time.Hour)))
		all, err := jobs.List(ctx, f.Client(), "count", jobs.Query{})
		require.NoError(t, err)
		require.Len(t, all.Jobs, 2)
		for i, topic := range []string{topics.JobTableTopic("inbox"), topics.DeadLetterTopic("count")} {
			client := f.openWithHidden(topic).Client()
			counts, err := jobs.Count(ctx, client, "count")
			require.NoError(t, err)
			require.Len(t, counts.Incomplete, 1)
			require.Contains(t, counts.Incomplete[0], topic)
			_, err = jobs.Cancel(ctx, client, "count", all.Jobs[i].Ref)
			require.ErrorIs(t, err, samsa.ErrDenied)
		}
	})
}

func TestSendToAHiddenTopicWithOtherSettingsIsDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, f.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "inbox", Partitions: 1}))
		require.ErrorIs(t, inbox.Send(ctx, f.openWithHidden("inbox").App, "a"), samsa.ErrDenied)
	})
}
