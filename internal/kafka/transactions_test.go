package kafka

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A testProducer builds the requests of a transactional producer, for partition 0 of the topic "a" and
// the group "g".
type testProducer struct {
	txn.Identity
	name string
}

func (p testProducer) init() *kmsg.InitProducerIDRequest {
	return &kmsg.InitProducerIDRequest{Version: 5, TransactionalID: &p.name, TransactionTimeoutMillis: 600_000, ProducerID: noProducer, ProducerEpoch: noProducer}
}

func (p testProducer) addPartition() *kmsg.AddPartitionsToTxnRequest {
	return &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "a", Partitions: []int32{0}}},
	}
}

func (p testProducer) addOffsets() *kmsg.AddOffsetsToTxnRequest {
	return &kmsg.AddOffsetsToTxnRequest{Version: 4, TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: "g"}
}

// produce returns the first batch of an epoch.
func (p testProducer) produce() *kmsg.ProduceRequest {
	var b log.Builder
	b.Identify(p.ID, p.Epoch, 0)
	b.SetTransactional()
	b.Append(time.Now().UnixMilli(), nil, []byte(p.name), nil)
	req := produceRequest(-1, 0, b.Build())
	req.Version, req.TransactionID = 12, &p.name
	return req
}

func (p testProducer) commitOffset(version int16) *kmsg.TxnOffsetCommitRequest {
	return &kmsg.TxnOffsetCommitRequest{
		Version: version, TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: "g", Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "a", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}},
	}
}

func (p testProducer) commit(version int16) *kmsg.EndTxnRequest {
	return &kmsg.EndTxnRequest{Version: version, TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: true}
}

func (p testProducer) describe() *kmsg.DescribeTransactionsRequest {
	return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.name}}
}

func (p testProducer) marker(commit bool) *kmsg.WriteTxnMarkersRequest {
	return &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: p.ID, ProducerEpoch: p.Epoch, Committed: commit, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "a", Partitions: []int32{0}}},
	}}}
}

func describeProducersRequest() *kmsg.DescribeProducersRequest {
	return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "a", Partitions: []int32{0}}}}
}

// errorCodes returns the error codes anywhere in a response, without zeros.
func errorCodes(v reflect.Value) (codes []int16) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Struct:
		if f := v.FieldByName("ErrorCode"); f.IsValid() && !f.IsZero() {
			codes = append(codes, int16(f.Int()))
		}
		for _, field := range v.Fields() {
			codes = append(codes, errorCodes(field)...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			codes = append(codes, errorCodes(v.Index(i))...)
		}
	default:
	}
	return codes
}

// expect sends a request, checks the error codes of its response, and returns that.
func (f *wireFixture) expect(req kmsg.Request, codes ...int16) kmsg.Response {
	f.t.Helper()
	f.send(req)
	resp := f.receive()
	require.Equal(f.t, codes, errorCodes(reflect.ValueOf(resp)), "%s v%d", kmsg.NameForKey(req.Key()), req.GetVersion())
	return resp
}

func (f *wireFixture) initProducer(name string) testProducer {
	resp := f.expect(testProducer{name: name}.init()).(*kmsg.InitProducerIDResponse)
	return testProducer{txn.Identity{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}, name}
}

func (f *wireFixture) stateOf(p testProducer) string {
	return f.expect(p.describe()).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State
}

// delayMarkers adds a partition to the transaction, and kills the broker of its only replica until
// release is called.
func (f *wireFixture) delayMarkers(p testProducer) (release func()) {
	ctx, victim := f.t.Context(), f.leader%3+1
	f.expect(&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "b", NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(victim)}}},
	}}})
	add := p.addPartition()
	add.Topics[0].Topic = "b"
	f.expect(add)
	require.NoError(f.t, f.Kill(victim))
	time.Sleep(10 * time.Second) // for the failover of the other partitions
	return func() { require.NoError(f.t, f.Restart(ctx, victim)) }
}

// nameCoordinatedElsewhere returns a transactional ID whose coordinator is not the listener's broker.
func (f *wireFixture) nameCoordinatedElsewhere() (string, samsa.BrokerID) {
	t, err := f.listener.router.OffsetsTopic(f.t.Context())
	require.NoError(f.t, err)
	for i := 0; ; i++ {
		name := fmt.Sprint("p", i)
		leader, err := f.Leader(f.t.Context(), topics.Offsets, group.PartitionOf(name, len(t.Partitions)))
		require.NoError(f.t, err)
		if leader != f.leader {
			return name, leader
		}
	}
}

func TestTransactionErrorIsRetriableUnlessTheRefusalIsDefinite(t *testing.T) {
	retriable := []int16{errcode.CoordinatorNotAvailable, errcode.CoordinatorLoadInProgress, errcode.ConcurrentTransactions}
	for code := range partition.Code(500) {
		if code.Retriable() || code.OutcomeUnknown() {
			require.Contains(t, retriable, transactionError(&kmsg.EndTxnRequest{}, code), "%v", code)
			require.Contains(t, retriable[:2], txnOffsetCommitError(&kmsg.TxnOffsetCommitRequest{Version: 2}, code), "%v", code)
			require.Equal(t, errcode.CoordinatorNotAvailable, txnOffsetCommitError(&kmsg.TxnOffsetCommitRequest{Version: 1}, code), "%v", code)
		}
	}
}

