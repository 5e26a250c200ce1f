package kafka

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/sasl"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestPipelineAppendsDuringFsyncAndRespondsInOrder(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		release := f.holdSyncs()
		defer release()
		f.send(
			produceRequest(-1, 0, batchOf("all")),
			produceRequest(-1, 0, []byte("malformed")),
			produceRequest(0, 0, batchOf("none")),
			produceRequest(-1, 99, batchOf("unknown partition")),
			produceRequest(1, 0, batchOf("leader")),
			&kmsg.ListOffsetsRequest{Version: 1, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: "a", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}},
			}},
			produceRequest(-1, 0, batchOf("last")),
		)
		f.expectLogEnd(4)
		require.NoError(t, f.socket.SetReadDeadline(time.Now().Add(time.Millisecond)))
		_, err := f.socket.Read(make([]byte, 1))
		require.True(t, isTimeout(err), "a response has preceded the fsync")
		require.NoError(t, f.socket.SetReadDeadline(time.Time{}))

		release()
		f.expectOffset(1)
		require.Equal(t, errcode.InvalidRecord, f.receiveProduce().ErrorCode)
		require.Equal(t, errcode.UnknownTopicOrPartition, f.receiveProduce().ErrorCode)
		f.expectOffset(3)
		require.EqualValues(t, 4, f.receive().(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset)
		f.expectOffset(4)
		require.Equal(t, []string{"first", "all", "none", "leader", "last"}, f.fetchValues(5))
	})
}

func TestPipelineRetriesInOrderAtNewLeader(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		f.Isolate(f.leader)
		want := []string{"first"}
		for i := range int32(4) {
			want = append(want, largeValue(byte(i)))
			f.send(produceRequest(-1, 0, idempotentBatchOf(i, want[i+1])))
		}
		for leader := f.leader; leader == f.leader; time.Sleep(100 * time.Millisecond) {
			leader, _ = f.Leader(t.Context(), "a", 0)
		}
		f.Heal()
		time.Sleep(time.Second)
		want = append(want, "not idempotent") // the leader would accept it out of order
		f.send(produceRequest(-1, 0, batchOf(want[5])))
		f.expectOffset(1, 2, 3, 4, 5)
		require.Equal(t, want, f.fetchValues(6))
	})
}

func TestPipelineDrainsAfterMetadataChange(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		resume := f.pauseFollower()
		f.send(produceRequest(-1, 0, batchOf("1")), produceRequest(-1, 0, batchOf("2")))
		f.expectLogEnd(3)
		outdated := f.listener.router.View.Outdated()
		go func() { _ = f.Broker(f.leader).Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "b"}) }()
		synctest.Wait()
		require.True(t, outdated.Load())
		f.send(produceRequest(-1, 0, batchOf("3")))
		f.expectLogEnd(3)
		resume()
		f.expectOffset(1, 2, 3)
	})
}

func TestForwardedBatchKeepsItsOrderAndItsBuffer(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		other, err := f.Leader(t.Context(), "a", 1)
		require.NoError(t, err)
		require.NotEqual(t, f.leader, other)
		f.Delay(f.leader, other, 50*time.Millisecond)
		f.send(produceRequest(0, 1, batchOf(largeValue(1))), produceRequest(-1, 0, batchOf("local")))
		f.expectLogEnd(1)
		f.Heal() // the next batch would overtake the delayed one
		f.send(produceRequest(-1, 1, batchOf(largeValue(2))))
		f.expectOffset(1, 1)
		_, idle := f.memoryUse()
		require.Zero(t, idle)
	})
}

func TestPipelinedRequestsTimeOutWithoutReusingBuffers(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		defer f.pauseFollower()()
		began := time.Now()
		for range 3 {
			req := produceRequest(-1, 0, batchOf(largeValue(1)))
			req.TimeoutMillis = 100
			f.send(req)
		}
		for range 3 {
			require.Equal(t, errcode.RequestTimedOut, f.receiveProduce().ErrorCode)
		}
		require.Equal(t, 100*time.Millisecond, time.Since(began).Round(time.Millisecond))
		reserved, idle := f.memoryUse()
		require.Zero(t, reserved+idle)
	})
}

