package blackbox

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/jobs"
)

func TestListShowsEveryStateWithAndWithoutHandlers(t *testing.T) {
	withFixture(t, func(f *fixture) {
		began := time.Now()
		f.send("a hang1", "b fail", "b behind", "c third 3h", "c first 1h", "d dead1", "d dead2", "e ok", "f hang2")
		f.scheduler()("second", 2*time.Hour)
		stop := f.start()
		rest := []string{"scheduled first 0", "scheduled second 0", "scheduled third 0", "dead dead2 1 rejected", "dead dead1 1 rejected"}
		want := append([]string{"running hang1 0", "running hang2 0", "retrying fail 1 failure 1", "waiting behind 0"}, rest...)
		for limit := range 3 {
			require.Equal(f, want, f.summary(jobs.Query{Limit: limit}))
		}
		require.Equal(f, rest[:3], f.summary(jobs.Query{State: jobs.Scheduled, Topic: "orders"}))
		require.Empty(f, f.list(jobs.Query{Topic: "out"}))
		require.Equal(f, jobs.Counts{Running: 2, Retrying: 1, Waiting: 1, Scheduled: 3, Dead: 2}, f.count())
		require.WithinDuration(f, began.Add(time.Hour), f.job("fail").Due, 5*time.Second)
		require.WithinDuration(f, began, f.job("hang1").Started, 5*time.Second)
		require.NotEmpty(f, f.job("hang1").Member)

		stop()
		f.denied.Store(string(samsa.OpWrite), true)
		f.denied.Store(string(samsa.OpCreate), true)
		require.Len(f, f.list(jobs.Query{}), len(want))
		require.Subset(f, f.summary(jobs.Query{}), want[2:])
		require.Zero(f, f.count().Running)
	})
}

func TestListShowsScheduledJobsBeforeAnyHandlerHasRun(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.scheduler()("later", time.Hour)
		require.Equal(f, []string{"scheduled later 0"}, f.summary(jobs.Query{Topic: "orders"}))
		require.Equal(f, []string{"scheduled later 0"}, f.summary(jobs.Query{Topic: "orders", ID: "later"}))
		for _, topic := range []string{"", "out"} {
			_, err := jobs.List(f.Context(), f.client, "mail", jobs.Query{Topic: topic})
			require.ErrorIs(f, err, samsa.ErrUnknownGroup)
			require.ErrorContains(f, err, "a topic that the query names")
		}
	})
}

func TestListShowsErrorOfShortRetry(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.config.Backoff = func(int) time.Duration { return 20 * time.Second }
		f.send("a fail", "b ok", "a behind")
		f.start()
		require.Equal(f, []string{"retrying fail 1 failure 1", "waiting behind 0"}, f.summary(jobs.Query{}))
		require.NotContains(f, unexported.KnownTopics(f.client), topics.WaitTopic("mail", "orders"))
	})
}

// In virtual time, these attempts start at the same instants as the member's heartbeats.
func TestListNeverShowsAttemptThatTookNoTimeAsRunning(t *testing.T) {
	sample.Heavy(t)
	withFixture(t, func(f *fixture) {
		f.config.Attempts, f.config.Backoff = -1, func(int) time.Duration { return time.Second }
		defer f.start()()
		f.send("a fail")
		for range 100 {
			settle()
			require.Equal(f, jobs.Retrying, f.job("fail").State)
		}
	})
}

func TestLastErrorSurvivesRestartAndInterruptedAttempt(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail")
		f.start()()
		stop := f.startWith(func(ctx context.Context, _ samsa.Record) error { <-ctx.Done(); return ctx.Err() })
		require.True(f, f.runNow(f.job("fail").Ref))
		settle()
		require.Equal(f, []string{"running fail 1 failure 1"}, f.summary(jobs.Query{}))
		require.Equal(f, jobs.Counts{Running: 1}, f.count())
		stop()
		require.Equal(f, []string{"retrying fail 1 failure 1"}, f.summary(jobs.Query{}))
	})
}

func TestListAfterOffsetResetKeepsOnlyScheduledJobs(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail", "b later 1h")
		f.start()()
		require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartLatest))
		require.Equal(f, []string{"scheduled later 0"}, f.summary(jobs.Query{}))
		require.Equal(f, jobs.Counts{Scheduled: 1}, f.count())
	})
}

