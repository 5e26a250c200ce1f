package service_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var jobTopic = service.JSON[string]("reminders", nil).With(samsa.TopicConfig{Partitions: 1})

func openJobApp(t *testing.T, c *samsatest.Cluster) *service.App {
	app, err := service.Open(t.Context(), service.Config{Client: c.Client(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, app.Close()) })
	return app
}

func requireDeliveredJobs(t *testing.T, c *samsatest.Cluster, want ...string) {
	t.Helper()
	c.WaitIdle(t)
	var got []string
	for rec, err := range c.Client().Topic("reminders").Partition(0).Range(t.Context(), 0, -1) {
		require.NoError(t, err)
		got = append(got, strings.Trim(string(rec.Value), `"`))
	}
	require.Equal(t, want, got)
}

func TestJobsDropRepeatsAndKeepTheirOrderWithPlainSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Setup(t)
		app := openJobApp(t, c)
		_, err := jobTopic.Cancel(ctx, app, "a")
		require.ErrorIs(t, err, service.ErrUnknownJob)
		require.Empty(t, unexported.KnownTopics(c.Client()))
		for range 2 {
			require.NoError(t, jobTopic.Send(ctx, app, "named", service.ID("a")))
			require.NoError(t, jobTopic.Send(ctx, app, "plain"))
			require.NoError(t, jobTopic.Send(ctx, app, "unnamed", service.ID("")))
		}
		inTime, err := jobTopic.Cancel(ctx, app, "a")
		require.NoError(t, err)
		require.False(t, inTime)
		time.Sleep(time.Hour)
		require.NoError(t, jobTopic.Send(ctx, app, "new", service.ID("a")))
		requireDeliveredJobs(t, c, "named", "plain", "unnamed", "plain", "unnamed", "new")
	})
}

func TestJobsResumeInARestartedAppThatOnlySends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const month = 30 * 24 * time.Hour
		ctx, c := t.Context(), samsatest.Setup(t)
		app := openJobApp(t, c)
		require.NoError(t, jobTopic.Send(ctx, app, "old", service.ID("a"), service.After(time.Hour)))
		require.NoError(t, jobTopic.Send(ctx, app, "new", service.ID("a"), service.At(time.Now().Add(time.Hour)), service.Replace()))
		due := time.Now().Add(month).Truncate(time.Second)
		inTime, err := jobTopic.Reschedule(ctx, app, "a", due)
		require.NoError(t, err)
		require.True(t, inTime)
		require.NoError(t, app.Close())
		c.Go(t, openJobApp(t, c).Run)
		time.Sleep(month - time.Hour)
		requireDeliveredJobs(t, c)
		time.Sleep(time.Until(due))
		requireDeliveredJobs(t, c, "new")
	})
}

func TestJobsOfAHandlerBelongToItsTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		app, events := openJobApp(t, c), service.JSON("events", func(string) string { return "key" })
		service.Handle(app, "remind", events, func(ctx context.Context, event string) error {
			verb, id, _ := strings.Cut(event, " ")
			if verb == "cancel" { // the job is still in the handlers' buffer
				_, err := jobTopic.Cancel(ctx, app, id)
				assert.NoError(t, err)
				return nil
			}
			err := jobTopic.Send(ctx, app, id, service.ID(id), service.After(time.Hour))
			if verb == "fail" {
				return handle.Permanent(errors.New("no"))
			}
			return err
		})
		for _, event := range []string{"send a", "send b", "cancel b", "fail c"} {
			require.NoError(t, events.Send(t.Context(), app, event))
		}
		c.Go(t, app.Run)
		requireDeliveredJobs(t, c)
		time.Sleep(time.Hour + time.Millisecond)
		requireDeliveredJobs(t, c, "a")
	})
}

func TestHandlerChangesTheJobsOfItsRunningCall(t *testing.T) {
	sample.Heavy(t)
	for _, tt := range []struct {
		before, call, results string
		now, later            []string
	}{
		{call: "send cancel cancel hasten", results: "true true unknown"},
		{call: "schedule cancel", results: "true"},
		{call: "schedule cancel send", results: "true", now: []string{"send"}},
		{call: "schedule hasten", results: "true", now: []string{"schedule"}},
		{call: "send postpone", results: "true", later: []string{"send"}},
		{before: "schedule", call: "send cancel", results: "true"},
		{before: "schedule", call: "replace hasten", results: "true", now: []string{"replace"}},
		{before: "send", call: "schedule cancel", results: "false", now: []string{"send"}},
		{before: "send", call: "replace cancel", results: "true", now: []string{"send"}},
	} {
		t.Run(tt.before+","+tt.call, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				app, scripts := openJobApp(t, c), service.JSON[string]("scripts", nil).With(samsa.TopicConfig{Partitions: 1})
				runJobScript(t.Context(), t, app, tt.before)
				service.Handle(app, "run", scripts, func(ctx context.Context, script string) error {
					assert.Equal(t, tt.results, runJobScript(ctx, t, app, script))
					return nil
				})
				require.NoError(t, scripts.Send(t.Context(), app, tt.call))
				c.Go(t, app.Run)
				c.Advance(t, time.Second)
				requireDeliveredJobs(t, c, tt.now...)
				c.Advance(t, 2*time.Minute)
				requireDeliveredJobs(t, c, slices.Concat(tt.now, tt.later)...)
			})
		})
	}
}

// runJobScript applies each word to one ID, and returns the results of the changes.
func runJobScript(ctx context.Context, t *testing.T, app *service.App, script string) string {
	var results []string
	record := func(inTime bool, err error) {
		if errors.Is(err, service.ErrUnknownJob) {
			results = append(results, "unknown")
		} else if assert.NoError(t, err) {
			results = append(results, strconv.FormatBool(inTime))
		}
	}
	options := map[string]service.SendOption{"schedule": service.After(time.Minute), "replace": service.Replace()}
	for word := range strings.FieldsSeq(script) {
		switch word {
		case "cancel":
			record(jobTopic.Cancel(ctx, app, "a"))
		case "hasten":
			record(jobTopic.Reschedule(ctx, app, "a", time.Now()))
		case "postpone":
			record(jobTopic.Reschedule(ctx, app, "a", time.Now().Add(time.Minute)))
		default:
			assert.NoError(t, jobTopic.Send(ctx, app, word, service.ID("a"), options[word]))
		}
	}
	return strings.Join(results, " ")
}

func TestSendWithAnEmptyIDIsAPlainSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		app := openJobApp(t, c)
		require.NoError(t, jobTopic.Send(t.Context(), app, "a", service.ID("")))
		require.ErrorContains(t, jobTopic.Send(t.Context(), app, "b", service.ID(""), service.Replace()), "Replace needs an ID")
		requireDeliveredJobs(t, c, "a")
		require.Equal(t, []string{"reminders"}, unexported.KnownTopics(c.Client()))
	})
}
