package scenario

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

const (
	mbit               = 1_000_000 // bits per second
	archiveTopic       = "archive"
	archivePartitions  = 8
	archiveBytes       = 8_000_000 // total size of the archive's values
	archiveRecordBytes = 10_000    // value size of each archive record
)

// forEachBandwidth runs a test on a new cluster for each of several link speeds. Calling narrow
// limits all links to that speed, and transfer is the time needed to send the archive topic over
// one of them.
func forEachBandwidth(t *testing.T, run func(t *testing.T, cluster *samsatest.Cluster, narrow func(), transfer time.Duration)) {
	rates := []int{1, 10, 5, 50}
	for _, rate := range rates[:2*sample.Of(2)] {
		t.Run(fmt.Sprintf("%d Mbit per second", rate), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := samsatest.Start(t, 3)
				defer cluster.Heal()
				run(t, cluster, func() { cluster.BandwidthAll(rate * mbit) }, time.Duration(archiveBytes*8/rate)*time.Second/mbit)
			})
		})
	}
}

// A follower that missed the archive topic catches up over low-bandwidth links while other traffic
// continues.
func TestFollowerCatchesUpOverNarrowLink(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	forEachBandwidth(t, func(t *testing.T, cluster *samsatest.Cluster, narrow func(), transfer time.Duration) {
		tr := startTraffic(t, cluster, 1000, time.Second)
		createArchiveTopic(t, cluster)
		victim := cluster.Client().Cluster().Controller%3 + 1
		require.NoError(t, cluster.Kill(victim))
		fillArchiveTopic(t, cluster)
		narrow()
		require.NoError(t, cluster.Restart(t.Context(), victim))
		tr.waitInSync(archiveTopic, 3*transfer+10*time.Second)
		tr.waitInSync(trafficTopic, 10*time.Second)
		tr.waitForMoreDeliveries(5, 30*time.Second)
		tr.stopAndDrain(time.Minute)
	})
}

// A group reads the archive topic over low-bandwidth links while other traffic continues.
func TestGroupReadsOverNarrowLink(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	forEachBandwidth(t, func(t *testing.T, cluster *samsatest.Cluster, narrow func(), transfer time.Duration) {
		tr := startTraffic(t, cluster, 1000, time.Second)
		createArchiveTopic(t, cluster)
		fillArchiveTopic(t, cluster)
		narrow()
		consumer, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "historians", Topics: []string{archiveTopic}})
		require.NoError(t, err)
		start, next := time.Now(), make(map[samsa.PartitionID]samsa.Offset)
		for n := range archiveBytes / archiveRecordBytes {
			recs, err := consumer.Poll(t.Context(), 1)
			require.NoError(t, err)
			require.Equal(t, next[recs[0].Partition], recs[0].Offset)
			next[recs[0].Partition]++
			require.Less(t, time.Since(start), 3*transfer+10*time.Second, "at record %d", n)
		}
		require.NoError(t, consumer.Close())
		tr.waitForMoreDeliveries(5, 30*time.Second)
		tr.stopAndDrain(time.Minute)
	})
}

// A producer fills the archive topic over low-bandwidth links while other traffic continues. Each
// byte crosses the link to the leader, and then the links to both followers in parallel.
func TestProducerSaturatesNarrowLinks(t *testing.T) {
	sample.SkipInPlainRun(t)
	forEachBandwidth(t, func(t *testing.T, cluster *samsatest.Cluster, narrow func(), transfer time.Duration) {
		tr := startTraffic(t, cluster, 1000, time.Second)
		createArchiveTopic(t, cluster)
		narrow()
		start := time.Now()
		fillArchiveTopic(t, cluster)
		require.Less(t, time.Since(start), 3*transfer+10*time.Second)
		tr.waitInSync(archiveTopic, 10*time.Second)
		tr.waitForMoreDeliveries(5, 30*time.Second)
		tr.stopAndDrain(time.Minute)
	})
}

