package samsatest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

func TestRunCleanupAppliesTheTopicsSettings(t *testing.T) {
	sample.Heavy(t)
	// The first two records are an hour old.
	recs := []samsatest.Record{{Key: "a", Value: "1"}, {Key: "b", Value: "2"}, {Key: "a", Value: "3"}, {Key: "b", Tombstone: true}}
	const day = 24 * time.Hour
	for name, test := range map[string]struct {
		topic samsa.TopicConfig
		after time.Duration
		want  []samsatest.Record
	}{
		"young records":      {samsa.TopicConfig{}, 6 * day, recs},
		"old records":        {samsa.TopicConfig{}, 7 * day, nil},
		"part of a segment":  {samsa.TopicConfig{Retention: time.Hour}, 0, recs[2:]},
		"unlimited":          {samsa.TopicConfig{Retention: -1}, 365 * day, recs},
		"size":               {samsa.TopicConfig{RetentionBytes: 4}, 0, recs[1:]},
		"compaction":         {samsa.TopicConfig{Compact: true}, 0, recs[2:]},
		"young tombstone":    {samsa.TopicConfig{Compact: true}, day - time.Minute, recs[2:]},
		"old tombstone":      {samsa.TopicConfig{Compact: true}, day, recs[2:3]},
		"within the min lag": {samsa.TopicConfig{Compact: true, MinCompactionLag: day}, time.Hour, recs},
		"after the min lag":  {samsa.TopicConfig{Compact: true, MinCompactionLag: day}, day, recs[2:]},
		"compact and delete": {samsa.TopicConfig{Compact: true, CompactAndDelete: true}, 7 * day, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test.topic.Name = "in"
				c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{test.topic}})
				p := producerOf(t, c.Client(), samsa.ProducerConfig{})
				for _, r := range recs[:2] {
					_, err := p.Send(t.Context(), samsa.Record{Topic: "in", Key: []byte(r.Key), Value: []byte(r.Value), Time: time.Now().Add(-time.Hour)})
					require.NoError(t, err)
				}
				c.Seed(t, "in", recs[2:]...)
				c.RunCleanup(t, "in", test.after)
				require.Equal(t, test.want, c.Collect(t, "in", 0))

				got := new(received)
				goRead(t, c, runHandler, "g", "in", got.add)
				c.WaitIdle(t)
				require.Len(t, got.all(), len(test.want))
			})
		})
	}
}

func TestRunCleanupCompactsEveryReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "in", Compact: true}}})
		begun := time.Now()
		for _, value := range []string{"1", "2"} {
			c.Seed(t, "in", samsatest.Record{Key: "a", Value: "old"}, samsatest.Record{Key: "a", Value: value})
			c.RunCleanup(t, "in", 0)
		}
		require.Less(t, time.Since(begun), 100*time.Millisecond)
		for _, id := range c.Brokers() {
			require.NoError(t, c.Client().TransferLeader(t.Context(), "in", 0, id))
			require.Equal(t, []samsatest.Record{{Key: "a", Value: "2"}}, c.Collect(t, "in", 0))
		}
	})
}

func TestTableNoticesTombstoneThatRunCleanupRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "in", Compact: true}}})
		c.Seed(t, "in", samsatest.Record{Key: "a", Value: "1"})
		decoding := make(chan struct{})
		table, err := samsa.TypedTopic[string]{Name: "in", Decode: func(value []byte) (string, error) {
			if string(value) == "slow" {
				<-decoding
			}
			return string(value), nil
		}}.OpenTable(t.Context(), c.Client())
		require.NoError(t, err)
		c.Seed(t, "in", samsatest.Record{Key: "b", Value: "slow"})
		synctest.Wait()
		c.Seed(t, "in", samsatest.Record{Key: "a", Tombstone: true})
		c.RunCleanup(t, "in", 24*time.Hour)
		close(decoding)
		c.WaitIdle(t)
		_, found, err := table.Get("a")
		require.NoError(t, err)
		require.False(t, found)
	})
}
