package service

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

func TestCancelWarnsIfItCannotFreeTheID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var denied atomic.Bool
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Topic == topics.JobCommandTopic("inbox") && r.Operation == samsa.OpWrite && denied.Load() {
				return errors.New("no jobs")
			}
			return nil
		}}})
		f := openFixture(t, Config{Client: c.Client()})
		Handle(f.App, "mail", inbox, func(context.Context, string) error { return handle.Later(time.Hour, nil) })
		stop := f.goRun()
		require.NoError(t, inbox.Send(t.Context(), f.App, "job", ID("a")))
		time.Sleep(10 * time.Second)
		denied.Store(true)
		inTime, err := jobs.Cancel(callback.WithLogger(t.Context(), f.logger), f.Client(), "mail", jobs.ByID("inbox", "a"))
		require.NoError(t, err)
		require.True(t, inTime)
		require.Contains(t, f.logged(), "ID of a discarded job is still in use")
		require.NoError(t, stop())
	})
}

func TestErrUnknownJobIsSharedWithPackageJobs(t *testing.T) {
	require.Same(t, jobs.ErrUnknownJob, ErrUnknownJob)
}
