package kafka

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A joinReader reads partition 0 of several topics in a session. Like the Java consumer, it lists only the
// partitions whose position has changed, and applies a response in order.
type joinReader struct {
	*wireFixture
	topics           []string
	isolation        int8
	session, epoch   int32
	listed, position map[string]int64
	end              map[string]int64   // as the responses have reported it
	onRecords        func(topic string) // called after the records of a topic have been applied
}

// withJoinReader opens a session whose responses are filled by backlogs, while "orders" and "prices" are empty.
func withJoinReader(t *testing.T, run func(*testing.T, *joinReader)) {
	for _, remote := range []bool{false, true} {
		for isolation := range int8(2) {
			t.Run(fmt.Sprintf("remote=%v,isolation=%d", remote, isolation), func(t *testing.T) {
				withWireFixture(t, 2, func(t *testing.T, w *wireFixture) {
					r := &joinReader{
						wireFixture: w, topics: []string{"orders", "prices", "b0", "b1", "b2", "b3", "b4", "b5"}, isolation: isolation,
						listed: map[string]int64{}, position: map[string]int64{}, end: map[string]int64{}, onRecords: func(string) {},
					}
					r.createTopics(remote)
					for _, topic := range r.topics[2:] {
						for range 20 {
							r.produce(topic, 300, 200)
						}
					}
					r.fetch()
					r.fetch()
					run(t, r)
				})
			})
		}
	}
}

// createTopics gives all topics one leader, which is the listener's broker unless remote is set.
func (r *joinReader) createTopics(remote bool) {
	leader := r.leader
	if remote {
		leader = 3 - r.leader
	}
	for _, topic := range r.topics {
		require.NoError(r.t, r.Client().CreateTopic(r.t.Context(), samsa.TopicConfig{Name: topic, Partitions: 1, Replicas: 2}))
		require.NoError(r.t, r.WaitISR(r.t.Context(), topic, 2))
		require.NoError(r.t, r.Client().TransferLeader(r.t.Context(), topic, 0, leader))
	}
}

// produce appends one batch, with a later timestamp than all before.
func (r *joinReader) produce(topic string, records, valueBytes int) {
	time.Sleep(time.Millisecond)
	var b log.Builder
	for range records {
		b.Append(time.Now().UnixMilli(), nil, make([]byte, valueBytes), nil)
	}
	req := produceRequest(-1, 0, b.Build())
	req.Topics[0].Topic = topic
	r.send(req)
	require.Zero(r.t, r.receiveProduce().ErrorCode)
	synctest.Wait()
}

// fetch has space for two batches of a backlog. It returns the topics that the response names without records.
func (r *joinReader) fetch() (onlyEnds []string) {
	req := &kmsg.FetchRequest{Version: 8, MaxBytes: 150_000, IsolationLevel: r.isolation, SessionID: r.session, SessionEpoch: r.epoch}
	for _, topic := range r.topics {
		if r.epoch == initialSessionEpoch || r.listed[topic] != r.position[topic] {
			r.listed[topic] = r.position[topic]
			part := kmsg.FetchRequestTopicPartition{FetchOffset: r.position[topic], PartitionMaxBytes: 70_000}
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{part}})
		}
	}
	r.send(req)
	resp := r.receive().(*kmsg.FetchResponse)
	require.NotZero(r.t, resp.SessionID)
	r.session, r.epoch = resp.SessionID, r.epoch+1
	seen := make(map[string]bool)
	for _, topic := range resp.Topics {
		require.False(r.t, seen[topic.Topic], "%s is in the response twice", topic.Topic)
		seen[topic.Topic] = true
		p := topic.Partitions[0]
		require.Zero(r.t, p.ErrorCode)
		require.Equal(r.t, p.HighWatermark, p.LastStableOffset)
		r.end[topic.Topic] = p.HighWatermark
		if len(p.RecordBatches) == 0 {
			onlyEnds = append(onlyEnds, topic.Topic)
			continue
		}
		_, next := dropEmptyBatches(p.RecordBatches, log.Offset(p.HighWatermark), true)
		r.position[topic.Topic] = int64(next)
		r.onRecords(topic.Topic)
	}
	return onlyEnds
}

func (r *joinReader) fetchUntil(topic string, offset int64) {
	for range 20 {
		if r.position[topic] >= offset {
			return
		}
		r.fetch()
	}
	require.FailNow(r.t, "records do not arrive", topic)
}

func TestFetchSessionReportsPricesBeforeALaterOrder(t *testing.T) {
	sample.Heavy(t)
	withJoinReader(t, func(t *testing.T, r *joinReader) {
		var prices int64
		r.onRecords = func(topic string) {
			if topic == "orders" {
				lag := r.end["prices"] - r.position["prices"]
				require.True(t, lag > 0 || r.position["prices"] == prices, "the client has %d of %d prices, and no lag", r.position["prices"], prices)
			}
		}
		for i, records := range []int{1, 100, 100, 300, 300, 1, 100, 300} { // live, bursts and backlogs
			r.produce("prices", records, min(66_000/records, 660))
			prices += int64(records)
			r.produce("orders", 1, 10)
			r.fetchUntil("orders", int64(i+1))
			require.Equal(t, prices, r.end["prices"])
		}
		r.fetchUntil("prices", prices)
	})
}

func TestFetchSessionReportsEachMovedEndOnce(t *testing.T) {
	sample.Heavy(t)
	withJoinReader(t, func(t *testing.T, r *joinReader) {
		backlogs := r.topics[2:]
		for _, topic := range backlogs {
			r.produce(topic, 1, 1)
		}
		r.onRecords = func(string) {
			for _, topic := range backlogs {
				require.Greater(t, r.end[topic], r.position[topic])
			}
		}
		require.GreaterOrEqual(t, len(r.fetch()), 4)
		for _, topic := range backlogs {
			require.EqualValues(t, 6001, r.end[topic])
		}
		require.LessOrEqual(t, len(r.fetch()), 1, "only a partition whose records exceed the response's limit")
	})
}

func TestFetchSessionReportsEndOfAddedPartitionBeforeRecords(t *testing.T) {
	sample.Heavy(t)
	withJoinReader(t, func(t *testing.T, r *joinReader) {
		require.NoError(t, r.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "added", Partitions: 1}))
		r.produce("added", 300, 200)
		r.topics = append(r.topics, "added")
		r.listed["added"] = -1
		r.onRecords = func(string) { require.EqualValues(t, 300, r.end["added"]) }
		r.fetch()
	})
}

func TestSessionResponsePutsUnexpectedRecordsFirstByAge(t *testing.T) {
	part := func(index int32, reportedEnd log.Offset, timestamp int64) *sessionPartition {
		var b log.Builder
		b.Append(timestamp, nil, nil, nil)
		p := &sessionPartition{index: index, reportedEnd: reportedEnd, records: b.Build()}
		p.readRequest.From = 5
		return p
	}
	parts := []*sessionPartition{part(3, 6, 10), part(2, 5, 30), part(1, 5, 20), {index: 0}}
	slices.SortStableFunc(parts, compareInResponse)
	for i, p := range parts {
		require.EqualValues(t, i, p.index)
	}
}
