package requests

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// startImportTarget returns a cluster with the topics plain and events, and a client. All links have
// the given round trip.
func startImportTarget(t *testing.T, brokers int, roundTrip, fsync time.Duration) (*samsatest.Cluster, *samsa.Client) {
	c := samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Topics: []samsa.TopicConfig{
		{Name: "plain", Partitions: 1},
		{Name: events, Partitions: 1, KeyHistory: true, LogAppendTime: true},
	}})
	client, err := c.Dial(t.Context())
	require.NoError(t, err)
	for _, id := range c.Brokers() {
		c.Disk(id).Delay(fsync)
		c.Delay(0, id, roundTrip/2)
		for _, to := range append(c.Brokers(), 0) {
			if to != id {
				c.Delay(id, to, roundTrip/2)
			}
		}
	}
	return c, client
}

// importRecords sends n records of 10 kB, whose keys have the given prefix, and returns their results. It calls
// stored for each acknowledgement.
func importRecords(t *testing.T, client *samsa.Client, topic, prefix string, n int, stored func(i int)) []samsa.Record {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	assert.NoError(t, err)
	results := make([]samsa.Record, n)
	value := make([]byte, 10_000)
	for i := range n {
		producer.SendAsync(t.Context(), samsa.Record{Topic: topic, Key: []byte(prefix + strconv.Itoa(i)), Value: value}, func(rec samsa.Record, err error) {
			results[i] = rec
			if err == nil {
				stored(i)
			}
		})
	}
	assert.NoError(t, producer.Close())
	return results
}

func TestImportTakesAtMostThreeTimesAsLongAsAPlainOne(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 20 * time.Millisecond, 150 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			_, client := startImportTarget(t, 3, roundTrip, 3*time.Millisecond)
			timeOf := func(topic string) time.Duration {
				began := time.Now()
				importRecords(t, client, topic, "", 2000, func(int) {})
				return time.Since(began)
			}
			plain, history := timeOf("plain"), timeOf(events)
			t.Log(roundTrip, plain, history)
			require.Less(t, history, 3*plain, roundTrip)
		})
	}
}

// A buffer full of small batches would take the rest of the delivery timeout.
func TestDistantImportSurvivesAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, client := startImportTarget(t, 1, 50*time.Millisecond, 0)
		importRecords(t, client, events, "", 4000, func(i int) {
			if i == 500 {
				assert.NoError(t, c.Kill(1))
				time.AfterFunc(25*time.Second, func() { assert.NoError(t, c.Restart(t.Context(), 1)) })
			}
		})
	})
}

// The next leader has dozens of each producer's batches, whose responses were lost.
func TestConcurrentImportsAreStoredOnceAfterAFailover(t *testing.T) {
	const importers, records = 3, 900
	synctest.Test(t, func(t *testing.T) {
		c, client := startImportTarget(t, 3, time.Millisecond, 0)
		leader, err := c.Leader(t.Context(), events, 0)
		require.NoError(t, err)
		c.Delay(leader, 0, 50*time.Millisecond)
		failOver := sync.OnceFunc(func() {
			time.AfterFunc(30*time.Millisecond, func() {
				c.Cut(leader, 0)
				assert.NoError(t, c.Kill(leader))
			})
		})
		var results [importers][]samsa.Record
		var running sync.WaitGroup
		for n := range importers {
			running.Go(func() {
				results[n] = importRecords(t, client, events, fmt.Sprint(n, "-"), records, func(i int) {
					if i == 300 {
						failOver()
					}
				})
			})
		}
		running.Wait()
		var log []samsa.Record
		for rec, err := range client.Topic(events).Partition(0).Range(t.Context(), 0, -1) {
			require.NoError(t, err)
			log = append(log, rec)
		}
		require.Equal(t, importers*records, len(log))
		for n, sent := range results {
			for i, rec := range sent {
				require.Equal(t, fmt.Sprint(n, "-", i), string(log[rec.Offset].Key))
				require.Equal(t, log[rec.Offset].Time, rec.Time)
				require.True(t, i == 0 || rec.Offset > sent[i-1].Offset)
			}
		}
	})
}
