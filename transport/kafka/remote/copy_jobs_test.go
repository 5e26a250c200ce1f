package remote

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var movedJobs = service.JSON[int]("jobs", nil).With(samsa.TopicConfig{Partitions: 1})

func runApp(t *testing.T, client *samsa.Client) (_ *service.App, stop func()) {
	app, err := service.Open(t.Context(), service.Config{Client: client})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		assert.NoError(t, app.Run(ctx))
	}()
	return app, func() { cancel(); <-done }
}

func sendJobsToMove(t *testing.T, app *service.App) {
	ctx := t.Context()
	require.NoError(t, movedJobs.Send(ctx, app, 0, service.ID("delivered"), service.Replace())) // a replay would repeat it
	require.NoError(t, movedJobs.Send(ctx, app, 1, service.ID("pending"), service.After(time.Minute)))
	require.NoError(t, movedJobs.Send(ctx, app, -1, service.ID("canceled"), service.After(time.Minute)))
	_, err := movedJobs.Cancel(ctx, app, "canceled")
	time.Sleep(time.Second) // for the markers of its transaction
	require.NoError(t, err)
}

func requireMovedJobs(t *testing.T, app *service.App) {
	time.Sleep(90 * time.Second)
	require.NoError(t, movedJobs.Send(t.Context(), app, -1, service.ID("delivered")))
	require.NoError(t, movedJobs.Send(t.Context(), app, 2, service.ID("new")))
	var got []int
	for m, err := range movedJobs.Codec.Read(app.Client().Topic("jobs").Partition(0).Range(t.Context(), 0, -1)) {
		require.NoError(t, err)
		got = append(got, m.Value)
	}
	require.Equal(t, []int{0, 1, 2}, got)
}

func TestCopyMovesJobsWithIDs(t *testing.T) {
	for name, start := range map[string]func(*testing.T) copyTarget{"Kafka": startFakeKafkaTarget, "Samsa": startSamsaTarget} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, from, to := t.Context(), openSamsaBroker(t, samsa.Config{}).Client(), start(t).dial(t)
				require.NoError(t, to.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs"}))
				source, stopSource := runApp(t, from)
				defer stopSource()
				sendJobsToMove(t, source)
				require.ErrorIs(t, Copy(ctx, from, to, "jobs"), samsa.ErrGroupNotEmpty)
				stopSource()
				require.ErrorContains(t, Copy(ctx, from, to, topics.JobTableTopic("jobs")), "skip it")

				target, stopTarget := runApp(t, to) // it must not take over a partial copy
				defer stopTarget()
				require.NoError(t, Copy(ctx, from, to, "jobs"))
				requireMovedJobs(t, target)
			})
		})
	}
}

func TestImportBringsJobsWithIDs(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		from, to, store := kafka.dial(), openSamsaBroker(t, samsa.Config{}).Client(), storetest.Memory()
		source, stopSource := runApp(t, from)
		defer stopSource()
		sendJobsToMove(t, source)
		stopSource()
		_, err := backup.Once(ctx, from, store, backup.Config{Topics: []string{"jobs"}})
		require.NoError(t, err)
		_, err = backup.Restore(ctx, to, store, backup.RestoreConfig{Gap: backup.NoGap})
		require.NoError(t, err)
		target, stopTarget := runApp(t, to)
		defer stopTarget()
		requireMovedJobs(t, target)
	})
}
