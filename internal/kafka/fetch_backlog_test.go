package kafka

import (
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFetchSessionReturnsLivePartitionBeforeBacklogs(t *testing.T) {
	const partitions, live = 9, 8
	withWireFixture(t, 1, func(t *testing.T, w *wireFixture) {
		require.NoError(t, w.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "b", Partitions: partitions}))
		produce := func(n int32, records int) {
			var b log.Builder
			for range records {
				b.Append(0, nil, []byte("x"), nil)
			}
			req := produceRequest(-1, n, b.Build())
			req.Topics[0].Topic = "b"
			w.send(req)
			require.Zero(t, w.receiveProduce().ErrorCode)
			synctest.Wait()
		}
		f := &testFetcher{wireFixture: w, epoch: initialSessionEpoch, offsets: make([]int64, partitions)}
		listed := make([]int64, partitions)
		fetch := func() { // lists the partitions that have moved, and has space for one large batch
			topic := kmsg.FetchRequestTopic{Topic: "b"}
			for n, offset := range f.offsets {
				if f.epoch == initialSessionEpoch || offset != listed[n] {
					topic.Partitions = append(topic.Partitions, kmsg.FetchRequestTopicPartition{Partition: int32(n), FetchOffset: offset, PartitionMaxBytes: 3000})
				}
			}
			copy(listed, f.offsets)
			f.send(&kmsg.FetchRequest{Version: 8, MaxBytes: 3000, SessionID: f.session, SessionEpoch: f.epoch, Topics: []kmsg.FetchRequestTopic{topic}})
			f.finishFetch()
		}
		fetch()
		for range 4 {
			for n := range int32(live) {
				produce(n, 300)
			}
		}
		fetch()
		for sent := range int64(3) {
			produce(live, 1)
			fetches := 0
			for ; f.offsets[live] == sent && fetches < 50; fetches++ {
				fetch()
			}
			require.LessOrEqual(t, fetches, 2)
		}
	})
}
