package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// A sessionFetcher sends the fetches of one session over one connection.
type sessionFetcher struct {
	t      *testing.T
	broker *kgo.Broker
	req    *kmsg.FetchRequest
}

func newSessionFetcher(t *testing.T, cluster *kafkatest.Cluster, version int16) *sessionFetcher {
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.MaxBytes, r.MaxWaitMillis, r.MinBytes, r.SessionEpoch = version, 1<<20, 200, 1, 0
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Fetch), version)
	return &sessionFetcher{t, newKafkaClient(t, cluster.Addr(), kgo.MaxVersions(versions)).SeedBrokers()[0], r}
}

// addPartitions adds partitions of topic "a" to the next request, to be read from the given offset.
func (f *sessionFetcher) addPartitions(id [16]byte, from int64, ns ...int32) {
	x := kmsg.NewFetchRequestTopic()
	x.Topic, x.TopicID = "a", id
	for _, n := range ns {
		y := kmsg.NewFetchRequestTopicPartition()
		y.Partition, y.FetchOffset, y.PartitionMaxBytes = n, from, 1<<20
		x.Partitions = append(x.Partitions, y)
	}
	f.req.Topics = append(f.req.Topics, x)
}

// fetch sends the next request of the session, and summarizes the response: "0:3" means three
// records of partition 0.
func (f *sessionFetcher) fetch() string {
	f.t.Helper()
	resp, err := f.broker.RetriableRequest(contextWithTimeout(f.t, 20*time.Second), f.req)
	require.NoError(f.t, err)
	a := resp.(*kmsg.FetchResponse)
	if a.ErrorCode != 0 {
		return kerr.ErrorForCode(a.ErrorCode).(*kerr.Error).Message
	}
	f.req.Topics, f.req.ForgottenTopics = nil, nil
	if f.req.SessionID = a.SessionID; a.SessionID > 0 {
		f.req.SessionEpoch++
	}
	got := ""
	for _, x := range a.Topics {
		for _, p := range x.Partitions {
			n := 0
			for b := p.RecordBatches; len(b) > 0; {
				batch := kmsg.NewRecordBatch()
				require.NoError(f.t, batch.ReadFrom(b))
				n += int(batch.NumRecords)
				b = b[12+batch.Length:]
			}
			if got += fmt.Sprintf("%d:%d ", p.Partition, n); p.ErrorCode != 0 {
				got += kerr.ErrorForCode(p.ErrorCode).(*kerr.Error).Message + " "
			}
		}
	}
	return got
}

// newRecordWriter returns a function that appends a record to a partition of topic "a".
func newRecordWriter(t testing.TB, cluster *kafkatest.Cluster) func(n int) {
	p, err := cluster.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return func(n int) {
		t.Helper()
		_, err := p.Send(t.Context(), samsa.Record{Topic: "a", Partition: samsa.PartitionID(n), Value: []byte("x")})
		require.NoError(t, err)
	}
}

func TestFetchSessionReturnsOnlyChangedPartitions(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		for _, version := range []int16{7, 12, 13, 17} {
			t.Run(fmt.Sprintf("%d brokers, version %d", brokers, version), func(t *testing.T) {
				cluster := kafkatest.Start(t, brokers)
				require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 4}))
				topics, err := kadm.NewClient(newKafkaClient(t, cluster.Addr())).ListTopics(t.Context(), "a")
				require.NoError(t, err)
				id, put := [16]byte(topics["a"].ID), newRecordWriter(t, cluster)
				f := newSessionFetcher(t, cluster, version)
				f.addPartitions(id, 0, 0, 1, 2, 3)
				require.Equal(t, "0:0 1:0 2:0 3:0 ", f.fetch(), "the first response has all partitions")
				session := f.req.SessionID
				require.Positive(t, session)
				require.Empty(t, f.fetch(), "later responses have only changes")
				put(2)
				require.Equal(t, "2:1 ", f.fetch())
				require.Equal(t, "2:1 ", f.fetch(), "the client has not advanced its offset")
				f.addPartitions(id, 1, 2)
				require.Empty(t, f.fetch())
				put(1)
				put(3)
				x := kmsg.NewFetchRequestForgottenTopic()
				x.Topic, x.TopicID, x.Partitions = "a", id, []int32{1}
				f.req.ForgottenTopics = append(f.req.ForgottenTopics, x)
				require.Equal(t, "3:1 ", f.fetch(), "partition 1 is forgotten")
				f.addPartitions(id, 1, 3)
				f.addPartitions(id, 5, 0)
				f.addPartitions(id, 0, 7)
				require.Contains(t, f.fetch(), "7:0 UNKNOWN_TOPIC_OR_PARTITION")
				require.Equal(t, session, f.req.SessionID)

				f.req.SessionEpoch++
				require.Equal(t, "INVALID_FETCH_SESSION_EPOCH", f.fetch())
				f.req.SessionID++
				require.Equal(t, "FETCH_SESSION_ID_NOT_FOUND", f.fetch())
				f.req.SessionID, f.req.SessionEpoch = session, 0
				f.addPartitions(id, 1, 3)
				require.Equal(t, "3:0 ", f.fetch())
				require.NotEqual(t, session, f.req.SessionID)
				f.req.SessionEpoch = -1
				f.addPartitions(id, 0, 3)
				require.Equal(t, "3:1 ", f.fetch())
				require.Zero(t, f.req.SessionID)
			})
		}
	}
}

func TestFetchSessionSurvivesLeaderFailovers(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr(), kgo.ConsumeTopics("a"))
	createReplicatedTopic(t, cl, "a", 30)
	ctx, seen := contextWithTimeout(t, 30*time.Second), make(map[string]bool)
	for round := 1; round <= 3; round++ {
		produceNumberedRecords(t, cl, "a", 200*(round-1), 200*round)
		for len(seen) < 200*round {
			fs := cl.PollFetches(ctx)
			require.NoError(t, fs.Err())
			fs.EachRecord(func(r *kgo.Record) {
				require.False(t, seen[string(r.Key)], "record %s was delivered twice", r.Key)
				seen[string(r.Key)] = true
			})
		}
		leader, err := cluster.Leader(ctx, "a", samsa.PartitionID(round))
		require.NoError(t, err)
		require.NoError(t, cluster.Kill(leader))
		require.NoError(t, cluster.Restart(ctx, leader))
		require.NoError(t, cluster.WaitISR(ctx, "a", 3))
	}
}
