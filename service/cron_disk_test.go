package service

import (
	"context"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/partition/topics"
)

func TestCronSlotsButNoLargeRecordsUseTheDiskHeadroom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crowdedDisk{vfs.NewMemFS(), new(atomic.Int64)}
		disk.free.Store(900 << 20)
		f := openFixture(t, Config{Dir: "data", Broker: samsa.Config{FS: disk}})
		var runs atomic.Int32
		f.Cron("cleanup", "* * * * *", func(context.Context, time.Time) error { runs.Add(1); return nil })
		stop := f.goRun()
		time.Sleep(150 * time.Second)
		require.EqualValues(t, 2, runs.Load(), f.logged())

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := f.Producer().Send(ctx, samsa.Record{Topic: topics.CronTopic("cleanup"), Key: []byte("k"), Value: []byte(strings.Repeat("x", 5000))})
		require.ErrorContains(t, err, "disk full")
		require.NoError(t, stop())
	})
}

func TestPackageOfNamesProgramsByTheirImportPath(t *testing.T) {
	info := &debug.BuildInfo{Path: "example.com/shop/cmd/api"}
	require.Equal(t, info.Path, packageOf("main.main.func1", info))
	require.Equal(t, "main", packageOf("main.main", nil))
	require.Equal(t, "example.com/shop/reports", packageOf("example.com/shop/reports.(*Service).Register", info))
}