func TestInitProducerIDRaisesTheEpochOnceWhileItRetries(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		p := f.initProducer("p")
		f.expect(p.produce())
		release := f.delayMarkers(p)
		f.send(p.init())
		time.Sleep(3 * txn.MaxWait)
		release()
		resp := f.receive().(*kmsg.InitProducerIDResponse)
		require.Zero(t, resp.ErrorCode)
		require.Equal(t, p.Epoch+1, resp.ProducerEpoch)
		all, err := f.listener.router.Transactions().List(t.Context(), txn.ListRequest{})
		require.NoError(t, err)
		require.Equal(t, `Kafka client "" at pipe`, all[0].Client)
	})
}

func TestEndTxnIsRepeatedOnlyIfItRaisesTheEpoch(t *testing.T) {
	for version, want := range map[int16][]int16{4: {errcode.CoordinatorNotAvailable}, 5: nil} {
		withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
			name, coordinator := f.nameCoordinatedElsewhere()
			p := f.initProducer(name)
			f.expect(p.produce())
			f.Pause(coordinator)
			f.send(p.commit(version))
			require.NoError(t, f.Kill(coordinator))
			require.Equal(t, want, errorCodes(reflect.ValueOf(f.receive())))
			time.Sleep(10 * time.Second)
			require.Equal(t, version == 4, f.stateOf(p) == "Ongoing")
			f.expect(p.commit(version))
		})
	}
}

func TestEndTxnWithUnknownOutcomeCanBeRetried(t *testing.T) {
	for _, version := range []int16{4, 5} {
		withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
			p := f.initProducer("p")
			f.expect(p.produce())
			release := f.holdSyncs()
			f.expect(p.commit(version), errcode.CoordinatorNotAvailable)
			release()
			f.expect(p.commit(version))
			require.Equal(t, "CompleteCommit", f.stateOf(p))
		})
	}
}

func TestProduceWaitsForTheMarkersOfThePreviousTransaction(t *testing.T) {
	withWireFixture(t, 3, func(_ *testing.T, f *wireFixture) {
		p := f.initProducer("p")
		f.expect(p.produce())
		release := f.delayMarkers(p)
		p.Epoch = f.expect(p.commit(5)).(*kmsg.EndTxnResponse).ProducerEpoch
		f.send(p.produce())
		time.Sleep(3 * txn.MaxWait)
		release()
		f.expectOffset(3)
	})
}

func TestTxnOffsetCommitWaitsForAnotherTransaction(t *testing.T) {
	withWireFixture(t, 1, func(_ *testing.T, f *wireFixture) {
		p, q := f.initProducer("p"), f.initProducer("q")
		f.expect(p.commitOffset(5))
		f.expect(q.addOffsets())
		f.expect(q.commitOffset(1), errcode.CoordinatorNotAvailable)
		f.expect(p.commit(5))
		f.expect(q.commitOffset(1))
	})
}

func TestTransactionRequestsCheckPermissions(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		p, other := f.initProducer("p"), f.initProducer("other")
		deny := func(denied ...samsa.Request) {
			f.connect(Config{Authorize: func(r samsa.Request) error {
				if slices.ContainsFunc(denied, func(d samsa.Request) bool { d.Peer = r.Peer; return reflect.DeepEqual(d, r) }) {
					return errors.New("denied")
				}
				return nil
			}}, memoryBudgetBytes)
		}
		find := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorType: coordinatorTypeTransaction, CoordinatorKey: p.name}

		deny(samsa.Request{Operation: samsa.OpTransact, Transaction: p.name}, samsa.Request{Operation: samsa.OpTransact}, samsa.Request{Operation: samsa.OpDescribe})
		generated := testProducer{name: txn.RandomNamePrefix + "x"}
		for _, req := range []kmsg.Request{find, p.init(), generated.init(), p.addPartition(), p.addOffsets(), p.produce(), p.commitOffset(5), p.commit(5), p.describe()} {
			f.expect(req, errcode.TransactionalIDAuthFailed)
		}
		listed := f.expect(&kmsg.ListTransactionsRequest{}).(*kmsg.ListTransactionsResponse).TransactionStates
		require.Len(t, listed, 1)
		require.Equal(t, other.name, listed[0].TransactionalID)

		deny(samsa.Request{Operation: samsa.OpWrite, Topic: "a"}, samsa.Request{Operation: samsa.OpJoin, Group: "g"}, samsa.Request{Operation: samsa.OpOperate})
		f.expect(p.addPartition(), errcode.TopicAuthorizationFailed)
		f.expect(p.produce(), errcode.TopicAuthorizationFailed)
		f.expect(p.addOffsets(), errcode.GroupAuthorizationFailed)
		f.expect(p.commitOffset(5), errcode.GroupAuthorizationFailed)
		f.expect(p.marker(false), errcode.ClusterAuthorizationFailed)
		require.Equal(t, "Empty", f.stateOf(p))

		deny(samsa.Request{Operation: samsa.OpRead, Topic: "a"}, samsa.Request{Operation: samsa.OpDescribe, Topic: "a"})
		f.expect(describeProducersRequest(), errcode.TopicAuthorizationFailed)
		f.expect(p.produce())
		require.Empty(t, f.expect(p.describe()).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].Topics)
	})
}