// A large record crosses two low-bandwidth links within the default delivery timeout. At 1 Mbit/s
// the test uses a smaller record, because a frame that delays heartbeats for a whole session
// timeout causes a leader change.
func TestLargeRecordIsDeliveredOverNarrowLinks(t *testing.T) {
	forEachBandwidth(t, func(t *testing.T, cluster *samsatest.Cluster, narrow func(), transfer time.Duration) {
		createArchiveTopic(t, cluster)
		producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		size := 500_000
		if transfer > archiveBytes*8/mbit/2*time.Second {
			size = 200_000
		}
		narrow()
		for range 3 {
			_, err = producer.Send(t.Context(), samsa.Record{Topic: archiveTopic, Key: []byte("k"), Value: make([]byte, size)})
			require.NoError(t, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		require.NoError(t, cluster.WaitISR(ctx, archiveTopic, 3))
	})
}

func createArchiveTopic(t *testing.T, cluster *samsatest.Cluster) {
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: archiveTopic, Partitions: archivePartitions}))
}

func fillArchiveTopic(t *testing.T, cluster *samsatest.Cluster) {
	producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	for n := 0; n < archiveBytes/archiveRecordBytes; n += 10 {
		recs := make([]samsa.Record, 10)
		for i := range recs {
			recs[i] = samsa.Record{Topic: archiveTopic, Partition: samsa.PartitionID(n / 10 % archivePartitions), Value: make([]byte, archiveRecordBytes)}
		}
		_, err = producer.SendAll(t.Context(), recs)
		require.NoError(t, err)
	}
	require.NoError(t, producer.Close())
}

// A group member reads a backlog of 20 MB over a slow link that also carries its heartbeats. It
// must take little longer than the transfer itself.
func TestConsumerCatchesUpOverSlowLink(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, megabits := range []int{1, 8, 50} {
		t.Run(fmt.Sprint(megabits, " Mbit/s"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				const records, size = 200, 100_000
				cluster := samsatest.Start(t, 1)
				client := cluster.Broker(1).Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "photos"}))
				producer, err := client.NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				recs := make([]samsa.Record, records)
				for i := range recs {
					recs[i] = samsa.Record{Topic: "photos", Value: make([]byte, size)}
				}
				_, err = producer.SendAll(ctx, recs)
				require.NoError(t, err)

				cluster.Bandwidth(1, 0, megabits*1_000_000)
				consumer, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "albums", Topics: []string{"photos"}})
				require.NoError(t, err)
				began := time.Now()
				next := samsa.Offset(0)
				for rec, err := range consumer.Records(ctx) {
					require.NoError(t, err)
					require.Equal(t, next, rec.Offset, "no record is delivered twice")
					if next++; next == records {
						break
					}
				}
				ideal := time.Duration(records*size*8/megabits) * time.Microsecond
				require.Less(t, time.Since(began), ideal*3/2+20*time.Second)
				require.NoError(t, consumer.Close())
			})
		})
	}
}

// Five megabytes take 40 s at 1 Mbit/s, which exceeds the delivery timeout. All records still
// arrive, because the producer only has as many in flight as the link can carry in time.
func TestProducerDeliversAllRecordsOverSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 1)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "runs", Partitions: 4}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		cluster.Bandwidth(0, 1, 1_000_000)
		recs := make([]samsa.Record, 500)
		for i := range recs {
			recs[i] = samsa.Record{Topic: "runs", Key: fmt.Append(nil, i), Value: make([]byte, 10_000)}
		}
		begin := time.Now()
		_, err = producer.SendAll(ctx, recs)
		require.NoError(t, err)
		require.Greater(t, time.Since(begin), 40*time.Second)
		require.Less(t, time.Since(begin), 50*time.Second, "few records are sent twice")
	})
}

