package service

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

// A replayedTopic is the topic "events", which begins with two partitions.
type replayedTopic struct {
	*testing.T
	client *samsa.Client
	sent   int64
}

func (r *replayedTopic) openCluster() {
	broker, err := samsa.Open(r.Context(), samsa.Config{InMemory: true})
	require.NoError(r, err)
	r.Cleanup(func() { require.NoError(r, broker.Close()) })
	r.client = broker.Client()
}

func (r *replayedTopic) sendWith(partitioner samsa.Partitioner) {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{Partitioner: partitioner})
	require.NoError(r, err)
	for i := range 10 {
		_, err := producer.Send(r.Context(), samsa.Record{Topic: "events", Key: fmt.Append(nil, i), Value: []byte(`"event"`)})
		require.NoError(r, err)
		r.sent++
	}
	require.NoError(r, producer.Close())
}

func (r *replayedTopic) send() { r.sendWith(nil) }

func (r *replayedTopic) sendToFirstPartition() { r.sendWith(samsa.Manual) }

func (r *replayedTopic) grow() { require.NoError(r, r.client.AddPartitions(r.Context(), "events", 4)) }

func (r *replayedTopic) restore() {
	store := storetest.Memory()
	_, err := backup.Once(r.Context(), r.client, store, backup.Config{})
	require.NoError(r, err)
	r.openCluster()
	_, err = backup.Restore(r.Context(), r.client, store, backup.RestoreConfig{})
	require.NoError(r, err)
}

func TestReplayOfATopicThatHasGainedPartitionsWarnsOnce(t *testing.T) {
	sample.Heavy(t)
	type steps []func(*replayedTopic)
	send, grow, restore := (*replayedTopic).send, (*replayedTopic).grow, (*replayedTopic).restore
	misplace := (*replayedTopic).sendToFirstPartition
	events, state := JSON[string]("events", nil), JSONState[int]("counts")
	for name, test := range map[string]struct {
		before, after steps // the start of the App
		warnings      int
	}{
		"grown":               {before: steps{send, grow, send}, warnings: 1},
		"grown and restored":  {before: steps{send, grow, send, restore}, warnings: 1},
		"restored":            {before: steps{send, restore}},
		"grown while empty":   {before: steps{grow, send}},
		"another partitioner": {before: steps{misplace}},
		"no replay":           {before: steps{send}, after: steps{grow, misplace}},
	} {
		for _, kind := range []string{"handler", "process"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := &replayedTopic{T: t}
					r.openCluster()
					require.NoError(t, r.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "events", Partitions: 2}))
					for _, step := range test.before {
						step(r)
					}
					f := openFixture(t, Config{Client: r.client})
					var calls atomic.Int64
					count := func(context.Context, string, *int) error {
						calls.Add(1)
						return nil
					}
					if kind == "process" {
						On(NewProcess(f.App, "project", state), events, nil, count)
					} else {
						HandleState(f.App, "project", events, state, count)
					}
					stop := f.goRun()
					time.Sleep(time.Minute)
					for _, step := range test.after {
						step(r)
					}
					time.Sleep(time.Minute)
					require.NoError(t, stop())
					require.Equal(t, r.sent, calls.Load())
					require.Equal(t, test.warnings, strings.Count(f.logged(), "may be applied out of order"), f.logged())
				})
			})
		}
	}
}
