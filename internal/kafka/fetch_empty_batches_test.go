package kafka

import (
	"slices"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/internal/kafka/compacttest"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Every fetch must advance the client, even one that does not wait and has no space for a second
// batch.
func TestFetchReadsPastEmptyBatches(t *testing.T) {
	c := newTestConn(t, Config{Client: compacttest.OpenBrokerWithCompactedTopic(t).Client()})
	for _, maxBytes := range []int32{1, 1 << 20} {
		for _, epoch := range []int32{sessionlessEpoch, initialSessionEpoch} {
			for start := range int64(compacttest.EndOffset) {
				req := &kmsg.FetchRequest{Version: 11, MaxBytes: maxBytes, SessionEpoch: epoch}
				got := []int64{}
				for at := start; at < compacttest.EndOffset; {
					data := fetchCompactedTopic(t, c, req, at)
					require.NotEmpty(t, data, "offset %d", at)
					for len(data) > 0 {
						b, rest, err := log.SplitBatch(data)
						require.NoError(t, err)
						require.NoError(t, b.Check())
						require.Positive(t, b.Count())
						for rec, err := range b.Records() {
							require.NoError(t, err)
							if b.Control() {
								require.EqualValues(t, compacttest.EndOffset-1, rec.Offset)
							} else if int64(rec.Offset) >= at {
								got = append(got, int64(rec.Offset))
							}
						}
						at, data = int64(b.Next()), rest
					}
				}
				require.Equal(t, slices.DeleteFunc(compacttest.RemainingOffsets(), func(o int64) bool { return o < start }), got)
			}
		}
	}
	kafkaGo := &kmsg.FetchRequest{Version: 10, MaxBytes: 1, SessionEpoch: sessionlessEpoch}
	require.Empty(t, fetchCompactedTopic(t, c, kafkaGo, compacttest.EndOffset-2), "this client would deliver the marker")
}

func TestFetchInsideTheGapOfARestoreReachesTheEndAndThenTheNextRecord(t *testing.T) {
	client := compacttest.OpenBrokerWithCompactedTopic(t).Client()
	c := newTestConn(t, Config{Client: client})
	gaptest.Append(t, client, compacttest.Topic)
	const end = compacttest.EndOffset + gaptest.Size
	requireFetchReturns := func(last log.Offset, control bool) {
		for _, epoch := range []int32{sessionlessEpoch, initialSessionEpoch} {
			b := log.Batch(fetchCompactedTopic(t, c, &kmsg.FetchRequest{Version: 11, MaxBytes: 1, SessionEpoch: epoch}, compacttest.EndOffset+7))
			require.NoError(t, b.Check())
			require.Equal(t, last, b.First())
			require.Equal(t, control, b.Control())
		}
	}
	requireFetchReturns(end-1, true)
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(t.Context(), compacttest.Record("new", 0))
	require.NoError(t, err)
	requireFetchReturns(end, false)
}

// fetchCompactedTopic fetches the compacted topic from an offset, and advances the session epoch in
// req.
func fetchCompactedTopic(t *testing.T, c *conn, req *kmsg.FetchRequest, offset int64) []byte {
	t.Helper()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: compacttest.Topic, Partitions: []kmsg.FetchRequestTopicPartition{
		{FetchOffset: offset, PartitionMaxBytes: req.MaxBytes, CurrentLeaderEpoch: -1},
	}}}
	resp := c.handleFetch(t.Context(), req).(*kmsg.FetchResponse)
	if req.SessionEpoch != sessionlessEpoch {
		req.SessionID, req.SessionEpoch = resp.SessionID, req.SessionEpoch+1
	}
	require.Len(t, resp.Topics, 1)
	require.Zero(t, resp.Topics[0].Partitions[0].ErrorCode)
	return resp.Topics[0].Partitions[0].RecordBatches
}
