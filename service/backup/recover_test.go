package backup_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

func TestRecoverUsesCompletePointOfIdleCluster(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders"})
		f.send("orders", 0, "a")
		stop := f.start(backup.Config{Interval: time.Minute, Progress: func(backup.Progress) { time.Sleep(time.Minute) }})
		time.Sleep(61*time.Minute + time.Second)
		for range 7 {
			f.send("orders", 0, strings.Repeat("x", 900<<10))
		}
		time.Sleep(5 * time.Minute)
		require.NoError(f, stop())
		f.alter(archive.PointName(3), remove) // as if the machine had been lost during that copy
		require.True(f, f.points()[0].Partial)
		require.EqualValues(f, 1, f.newCluster(1).recover().Point.Number)
	})
}
