package service_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

func TestRepeatsAreReportedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Setup(t)
		app, events := openJobApp(t, c), service.JSON[string]("events", nil).With(samsa.TopicConfig{Partitions: 1})
		service.Handle(app, "remind", events, func(ctx context.Context, event string) error {
			assert.ErrorIs(t, jobTopic.Send(ctx, app, event, service.ID("b"), service.RejectRepeat()), samsa.ErrUnsupported)
			return jobTopic.Send(ctx, app, event, service.ID("a"))
		})
		c.Go(t, app.Run)
		require.NoError(t, jobTopic.Send(ctx, app, "first", service.ID("a"), service.RejectRepeat()))
		require.ErrorIs(t, jobTopic.Send(ctx, app, "second", service.ID("a"), service.RejectRepeat()), service.ErrRepeatedJob)
		require.NoError(t, jobTopic.Send(ctx, app, "third", service.ID("a")))
		require.ErrorContains(t, jobTopic.Send(ctx, app, "no ID", service.ID(""), service.RejectRepeat()), "RejectRepeat needs an ID")
		require.NoError(t, events.Send(ctx, app, "fourth"))
		requireDeliveredJobs(t, c, "first")
		w := httptest.NewRecorder()
		app.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		require.Contains(t, w.Body.String(), "samsa_job_repeats_total{topic=\"reminders\"} 3\n")
	})
}

func TestDiscardedJobFreesItsID(t *testing.T) {
	cancel := func(ref string) func(*testing.T, *samsa.Client) {
		return func(t *testing.T, client *samsa.Client) {
			_, err := jobs.Cancel(t.Context(), client, "remind", ref)
			require.NoError(t, err)
		}
	}
	for name, tt := range map[string]struct {
		failure error
		discard func(*testing.T, *samsa.Client)
	}{
		"canceled by ID":   {handle.Later(time.Hour, nil), cancel(jobs.ByID("", "a"))},
		"canceled by name": {errors.New("no"), cancel("reminders/0@0")},
		"canceled after its record has expired": {handle.Later(time.Hour, nil), func(t *testing.T, client *samsa.Client) {
			_, err := client.Topic("reminders").Partition(0).DeleteBefore(t.Context(), 1)
			require.NoError(t, err)
			cancel("reminders/0@0")(t, client)
		}},
		"dropped": {handle.Permanent(errors.New("no")), func(t *testing.T, client *samsa.Client) {
			for letter, err := range handle.Letters(t.Context(), client, "remind") {
				require.NoError(t, err)
				require.NoError(t, handle.Drop(t.Context(), client, "remind", letter))
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				app := openJobApp(t, c)
				send := func() error { return jobTopic.Send(t.Context(), app, "job", service.ID("a"), service.RejectRepeat()) }
				service.Handle(app, "remind", jobTopic, func(context.Context, string) error { return tt.failure })
				c.Go(t, app.Run)
				require.NoError(t, send())
				time.Sleep(5 * time.Minute)
				require.ErrorIs(t, send(), service.ErrRepeatedJob)
				tt.discard(t, c.Client())
				require.NoError(t, send())
				require.ErrorIs(t, send(), service.ErrRepeatedJob)
			})
		})
	}
}

func TestRecreatedTopicForgetsDeliveredIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		sendInNewApp := func(values ...string) {
			app := openJobApp(t, c)
			for _, value := range values {
				require.NoError(t, jobTopic.Send(t.Context(), app, value, service.ID(value[:1])))
				require.NoError(t, jobTopic.Send(t.Context(), app, "pending since "+value, service.ID("p"), service.After(time.Minute)))
			}
			require.NoError(t, app.Close())
		}
		sendInNewApp("a1", "b1")
		require.NoError(t, c.Client().DeleteTopic(t.Context(), "reminders"))
		sendInNewApp("a2", "a3")
		sendInNewApp("a4", "b2")
		c.Go(t, openJobApp(t, c).Run)
		time.Sleep(time.Minute)
		requireDeliveredJobs(t, c, "a2", "b2", "pending since a1")
	})
}
