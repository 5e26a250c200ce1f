package handle_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// lagFrom commits an offset for the group "mail" and returns the resulting lag.
func (f *fixture) lagFrom(topic string, offset samsa.Offset) handle.Lag {
	g := f.client.Group("mail")
	require.NoError(f, g.Commit(f.Context(), samsa.Position{TopicPartition: samsa.TopicPartition{Topic: topic}, Offset: offset}))
	info, err := g.Info(f.Context())
	require.NoError(f, err)
	lags, err := handle.LagOf(f.Context(), f.client, info)
	require.NoError(f, err)
	require.Equal(f, info.Partitions[0].Lag, lags[0].Records)
	return lags[0]
}

func TestLagAgeWithMisleadingTimestamps(t *testing.T) {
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
				require.Equal(f, c.want, f.lagFrom("orders", 1).Age.Round(time.Minute))
			})
		})
	}
}

// awaitCompaction waits until compaction has left exactly want records in a topic.
func (f *fixture) awaitCompaction(topic string, want int) {
	left := -1
	for i := 0; i < 30 && left != want; i++ {
		time.Sleep(time.Minute)
		left = 0
		for _, err := range f.client.Topic(topic).Partition(0).Range(f.Context(), 0, -1) {
			require.NoError(f, err)
			left++
		}
	}
	require.Equal(f, want, left)
}

// quicklyCompacted returns the configuration of a topic that drops overwritten records and
// tombstones within minutes.
func quicklyCompacted(name string) samsa.TopicConfig {
	return samsa.TopicConfig{Name: name, Compact: true, MaxCompactionLag: time.Minute, TombstoneRetention: time.Minute}
}

func TestLagIgnoresOffsetsWithoutRecords(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.create(quicklyCompacted("users"))
		f.produce(samsa.Record{Topic: "users", Key: []byte("ann"), Value: []byte("1")})
		f.produce(slices.Repeat([]samsa.Record{{Topic: "users", Key: []byte("bob")}}, 100)...)
		f.awaitCompaction("users", 1)
		require.Equal(f, handle.Lag{Topic: "users"}, f.lagFrom("users", 1))
		f.produce(samsa.Record{Topic: "users", Key: []byte("cyd"), Value: []byte("1")})
		require.Equal(f, handle.Lag{Topic: "users", Records: 1}, f.lagFrom("users", 1))
	})
}

func TestNewestLettersSkipsCompactedGaps(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.create(quicklyCompacted("mail.dead"))
		for _, value := range []string{"a", "b"} {
			f.send("orders", value)
			f.run(mailConfig("orders"), reject)
			f.produce(slices.Repeat([]samsa.Record{{Topic: "mail.dead", Key: []byte("dropped")}}, 5000)...)
		}
		f.awaitCompaction("mail.dead", 2)
		var oldestFirst []handle.Letter
		for l, err := range handle.NewestLetters(f.Context(), f.client, "mail") {
			require.NoError(f, err)
			oldestFirst = slices.Insert(oldestFirst, 0, l)
		}
		require.Len(f, oldestFirst, 2)
		require.Equal(f, f.letters(), oldestFirst)
	})
}
