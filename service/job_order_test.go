package service_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

var (
	orderScripts = service.JSON("scripts", func(string) string { return "key" }).With(samsa.TopicConfig{Partitions: 1})
	orderOutput  = service.JSON("reminders", func(word string) string { return word[:1] }).With(samsa.TopicConfig{Partitions: 1})
)

// startOrderScripts sends each word of a script, whose first letter is its key. "!" gives it an ID, and "+" a delay too.
func startOrderScripts(t *testing.T, c *samsatest.Cluster, scripts ...string) (stop func()) {
	app := openJobApp(t, c)
	service.Handle(app, "run", orderScripts, func(ctx context.Context, script string) (err error) {
		for word := range strings.FieldsSeq(script) {
			options := map[byte][]service.SendOption{'!': {service.ID(word)}, '+': {service.ID(word), service.After(time.Hour)}}
			err = errors.Join(err, orderOutput.Send(ctx, app, word, options[word[len(word)-1]]...))
		}
		return err
	})
	for _, script := range scripts {
		require.NoError(t, orderScripts.Send(t.Context(), app, script))
	}
	return c.Go(t, app.Run)
}

func TestIDKeepsTheOrderOfAKeyInHandlers(t *testing.T) {
	for _, tt := range []struct{ calls, want string }{
		{"a1! a2 a3! a4", "a1! a2 a3! a4"},
		{"a1, a2!, a3, a4!, a5", "a1 a2! a3 a4! a5"},
		{"a1! a2, a3", "a1! a2 a3"},
		{"a1! a1! a2", "a1! a2"},
		{"a1! b1", "b1 a1!"},
		{"a1+ a2, a3", "a2 a3"},
	} {
		t.Run(tt.calls, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				startOrderScripts(t, c, strings.Split(tt.calls, ",")...)
				requireDeliveredJobs(t, c, strings.Fields(tt.want)...)
			})
		})
	}
}

func TestPlainOutputWaitsForTheJobsOfAFormerOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mayDeliver atomic.Bool
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Group == topics.SchedulerGroup("reminders") && !mayDeliver.Load() {
				return errors.New("not yet")
			}
			return nil
		}}})
		stop := startOrderScripts(t, c, "a1!")
		time.Sleep(10 * time.Second)
		stop()
		startOrderScripts(t, c, "a2")
		time.Sleep(3 * time.Minute)
		mayDeliver.Store(true)
		time.Sleep(time.Hour)
		requireDeliveredJobs(t, c, "a1!", "a2")
	})
}

func TestPlainOutputNeedsNoAccessToTheScheduler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var denied atomic.Bool
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Topic == topics.JobCommandTopic("reminders") && r.Operation == samsa.OpWrite && denied.Load() {
				return errors.New("no jobs")
			}
			return nil
		}}})
		require.NoError(t, orderOutput.Send(t.Context(), openJobApp(t, c), "a1", service.ID("a")))
		denied.Store(true)
		startOrderScripts(t, c, "a2")
		requireDeliveredJobs(t, c, "a1", "a2")
	})
}
