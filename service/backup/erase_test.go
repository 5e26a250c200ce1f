package backup_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
)

// The check of a compacted partition is due at a random time within Keep, so each partition tries another.
func TestCompactedValueLeavesSharedObjectWithinTwiceKeep(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	run(t, func(f *fixture) {
		const partitions = 12
		f.create(samsa.TopicConfig{Name: "orders", Retention: -1}, samsa.TopicConfig{Name: "users", Compact: true, Partitions: partitions})
		cfg := backup.Config{Interval: 2 * time.Second, Keep: 2 * time.Minute}
		f.start(cfg)
		for p := range samsa.PartitionID(partitions) {
			f.send("orders", 0, fmt.Sprint("order ", p))
			f.send("users", p, "ann=secret", "bob=a value that keeps the log at more than half the size of its archive")
			time.Sleep(cfg.Interval)
		}
		for p := range samsa.PartitionID(partitions) {
			f.send("users", p, "ann=moved")
		}
		time.Sleep(cfg.Interval)
		f.cluster.RunCleanup(f, "users", 0)
		time.Sleep(2*cfg.Keep + cfg.Keep/2)
		require.False(f, f.archiveContains("secret"))
	})
}