func TestWriteTxnMarkersOnlyAbortsAnOpenTransaction(t *testing.T) {
	withWireFixture(t, 3, func(t *testing.T, f *wireFixture) {
		p := f.initProducer("p")
		f.expect(p.marker(false), errcode.InvalidTxnState)
		f.expect(p.addOffsets())
		f.expect(p.marker(false), errcode.InvalidTxnState) // the partition is not a participant
		f.expect(p.produce())
		f.expect(p.marker(true), errcode.InvalidRequest)
		f.expect(testProducer{ID: p.ID, Epoch: p.Epoch + 1}.marker(false), errcode.InvalidProducerEpoch)
		require.Equal(t, "Ongoing", f.stateOf(p))

		release := f.delayMarkers(p)
		f.expect(p.commit(4))
		f.expect(p.marker(false), errcode.InvalidTxnState)
		require.Equal(t, "PrepareCommit", f.stateOf(p))
		release()
	})
}

func TestFetchSendsNoMarkersToAClientThatWouldDeliverThem(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		p := f.initProducer("p")
		f.expect(p.produce())
		f.expect(p.commit(5))
		for level := range int8(2) {
			for version, want := range map[int16]int{10: 0, 11: 1} {
				req := &kmsg.FetchRequest{Version: version, IsolationLevel: level, SessionEpoch: sessionlessEpoch, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{
					{Topic: "a", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 2, PartitionMaxBytes: 1 << 20, CurrentLeaderEpoch: -1}}},
				}}
				require.Equal(t, want, min(len(f.expect(req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches), 1))
			}
		}
	})
}

func TestFetchSessionKeepsItsIsolationLevel(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		p := f.initProducer("p")
		req := &kmsg.FetchRequest{Version: 11, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{
			{Topic: "a", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 1, PartitionMaxBytes: 1 << 20, CurrentLeaderEpoch: -1}}},
		}}
		req.SessionID, req.SessionEpoch, req.Topics = f.expect(req).(*kmsg.FetchResponse).SessionID, 1, nil
		f.expect(p.produce())
		got := f.expect(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		require.True(t, log.Batch(got.RecordBatches).Transactional())
		require.Equal(t, [2]int64{1, 2}, [2]int64{got.LastStableOffset, got.HighWatermark})
		req.SessionEpoch, req.IsolationLevel = 2, readCommitted
		f.expect(req, errcode.FetchSessionIDNotFound)
	})
}

// Every request of transactions must get a response that a client can decode and act on.
func FuzzTransactionRequest(f *testing.F) {
	client := samsatest.Start(f, 1).Client()
	require.NoError(f, client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "a"}))
	l, err := Listen(Config{Client: client, Listener: make(idleListener)})
	require.NoError(f, err)
	f.Cleanup(func() { _ = l.Close() })
	c := &conn{listener: l}
	p := testProducer{name: "p"}
	var keys []int16
	for _, req := range []kmsg.Request{
		p.init(), p.addPartition(), p.addOffsets(), p.commitOffset(5), p.describe(), p.marker(false), p.commit(5), describeProducersRequest(),
		&kmsg.ListTransactionsRequest{Version: 2, StateFilters: []string{"Empty"}, TransactionalIDPattern: new("p.*")},
	} {
		f.Add(encodeRequest(req))
		keys = append(keys, req.Key())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < minHeaderSize {
			return
		}
		h, err := parseHeader(b)
		if err != nil || !slices.Contains(keys, h.key) {
			return
		}
		req, err := h.decodeBody()
		if err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // a request may wait for another transaction
		defer cancel()
		// The fuzzer cannot guess a producer ID, so 0 stands for the owner's identity.
		if v := reflect.ValueOf(req).Elem(); v.FieldByName("ProducerID").IsValid() && v.FieldByName("ProducerID").IsZero() {
			owner, _ := c.authorizedTransaction(ctx, p.name)
			v.FieldByName("ProducerID").SetInt(owner.Producer.ID)
			v.FieldByName("ProducerEpoch").SetInt(int64(owner.Producer.Epoch))
		}
		resp := req.ResponseKind()
		require.NoError(t, resp.ReadFrom(c.dispatchRequest(ctx, req).AppendTo(nil)))
		require.NotContains(t, errorCodes(reflect.ValueOf(resp)), errcode.UnknownServerError)
	})
}
