package samsatest_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

func TestRedeliverRepeatsRecordsForRunningMembers(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, read := range groupReaders {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "in", Partitions: 2}}})
				got, other := new(received), new(received)
				for range 2 {
					goRead(t, c, read, "g", "in", slowly(func(ctx context.Context, rec samsa.Record) error {
						rec.Value = fmt.Append(nil, rec.Partition, "@", rec.Offset)
						return got.add(ctx, rec)
					}))
				}
				goRead(t, c, read, "other", "in", other.add)
				c.WaitIdle(t)
				for i := range 6 {
					c.Seed(t, "in", samsatest.Record{Key: fmt.Sprint(i)})
				}
				c.WaitIdle(t)
				once := got.all()
				require.Len(t, once, 6)
				for n := 2; n <= 3; n++ {
					c.Redeliver(t, "g", "in")
					require.ElementsMatch(t, slices.Repeat(once, n), got.all())
				}
				require.Len(t, other.all(), 6)
			})
		})
	}
}

func TestRedeliverRewindsGroupWithoutMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, got := samsatest.Setup(t, "in"), new(received)
		stop := goRead(t, c, runHandler, "g", "in", got.add)
		c.Seed(t, "in", values("a")...)
		c.WaitIdle(t)
		stop()
		c.Redeliver(t, "g", "in")
		goRead(t, c, runHandler, "g", "in", got.add)
		c.WaitIdle(t)
		require.Equal(t, []string{"a", "a"}, got.all())
	})
}
