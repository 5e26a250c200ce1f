package scenario

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// openAndSend opens a broker, sends records to a topic, and returns the broker.
func openAndSend(t *testing.T, cfg samsa.Config, topic samsa.TopicConfig, recs ...samsa.Record) *samsa.Broker {
	t.Helper()
	broker, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	require.NoError(t, broker.Client().EnsureTopic(t.Context(), topic))
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for _, rec := range recs {
		rec.Topic = topic.Name
		_, err := producer.Send(t.Context(), rec)
		require.NoError(t, err)
	}
	return broker
}

func TestDailyJobDeletesObsoleteRecords(t *testing.T) {
	for name, topic := range map[string]samsa.TopicConfig{
		"retention":  {Name: "t", Retention: 36 * time.Hour},
		"compaction": {Name: "t", Compact: true},
	} {
		for _, crashes := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " crashes=", crashes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					disk := logtest.NewDisk(log.NewMemFS())
					for day := range 6 {
						broker := openAndSend(t, samsa.Config{FS: disk}, topic, samsa.Record{Key: []byte("k"), Value: []byte(numberedValue(day))})
						if crashes { // before the first checkpoint
							time.Sleep(2 * time.Second)
							disk.Fail(logtest.ErrCrashed)
							_ = broker.Close()
							disk.Revive()
						} else {
							require.NoError(t, broker.Close())
						}
						require.True(t, segmentsContain(t, disk, "t", numberedValue(day)))
						time.Sleep(24 * time.Hour)
					}
					require.False(t, segmentsContain(t, disk, "t", numberedValue(1)))
				})
			})
		}
	}
}

func TestCloseFinishesTheFirstCompactionOrWarns(t *testing.T) {
	for _, slow := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var logged lockedBuffer
			disk := logtest.NewDisk(log.NewMemFS())
			cfg := samsa.Config{FS: disk, Logger: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))}
			topic := samsa.TopicConfig{Name: "t", Compact: true}
			recs := []samsa.Record{{Key: []byte("k"), Value: []byte("secret")}, {Key: []byte("k")}}
			for i := range 12 {
				recs = append(recs, samsa.Record{Key: fmt.Append(nil, i), Value: make([]byte, 500_000)})
			}
			require.NoError(t, openAndSend(t, cfg, topic, recs...).Close())
			time.Sleep(24 * time.Hour)

			broker := openAndSend(t, cfg, topic)
			if slow {
				disk.Delay(time.Second)
			}
			began := time.Now()
			require.NoError(t, broker.Close())
			if slow {
				require.Contains(t, logged.String(), "before its first cleanup was complete")
				return
			}
			require.Zero(t, time.Since(began), "the compaction is not throttled")
			require.False(t, segmentsContain(t, disk, "t", "secret"))
			require.Empty(t, logged.String())
		})
	}
}