func TestListPagesThroughSchedulerWithEqualDueTimes(t *testing.T) {
	sample.Heavy(t)
	withFixture(t, func(f *fixture) {
		f.start()
		send, due := f.scheduler(), time.Now().Add(time.Hour)
		var want []string
		for i := range 300 {
			send(fmt.Sprint(i), time.Until(due))
			want = append(want, fmt.Sprintf("scheduled %d 0", i))
		}
		require.Equal(f, want, f.summary(jobs.Query{Limit: 90}))
		require.Equal(f, want, f.summary(jobs.Query{Limit: 1000}))
	})
}

func TestListSaysWhyItIsIncomplete(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.config.Workers = 200
		specs := []string{"a dead"}
		for i := range 200 {
			specs = append(specs, fmt.Sprint(i, " hang"))
		}
		f.send(specs...)
		f.start()
		f.denied.Store("read mail.dead", true)
		page, err := jobs.List(f.Context(), f.client, "mail", jobs.Query{Limit: 1000})
		require.NoError(f, err)
		require.Len(f, page.Jobs, 200)
		require.Len(f, page.Incomplete, 2)
		require.Contains(f, page.Incomplete[0], "more jobs than it can report")
		require.Contains(f, page.Incomplete[1], "mail.dead")
		require.Equal(f, jobs.Counts{Running: 200, Incomplete: page.Incomplete}, f.count())
	})
}

func TestBadInputIsRejectedWithoutWrites(t *testing.T) {
	withFixture(t, func(f *fixture) {
		broker, err := samsa.Open(f.Context(), samsa.Config{Dir: f.TempDir()}) // it has never had a group
		require.NoError(f, err)
		defer broker.Close()
		f.client = broker.Client()
		for _, q := range []jobs.Query{{State: "done"}, {Limit: -1}, {After: "?"}} {
			_, err := jobs.List(f.Context(), f.client, "mail", q)
			require.ErrorIs(f, err, jobs.ErrInvalid)
		}
		for _, ref := range []string{"", "orders/0@1#", "orders/0@1#01", "orders/0@-1", "name:orders/0@1", "orders/-1@1.00000000", "other:orders/x", jobs.ByID("orders", ""), jobs.ByID("a/b", "c")} {
			_, err := jobs.Cancel(f.Context(), f.client, "mail", ref)
			require.ErrorIs(f, err, jobs.ErrInvalid, ref)
		}
		_, err = jobs.Count(f.Context(), f.client, "mail")
		require.ErrorIs(f, err, samsa.ErrUnknownGroup)
		_, err = f.client.Topic(topics.Offsets).Info(f.Context())
		require.ErrorIs(f, err, samsa.ErrUnknownTopic)
	})
}

func TestExplainDescribesTheLifeOfAJob(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail")
		f.start()
		require.True(f, f.cancel(f.job("fail").Ref))
		var got []string
		for _, rec := range f.records(topics.WaitTopic("mail", "orders")) {
			if event, decoded := jobs.Explain(f.client, rec); event != "marker without a job" {
				got = append(got, fmt.Sprintf("%s: %q", event, decoded.Value))
			}
		}
		require.Len(f, got, 4)
		require.Regexp(f, `^job orders/0@0 stored, due .*: "fail"$`, got[0])
		require.Regexp(f, `^job 0@0 updated, due .*, failed attempts: 1, error: failure 1: ""$`, got[1])
		require.Equal(f, []string{`job 0@0 removed: ""`, `job 0@0 removed: ""`}, got[2:])
		event, _ := jobs.Explain(f.client, f.records("orders")[0])
		require.Empty(f, event)
	})
}

func TestListRecognizesPlainConsumers(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.start()()
		f.send("a one")
		for group, want := range map[string]string{"audit": "only handlers have jobs", "mail": "is a plain consumer"} {
			consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{"orders"}})
			require.NoError(f, err)
			_, err = consumer.Poll(f.Context(), 1)
			require.NoError(f, err)
			page, err := jobs.List(f.Context(), f.client, group, jobs.Query{})
			require.NoError(f, err)
			require.NoError(f, consumer.Close())
			require.Contains(f, fmt.Sprint(page.Incomplete), want)
		}
	})
}