// Small responses arrive between the timeouts: the batch that a table fetches again after a failure, and the
// records of another partition. They must not keep the timeout too short for the large batch.
func TestReadersGetLargeBatchAmongSmallOnesOnSlowLink(t *testing.T) {
	for _, reader := range []string{"table", "consumer"} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			c := samsatest.Start(t, 1)
			own := c.Broker(1).Client()
			require.NoError(t, own.CreateTopic(ctx, samsa.TopicConfig{Name: "maps", Partitions: 2, Compact: true}))
			producer, err := own.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
			require.NoError(t, err)
			send := func(p samsa.PartitionID, key string, size int) error {
				value := `"` + strings.Repeat("x", size) + `"`
				_, err := producer.Send(ctx, samsa.Record{Topic: "maps", Partition: p, Key: []byte(key), Value: []byte(value)})
				return err
			}
			require.NoError(t, send(1, "small", 1))
			require.NoError(t, send(1, "large", 900_000))
			go func() {
				for sleep.For(ctx, time.Second) {
					_ = send(0, "busy", 1) // fails only when the test ends
				}
			}()
			client, err := c.Dial(ctx)
			require.NoError(t, err)
			c.Bandwidth(1, 0, 500_000)

			if reader == "table" {
				table, err := samsa.JSON[string]("maps").OpenTable(ctx, client)
				require.NoError(t, err)
				value, _, err := table.Get("large")
				require.NoError(t, err)
				require.Len(t, value, 900_000)
				require.NoError(t, table.Close())
				return
			}
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"maps"}, AllPartitions: true})
			require.NoError(t, err)
			for key := ""; key != "large"; {
				records, err := consumer.Poll(ctx, 1)
				require.NoError(t, err)
				key = string(records[0].Key)
			}
		})
	}
}

// Heartbeat responses queue behind the attempts to fetch the large batch, so the member loses its session before
// the timeout has grown enough. It must not start over each time that it rejoins.
func TestGroupGetsLargeBatchAlthoughAttemptsCostItsSession(t *testing.T) {
	for _, bitsPerSecond := range []int{300_000, 360_000, 500_000} {
		t.Run(fmt.Sprint(bitsPerSecond), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				c := samsatest.Start(t, 1)
				own := c.Broker(1).Client()
				require.NoError(t, own.CreateTopic(ctx, samsa.TopicConfig{Name: "maps", Partitions: 4}))
				producer, err := own.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
				require.NoError(t, err)
				client, err := c.Dial(ctx)
				require.NoError(t, err)
				consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "atlas", Topics: []string{"maps"}})
				require.NoError(t, err)
				defer c.Heal()

				go func() {
					for i := 0; sleep.For(ctx, 2*time.Second); i++ {
						rec := samsa.Record{Topic: "maps", Partition: samsa.PartitionID(i % 3)}
						if i == 3 {
							c.Bandwidth(1, 0, bitsPerSecond)
							rec = samsa.Record{Topic: "maps", Partition: 3, Value: make([]byte, 900_000)}
						}
						_, _ = producer.Send(ctx, rec) // fails only when the test ends
					}
				}()
				for rec, err := range consumer.Records(ctx) {
					require.NoError(t, err)
					if len(rec.Value) > 0 {
						return
					}
				}
				t.Fatal("the large batch has not arrived")
			})
		})
	}
}

// Each batch takes between half and all of the session timeout, and heartbeat responses queue behind it.
func TestGroupKeepsItsSessionDuringSeriesOfLargeBatches(t *testing.T) {
	const batches = 6
	for _, bitsPerSecond := range []int{350_000, 400_000, 450_000} {
		t.Run(fmt.Sprint(bitsPerSecond), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				c := samsatest.Start(t, 1)
				own := c.Broker(1).Client()
				require.NoError(t, own.CreateTopic(ctx, samsa.TopicConfig{Name: "maps"}))
				producer, err := own.NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				for range batches {
					_, err := producer.Send(ctx, samsa.Record{Topic: "maps", Value: make([]byte, 900_000)})
					require.NoError(t, err)
				}
				var losses atomic.Int32
				consumer, err := c.Client().NewConsumer(samsa.ConsumerConfig{
					Group: "atlas", Topics: []string{"maps"},
					OnLost: func([]samsa.TopicPartition) { losses.Add(1) },
				})
				require.NoError(t, err)
				c.Bandwidth(1, 0, bitsPerSecond)
				defer c.Heal()

				var next samsa.Offset
				for rec, err := range consumer.Records(ctx) {
					require.NoError(t, err)
					require.Equal(t, next, rec.Offset)
					if next == 0 {
						losses.Store(0) // the attempts to fetch the first batch may cost a session
					}
					next++
					if next == batches {
						break
					}
				}
				require.EqualValues(t, batches, next)
				require.Zero(t, losses.Load())
			})
		})
	}
}

