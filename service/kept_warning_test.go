package service

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestKeptTopicBlamesNoGroupThatPostponesOrRunsALongJob(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{Client: samsatest.Setup(t).Client()})
		Handle(f.App, "upload", uploads, func(_ context.Context, v string) error {
			if v == "postponed" {
				return handle.Later(24*time.Hour, nil)
			}
			time.Sleep(90 * time.Minute)
			return nil
		}, func(c *handle.Config) { c.Timeout = 2 * time.Hour })
		defer f.goRun()()
		require.NoError(t, uploads.Send(t.Context(), f.App, "postponed"))
		time.Sleep(2 * time.Hour)
		require.Zero(t, f.storedUploads())
		require.NotRegexp(t, "WARN|ERROR", f.logged())

		require.NoError(t, uploads.Send(t.Context(), f.App, "long"))
		time.Sleep(2 * time.Hour)
		require.Regexp(t, "records kept behind an unfinished record.* topic=uploads .* group=upload", f.logged())
		require.NotContains(t, f.logged(), "start or fix the group")
	})
}
