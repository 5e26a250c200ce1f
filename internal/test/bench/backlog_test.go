//go:build unix

package bench

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

type backlogEvent struct{ Account, Note string }

var backlogEvents = service.JSON("events", func(e backlogEvent) string { return e.Account })

// sendBacklog creates the topic of backlogEvents, and sends n of them in full batches.
func sendBacklog(b *testing.B, client *samsa.Client, partitions, n int, compression samsa.Compression) {
	require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: "events", Partitions: partitions}))
	recs := make([]samsa.Record, n)
	for i := range recs {
		var err error
		recs[i], err = backlogEvents.Record(backlogEvent{fmt.Sprint("account-", i%20_000), fmt.Sprintf("%060d", i)})
		require.NoError(b, err)
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{Compression: compression})
	require.NoError(b, err)
	_, err = producer.SendAll(b.Context(), recs)
	require.NoError(b, err)
	require.NoError(b, producer.Close())
}

// BenchmarkReadBacklog reads a million records with a loop that does nothing.
//
//	go test ./internal/test/bench -run - -bench ReadBacklog -benchtime 10x
func BenchmarkReadBacklog(b *testing.B) {
	const records = 1_000_000
	for _, compression := range []samsa.Compression{samsa.NoCompression, samsa.Zstd} {
		for _, partitions := range []int{1, 16, 64} {
			b.Run(fmt.Sprintf("%v/%d partitions", compression, partitions), func(b *testing.B) {
				client := samsatest.Start(b, 1).Client()
				sendBacklog(b, client, partitions, records, compression)
				measureReads(b, client, partitions, records, 0)
			})
		}
	}
}

// BenchmarkTurns reads backlogs in the ways that switch most often between partitions or batches.
//
//	go test ./internal/test/bench -run - -bench Turns -benchtime 10x
func BenchmarkTurns(b *testing.B) {
	const records = 300_000
	for _, partitions := range []int{1, 16, 64, 1000} {
		for _, batches := range []string{"full", "single"} {
			for _, pollSize := range []int{0, 500} {
				b.Run(fmt.Sprintf("%d partitions/%s batches/poll %d", partitions, batches, pollSize), func(b *testing.B) {
					client := samsatest.Start(b, 1).Client()
					if batches == "full" {
						sendBacklog(b, client, partitions, records, samsa.NoCompression)
					} else {
						sendOneByOne(b, client, partitions, records)
					}
					measureReads(b, client, partitions, records, pollSize)
				})
			}
		}
	}
}

// sendOneByOne is like sendBacklog, but each record is a batch.
func sendOneByOne(b *testing.B, client *samsa.Client, partitions, n int) {
	require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: "events", Partitions: partitions}))
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(b, err)
	value := make([]byte, 100)
	for i := range n {
		_, err := producer.Send(b.Context(), samsa.Record{Topic: "events", Partition: samsa.PartitionID(i % partitions), Value: value})
		require.NoError(b, err)
	}
	require.NoError(b, producer.Close())
}

// measureReads reports the CPU time for which a new consumer reads all events. It uses a loop if pollSize is 0.
func measureReads(b *testing.B, client *samsa.Client, partitions, records, pollSize int) {
	all := make([]samsa.TopicPartition, partitions)
	for i := range all {
		all[i] = samsa.TopicPartition{Topic: "events", Partition: samsa.PartitionID(i)}
	}
	began := cpuTime()
	for b.Loop() {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: all})
		require.NoError(b, err)
		if pollSize == 0 {
			loopOver(b, consumer, records)
		} else {
			pollAll(b, consumer, records, pollSize)
		}
		require.NoError(b, consumer.Close())
	}
	b.ReportMetric(float64(cpuTime()-began)/float64(b.N*records), "cpu-ns/rec")
}

func loopOver(b *testing.B, consumer *samsa.Consumer, records int) {
	for _, err := range consumer.Records(b.Context()) {
		if err != nil {
			b.Fatal(err)
		}
		records--
		if records == 0 {
			return
		}
	}
}

func pollAll(b *testing.B, consumer *samsa.Consumer, records, pollSize int) {
	for records > 0 {
		recs, err := consumer.Poll(b.Context(), pollSize)
		require.NoError(b, err)
		records -= len(recs)
	}
}

// BenchmarkSendBesideReplay sends 100 events per second to three brokers over TCP, first alone, and then
// while three instances of a new handler with state replay 202,000 events. All share this process's cores.
//
//	go test ./internal/test/bench -run - -bench SendBesideReplay -benchtime 1x -count 5
//
// While three instances replay on two cores, the median send over TCP takes 3 ms instead of 0.4.
func BenchmarkSendBesideReplay(b *testing.B) {
	const records = 202_000
	for b.Loop() {
		cluster := samsatest.SetupConfig(b, samsatest.Config{Dir: b.TempDir(), TCP: true})
		sendBacklog(b, cluster.Client(), 6, records, samsa.NoCompression)
		open := func(id samsa.BrokerID) *service.App {
			app, err := service.Open(b.Context(), service.Config{Client: cluster.Broker(id).Client(), Logger: slog.New(slog.DiscardHandler)})
			require.NoError(b, err)
			return app
		}
		web := open(1)
		web.Sends(backlogEvents)
		stops := []func(){cluster.Go(b, web.Run)}
		began := time.Now()
		alone := medianSendUntil(b, web, func() bool { return time.Since(began) > time.Second })

		var replayed atomic.Int64
		count := func(_ context.Context, _ backlogEvent, n *int) error {
			*n++
			replayed.Add(1)
			return nil
		}
		for _, id := range cluster.Brokers() {
			app := open(id)
			service.HandleState(app, "statistics", backlogEvents, service.JSONState[int]("counts"), count)
			stops = append(stops, cluster.Go(b, app.Run))
		}
		for replayed.Load() == 0 {
			time.Sleep(time.Millisecond)
		}
		began = time.Now()
		beside := medianSendUntil(b, web, func() bool { return replayed.Load() >= records })
		b.ReportMetric(time.Since(began).Seconds(), "replay-s")
		b.ReportMetric(alone.Seconds()*1e3, "alone-ms")
		b.ReportMetric(beside.Seconds()*1e3, "beside-ms")
		for _, stop := range stops {
			stop()
		}
	}
}

// medianSendUntil starts a send every 10 ms, and returns their median time.
func medianSendUntil(b *testing.B, app *service.App, done func() bool) time.Duration {
	var (
		sends sync.WaitGroup
		mu    sync.Mutex
		times []time.Duration
	)
	send := func() {
		began := time.Now()
		assert.NoError(b, backlogEvents.Send(b.Context(), app, backlogEvent{Account: began.String()}))
		mu.Lock()
		defer mu.Unlock()
		times = append(times, time.Since(began))
	}
	sends.Go(send)
	for !done() {
		time.Sleep(10 * time.Millisecond)
		sends.Go(send)
	}
	sends.Wait()
	slices.Sort(times)
	return times[len(times)/2]
}
