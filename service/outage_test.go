package service

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/stretchr/testify/require"
)

// runThroughOutage runs a job whose only slot is in an outage, and a handler of its output.
func (f *appFixture) runThroughOutage(outage func()) {
	f.Cron("report", "1 0 * * *", func(ctx context.Context, _ time.Time) error { return inbox.Send(ctx, f.App, "report") })
	Handle(f.App, "copy", inbox, func(ctx context.Context, s string) error { return outbox.Send(ctx, f.App, s) })
	stop := f.goRun()
	outage()
	time.Sleep(5 * time.Minute)
	require.NotContains(f.t, f.logged(), "ERROR")
	f.requireGet("ready", 200, "ok")
	require.Equal(f.t, []string{"report"}, f.values(outbox), f.logged())
	require.NoError(f.t, stop())
}

func TestAppThatStartsOnAFullDiskCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crowdedDisk{vfs.NewMemFS(), new(atomic.Int64)}
		disk.free.Store(900 << 20)
		openFixture(t, Config{Dir: "data", Broker: samsa.Config{FS: disk}, Backup: storetest.Memory()}).runThroughOutage(func() {
			time.Sleep(3 * time.Minute)
			disk.free.Store(50 << 30)
		})
	})
}

func TestAppOutlivesAnOutageOfItsCluster(t *testing.T) {
	sample.SkipInPlainRun(t)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		openFixture(t, Config{Client: c.Client(), Backup: storetest.Memory()}).runThroughOutage(func() {
			time.Sleep(30 * time.Second)
			require.NoError(t, c.Kill(1))
			time.Sleep(100 * time.Second)
			require.NoError(t, c.Restart(t.Context(), 1))
		})
	})
}