func TestFollowerGetsLargeBatchAmongSmallOnesOnSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Start(t, 3)
		client := c.Broker(1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "maps", Partitions: 9}))
		describe := func(p samsa.PartitionID) samsa.PartitionInfo {
			info, err := client.Topic("maps").Partition(p).Info(ctx)
			require.NoError(t, err)
			return info
		}
		var led []samsa.PartitionID
		for p := range samsa.PartitionID(9) {
			if describe(p).Leader == 1 {
				led = append(led, p)
			}
		}
		require.Len(t, led, 3)
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		for _, p := range led[:2] {
			go func() {
				for sleep.For(ctx, time.Second) {
					_, _ = producer.Send(ctx, samsa.Record{Topic: "maps", Partition: p}) // fails only when the test ends
				}
			}()
		}
		time.Sleep(3 * time.Second)

		c.Bandwidth(1, 3, 500_000)
		_, err = producer.Send(ctx, samsa.Record{Topic: "maps", Partition: led[2], Value: make([]byte, 900_000)})
		require.NoError(t, err)
		time.Sleep(4 * time.Minute)
		require.Len(t, describe(led[2]).ISR, 3)
	})
}

// Live partitions keep leaving the ISR behind the large batch, and each then joins the fetch that copies it.
func TestFollowerCopiesLargeBatchWhileOtherPartitionsFallBehind(t *testing.T) {
	const partitions = 40
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Start(t, 3)
		client := c.Broker(1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "maps", Partitions: partitions}))
		for p := range samsa.PartitionID(partitions) {
			require.NoError(t, client.TransferLeader(ctx, "maps", p, 2))
		}
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		go func() {
			for i := 0; sleep.For(ctx, 400*time.Millisecond); i++ {
				rec := samsa.Record{Topic: "maps", Partition: samsa.PartitionID(1 + i%(partitions-1))}
				producer.SendAsync(ctx, rec, func(samsa.Record, error) {}) // fails only when the test ends
			}
		}()
		time.Sleep(3 * time.Second)

		c.Bandwidth(2, 3, 2_000_000)
		defer c.Heal()
		_, err = producer.Send(ctx, samsa.Record{Topic: "maps", Value: make([]byte, 900_000)})
		require.NoError(t, err)
		time.Sleep(time.Minute)
		info, err := client.Topic("maps").Partition(0).Info(ctx)
		require.NoError(t, err)
		require.Len(t, info.ISR, 3)
	})
}

// About half of these deadlines pass while a retry is in flight.
func TestTransactionNamesFullDiskAtAnyDeadlineOnDistantLink(t *testing.T) {
	for timeout := 750 * time.Millisecond; timeout < 2*time.Second; timeout += 237 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Start(t, 1)
			require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "maps"}))
			transactor, err := c.Client().NewTransactor(samsa.TransactorConfig{})
			require.NoError(t, err)
			send := func(tx *samsa.Tx) error { return tx.Send(samsa.Record{Topic: "maps", Value: make([]byte, 900_000)}) }
			require.NoError(t, transactor.Do(t.Context(), send))
			time.Sleep(time.Second)
			c.Disk(1).Limit(0)
			defer c.Disk(1).Limit(-1)
			c.Delay(1, 0, 200*time.Millisecond)

			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			require.ErrorContains(t, transactor.Do(ctx, send), "disk full", "after %v", timeout)
		})
	}
}
