package backup_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
)

func TestLongCopyEndsAlthoughTombstonesKeepExpiring(t *testing.T) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "users", Compact: true})
		for i := range 5 { // two extents
			f.send("users", 0, fmt.Sprint(i, "=", strings.Repeat("x", 900<<10)))
		}
		ctx, cancel := context.WithCancel(f.ctx)
		defer cancel()
		extents := 0
		point, err := backup.Once(ctx, f.client, f.store, backup.Config{Progress: func(backup.Progress) {
			if extents++; extents == 10 {
				cancel()
			}
			f.send("users", 0, "gone=")
			f.cluster.RunCleanup(f, "users", 48*time.Hour)
		}})
		require.NoError(f, err)
		require.EqualValues(f, 5, point.Records)
	})
}
