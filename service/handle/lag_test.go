package handle_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

// Of five records, one is waiting for a retry, one is queued behind it, and three are handled.
func TestLagCountsOnlyUnfinishedRecords(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann 1", "bob 1", "cat 1", "bob 2", "ann 2")
		runHandlerFor(t, ctx, client, time.Minute, handle.Config{Backoff: func(int) time.Duration { return time.Hour }}, func(_ context.Context, rec samsa.Record) error {
			if string(rec.Key) == "ann" {
				return errors.New("mailbox is full")
			}
			return nil
		})
		lag := func() handle.Lag {
			info, err := client.Group("mail").Info(ctx)
			require.NoError(t, err)
			lags, err := handle.LagOf(ctx, client, info)
			require.NoError(t, err)
			require.Equal(t, "orders", lags[len(lags)-1].Topic)
			return lags[len(lags)-1]
		}
		got := lag()
		require.Equal(t, samsa.Offset(2), got.Records)
		require.InDelta(t, 60, got.Age.Seconds(), 1)
		send("dan 1", "dan 2", "dan 3")
		require.Equal(t, samsa.Offset(5), lag().Records)
	})
}

// lagAfterCommit commits an offset for the group "mail" and returns the resulting lag.
func (f *fixture) lagAfterCommit(topic string, offset samsa.Offset) handle.Lag {
	g := f.client.Group("mail")
	require.NoError(f, g.Commit(f.Context(), samsa.Position{Topic: topic, Offset: offset}))
	info, err := g.Info(f.Context())
	require.NoError(f, err)
	lags, err := handle.LagOf(f.Context(), f.client, info)
	require.NoError(f, err)
	require.Equal(f, info.Partitions[0].Lag, lags[0].Records)
	return lags[0]
}

func TestLagAgeToleratesFutureMissingAndBackfilledTimestamps(t *testing.T) {
	now := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // the time at which a synctest bubble starts
	future, ancient := now.Add(50*time.Minute), now.AddDate(-10, 0, 0)
	for name, c := range map[string]struct {
		times []time.Time // record timestamps; the group has consumed the first record
		want  time.Duration
	}{
		"future, handled":   {[]time.Time{future, now}, 3 * time.Minute},
		"future, waiting":   {append(slices.Repeat([]time.Time{future}, 2500), now), 3 * time.Minute},
		"future until now":  {[]time.Time{now, now.Add(2 * time.Minute), now}, 3 * time.Minute},
		"no timestamp":      {[]time.Time{now, time.UnixMilli(-1), now}, 3 * time.Minute},
		"backfilled, later": {[]time.Time{now, now, ancient}, 3 * time.Minute},
		"backfilled, first": {[]time.Time{now, ancient}, 7 * 24 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				var recs []samsa.Record
				for _, at := range c.times {
					recs = append(recs, samsa.Record{Topic: "orders", Time: at})
				}
				f.produce(recs...)
				time.Sleep(3 * time.Minute)
				require.Equal(f, c.want, f.lagAfterCommit("orders", 1).Age.Round(time.Minute))
			})
		})
	}
}

func TestLagAgeExceedsARetentionThatWaitsForTheGroup(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		group           samsa.GroupInfo
		retention, want time.Duration
	}{
		"handlers":       {samsa.GroupInfo{Name: "mail"}, 0, 30 * day},
		"share group":    {samsa.GroupInfo{Name: "other", Assignor: share.AssignorName}, 0, 30 * day},
		"plain consumer": {samsa.GroupInfo{Name: "other"}, 0, 7 * day},
		"hard limit":     {samsa.GroupInfo{Name: "mail"}, 7 * day, 7 * day},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				f.createTopics(samsa.TopicConfig{Name: "mails", Partitions: 1, Retention: c.retention}, samsa.TopicConfig{Name: topics.RequeueTopic("mail")})
				f.produce(samsa.Record{Topic: "mails", Time: time.Now().Add(-30 * day)})
				c.group.Partitions = []samsa.GroupPartition{{Topic: "mails", End: 1, Lag: 1}}
				lags, err := handle.LagOf(f.Context(), f.client, c.group)
				require.NoError(f, err)
				require.Equal(f, c.want, lags[0].Age.Round(time.Minute))
			})
		})
	}
}

func TestLagIgnoresOffsetsWithoutRecords(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(fastCompactionTopicConfig("users"))
		f.produce(samsa.Record{Topic: "users", Key: []byte("ann"), Value: []byte("1")})
		f.produce(slices.Repeat([]samsa.Record{{Topic: "users", Key: []byte("bob")}}, 100)...)
		f.awaitCompaction("users", 1)
		require.Equal(f, handle.Lag{Topic: "users"}, f.lagAfterCommit("users", 1))
		f.produce(samsa.Record{Topic: "users", Key: []byte("cyd"), Value: []byte("1")})
		require.Equal(f, handle.Lag{Topic: "users", Records: 1}, f.lagAfterCommit("users", 1))
	})
}

func TestLagIncludesNeverConsumedPartitionsWhileGroupIsEmpty(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "tea")
		f.runHandlersBriefly(mailGroupConfig("orders", "refunds"), rejectingHandler)
		f.send("refunds", "coffee")
		f.requeueDeadLetters()
		info, err := f.client.Group("mail").Info(f.Context())
		require.NoError(f, err)
		lags, err := handle.LagOf(f.Context(), f.client, info)
		require.NoError(f, err)
		require.Equal(f, []handle.Lag{{Topic: "mail.again", Records: 2}, {Topic: "orders"}, {Topic: "refunds", Records: 1}}, withoutAges(lags)) // SendBack adds a marker
	})
}

func withoutAges(lags []handle.Lag) []handle.Lag {
	for i := range lags {
		lags[i].Age = 0
	}
	return lags
}