func TestReauthenticationWaitsForPipeline(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		logins := make(chan string, 2)
		f.connect(Config{Plain: true, VerifyToken: func(_ context.Context, token string) (sasl.Identity, error) {
			logins <- token
			return sasl.Identity{User: "shop"}, nil
		}}, memoryBudgetBytes)
		login := []kmsg.Request{
			&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: sasl.MechanismOAuthBearer},
			&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("n,,\x01auth=Bearer token\x01\x01")},
		}
		expectLogin := func() {
			require.Zero(t, f.receive().(*kmsg.SASLHandshakeResponse).ErrorCode)
			require.Zero(t, f.receive().(*kmsg.SASLAuthenticateResponse).ErrorCode)
		}
		f.send(login...)
		expectLogin()
		release := f.holdSyncs()
		defer release()
		f.send(produceRequest(-1, 0, batchOf("1")), login[0], login[1], produceRequest(-1, 0, batchOf("2")))
		require.Len(t, logins, 1)
		release()
		f.expectOffset(1)
		expectLogin()
		f.expectOffset(2)
	})
}

func TestPipelineRespondsBeforeBadRequestClosesConnection(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		release := f.holdSyncs()
		defer release()
		f.send(produceRequest(-1, 0, batchOf("1")), &kmsg.ProduceRequest{Version: minProduceVersion - 1})
		release()
		f.expectOffset(1)
		_, err := f.socket.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
	})
}

func TestPipelineIsCanceledWhenResponseCannotBeSent(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		defer f.holdSyncs()()
		first := produceRequest(-1, 0, batchOf("1"))
		first.TimeoutMillis = 100
		f.send(first, produceRequest(-1, 0, batchOf("2")))
		require.NoError(t, f.socket.Close())
		time.Sleep(200 * time.Millisecond)
		reserved, _ := f.memoryUse()
		require.Zero(t, reserved)
	})
}

func TestPipelineIsBoundedAndDoesNotDelayClose(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		defer f.holdSyncs()()
		began := time.Now()
		for range maxPipelinedRequests + 5 {
			f.send(produceRequest(-1, 0, batchOf("small")))
		}
		f.expectLogEnd(1 + maxPipelinedRequests)

		const budget = 200 << 10
		f.connect(Config{}, budget)
		require.Zero(t, time.Since(began))
		for range 10 {
			f.send(produceRequest(-1, 0, batchOf(largeValue(1))))
		}
		const perRequest = 8<<10 + 2*(memoryPerProduceElement+memoryPerPartitionWrite)
		const requests = budget/2/perRequest + 1
		reserved, _ := f.memoryUse()
		require.Equal(t, requests*perRequest, reserved)
		f.expectLogEnd(1 + maxPipelinedRequests + requests)
	})
}

func TestProduceReusesBuffersWithoutChangingStoredRecords(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		want := []string{"first"}
		for i := range int64(4) {
			want = append(want, largeValue(byte(i)))
			f.send(produceRequest(-1, 0, batchOf(want[i+1])))
			f.expectOffset(i + 1)
			reserved, idle := f.memoryUse()
			require.Zero(t, reserved)
			require.Equal(t, 8<<10, idle)
		}
		require.Equal(t, want, f.fetchValues(5))
	})
}

// A listener also stands in for the brokers that have none, so one request may have both kinds.
func TestForwardedBatchDoesNotWaitForLocalBatchOfSameRequest(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		other, err := f.Leader(t.Context(), "a", 1)
		require.NoError(t, err)
		f.Delay(f.leader, other, 10*time.Millisecond)
		defer f.holdSyncs()()
		req := produceRequest(1, 0, batchOf("local"))
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: 1, Records: batchOf("forwarded")})
		req.TimeoutMillis = 1000
		f.send(req)
		got := f.receive().(*kmsg.ProduceResponse).Topics[0].Partitions
		require.Equal(t, errcode.RequestTimedOut, got[0].ErrorCode)
		require.Zero(t, got[1].ErrorCode)
	})
}
