package broker_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/partition/keylookup"
	"github.com/samsalog/samsa/partition/multiproduce"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/repair"
	"github.com/samsalog/samsa/transport"
)

var testPeer = transport.Peer{Name: "billing", Remote: "127.0.0.1:9"}

// A testBroker is a broker whose transport handler the test calls directly. It records the calls
// of Config.Authorize.
type testBroker struct {
	*samsa.Broker
	network transport.Transport
	handler transport.Handler

	mu              sync.Mutex
	allow           func(samsa.Request) bool // nil denies everything
	checkedRequests []samsa.Request
}

// openBroker opens a broker at address "a", and closes it when the test ends.
func openBroker(t *testing.T, voters ...samsa.Voter) *testBroker {
	t.Helper()
	b := &testBroker{network: transport.NewNetwork()}
	var err error
	b.Broker, err = samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "a", Transport: b, Voters: voters, Authorize: b.authorize})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	return b
}

// Join implements [transport.Transport], and captures the broker's handler.
func (b *testBroker) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	b.handler = h
	return b.network.Join(addr, h)
}

func (b *testBroker) authorize(req samsa.Request) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.checkedRequests = append(b.checkedRequests, req)
	if b.allow == nil || !b.allow(req) {
		return errors.New("no rights")
	}
	return nil
}

// call passes a frame from testPeer to the broker, and returns the response and the authorization
// checks that the frame caused. An empty from makes the caller a client.
func (b *testBroker) call(t *testing.T, from transport.Addr, f transport.Frame) (transport.Frame, []samsa.Request, error) {
	ctx, cancel := context.WithTimeout(transport.WithPeer(t.Context(), testPeer), time.Second)
	defer cancel()
	resp, err := b.handler(ctx, from, f)
	b.mu.Lock()
	defer b.mu.Unlock()
	checked := b.checkedRequests
	b.checkedRequests = nil
	return resp, checked, err
}

// createTopic creates a topic through the broker's own client, and returns its first partition.
func (b *testBroker) createTopic(t *testing.T, name string) partition.ID {
	t.Helper()
	require.NoError(t, b.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: name}))
	topic, _ := unexported.Router(b.Client()).View.Topic(name)
	return partition.ID{Topic: topic.ID}
}

type message interface{ Layout(c *wire.Codec) }

func encode(m message) []byte {
	w := wire.NewWriter(nil)
	if m != nil {
		m.Layout(w.Codec())
	}
	return w.Bytes()
}

// requestFrame encodes a request. Each part of a ProduceMany request gets an empty batch, because their
// number is checked before the permissions.
func requestFrame(kind transport.Kind, request message) transport.Frame {
	f := transport.Frame{Kind: kind, Head: encode(request)}
	if shared, ok := request.(*multiproduce.Request); ok {
		f.Data = make([][]byte, len(shared.Parts))
	}
	return f
}

// produceMany returns a request with one part for each partition.
func produceMany(ids ...partition.ID) *multiproduce.Request {
	var req multiproduce.Request
	for _, id := range ids {
		req.Parts = append(req.Parts, partition.ProduceRequest{ID: id})
	}
	return &req
}

// partResults returns a response with one code for each part.
func partResults(codes ...partition.Code) *multiproduce.Response {
	var resp multiproduce.Response
	for i, code := range codes {
		resp.Results = append(resp.Results, multiproduce.Result{Part: i, Code: code})
	}
	return &resp
}

// An authorizationCase describes how a broker treats a request from a client without any rights.
type authorizationCase struct {
	name               string         // starts with the name of the method
	kind               transport.Kind // a literal, so that the test also pins the wire format
	request            message
	wantAuthorizeCalls []samsa.Request // the expected calls of Config.Authorize, in order
	wantRejection      message         // nil if the request is served anyway
	wantDataEntries    int             // the expected length of the rejection's Frame.Data
}

// authorizationCases returns at least one case for each kind of request. rides and fares are
// partitions of the topics with those names.
func authorizationCases(rides, fares partition.ID) []authorizationCase {
	on := func(topic, group string, ops ...samsa.Operation) (checks []samsa.Request) {
		for _, op := range ops {
			checks = append(checks, samsa.Request{Peer: testPeer, Operation: op, Topic: topic, Group: group})
		}
		return checks
	}
	transact := func(id string) []samsa.Request {
		return []samsa.Request{{Peer: testPeer, Operation: samsa.OpTransact, Transaction: id}}
	}
	const denied = partition.Denied
	var (
		unknown      = partition.ID{Topic: partition.UUID{7}}
		create       = &partition.CreateTopicRequest{Config: samsa.TopicConfig{Name: "new"}}
		createDenied = &partition.CreateTopicResponse{Code: denied, Text: "no rights"}
		changeDenied = &partition.ChangeResponse{Code: denied, Text: "no rights"}
		reads        = []partition.ReadPartition{{ID: rides}, {ID: fares}, {ID: rides}, {ID: unknown}}
		readChecks   = append(on("rides", "", samsa.OpRead), on("fares", "", samsa.OpRead)...)
		readDenied   partition.ReadResponse
		session      partition.SessionResponse
	)
	for i, code := range []partition.Code{denied, denied, denied, partition.UnknownTopic} {
		result := partition.ReadAnswer{Code: code}
		readDenied.Partitions = append(readDenied.Partitions, result)
		session.Partitions = append(session.Partitions, partition.SessionAnswer{ID: reads[i].ID, ReadAnswer: result})
	}
	return []authorizationCase{
		{"Metadata", 32, &delta.Poll{Release: upgrade.Release}, nil, nil, 0},
		{"CreateTopic", 60, create, on("new", "", samsa.OpCreate), createDenied, 0},
		{"CreateTopic of the offsets topic", 60, &partition.CreateTopicRequest{Config: samsa.TopicConfig{Name: control.OffsetsTopic}}, nil, nil, 0},
		{"Produce", 34, &partition.ProduceRequest{ID: rides}, on("rides", "", samsa.OpWrite), &partition.ProduceResponse{Code: denied}, 0},
		{
			"ProduceIf", 65, &partition.ProduceIfRequest{ID: rides}, on("rides", "", samsa.OpWrite),
			&partition.ProduceIfResponse{Code: denied}, 0,
		},
		{"Produce to an unknown topic", 34, &partition.ProduceRequest{ID: unknown}, nil, &partition.ProduceResponse{Code: partition.UnknownTopic}, 0},
		{"ProduceMany", 92, produceMany(rides, unknown), on("rides", "", samsa.OpWrite), partResults(denied, partition.UnknownTopic), 0},
		{"AwaitProduce", 93, &multiproduce.AwaitRequest{Ticket: multiproduce.Ticket{1}, Parts: []int{0}}, nil, nil, 0},
		{"Read", 35, &partition.ReadRequest{Partitions: reads}, readChecks, &readDenied, 4},
		{"PartitionInfo", 36, &partition.InfoRequest{ID: rides}, on("rides", "", samsa.OpDescribe, samsa.OpRead), &partition.InfoResponse{Code: denied}, 0},
		{"GroupHeartbeat", 37, &group.HeartbeatRequest{Group: "g", Member: "m"}, on("", "g", samsa.OpJoin), &group.HeartbeatResponse{Code: denied}, 0},
		{"ClassicGroup", 64, &classic.Request{Op: classic.Heartbeat, Group: "g"}, on("", "g", samsa.OpJoin), &classic.Response{Code: denied}, 0},
		{"ShareGroup", 86, &share.Request{Op: share.Heartbeat, Group: "g"}, on("", "g", samsa.OpJoin), &share.Response{Code: denied}, 0},
		{"ShareFetch", 87, &share.FetchRequest{Group: "g"}, on("", "g", samsa.OpJoin), &share.FetchResponse{Code: denied}, 0},
		{"Commit", 38, &offsets.CommitRequest{Group: "g"}, on("", "g", samsa.OpJoin), &offsets.CommitResponse{Code: denied}, 0},
		{"FetchOffsets", 39, &offsets.FetchRequest{Group: "g"}, on("", "g", samsa.OpDescribe, samsa.OpJoin), &offsets.FetchResponse{Code: denied}, 0},
		{"DescribeGroup", 40, &group.DescribeRequest{Group: "g"}, on("", "g", samsa.OpDescribe, samsa.OpJoin), &group.DescribeResponse{Code: denied}, 0},
		{"ReadKeyHistory", 94, &keyhistory.Request{ID: rides}, on("rides", "", samsa.OpRead), &keyhistory.Response{Code: denied}, 0},
		{"LookUpKeys", 88, &keylookup.Request{ID: rides}, on("rides", "", samsa.OpRead), &keylookup.Response{Code: denied}, 0},
		{"FindCommittedEnd", 90, &protocol.CommittedEndRequest{ID: rides}, on("rides", "", samsa.OpRead), &protocol.CommittedEndResponse{Code: denied}, 0},
		{"FindTime", 41, &partition.FindTimeRequest{ID: rides}, on("rides", "", samsa.OpDescribe, samsa.OpRead), &partition.FindTimeResponse{Code: denied}, 0},
		{"FindMaxTime", 63, &partition.FindMaxTimeRequest{ID: rides}, on("rides", "", samsa.OpDescribe, samsa.OpRead), &partition.FindTimeResponse{Code: denied}, 0},
		{"CountHeld", 95, &partition.CountHeldRequest{ID: rides}, on("rides", "", samsa.OpAlter), &partition.CountHeldResponse{Code: denied}, 0},
		{"DeleteBefore", 42, &partition.DeleteBeforeRequest{ID: rides}, on("rides", "", samsa.OpDelete), &partition.DeleteBeforeResponse{Code: denied}, 0},
		{"DeleteTopic by name", 43, &partition.DeleteTopicRequest{Name: "rides"}, on("rides", "", samsa.OpDelete), changeDenied, 0},
		{"DeleteTopic by ID ignores the name", 43, &partition.DeleteTopicRequest{Name: "fares", Topic: rides.Topic}, on("rides", "", samsa.OpDelete), changeDenied, 0},
		{"DeleteTopic of an unknown ID", 43, &partition.DeleteTopicRequest{Topic: unknown.Topic}, nil, nil, 0},
		{"AddPartitions", 44, &partition.AddPartitionsRequest{Topic: rides.Topic, Total: 2}, on("rides", "", samsa.OpAlter), changeDenied, 0},
		{"AlterTopic", 61, &partition.AlterTopicRequest{Topic: rides.Topic}, on("rides", "", samsa.OpAlter), changeDenied, 0},
		{"Reassign", 46, &partition.ReassignRequest{ID: rides}, on("rides", "", samsa.OpOperate), changeDenied, 0},
		{"TransferLeader", 47, &partition.TransferRequest{ID: rides}, on("rides", "", samsa.OpOperate), changeDenied, 0},
		{"ElectUnclean", 48, &partition.ElectRequest{ID: rides}, on("rides", "", samsa.OpOperate), changeDenied, 0},
		{"ChangeVoters", 49, &partition.VoterRequest{Add: 2}, on("", "", samsa.OpOperate), changeDenied, 0},
		{"ListGroups", 50, &group.ListRequest{}, on("", "", samsa.OpDescribe), &group.ListResponse{Code: denied}, 0},
		{
			"FindOtherReaders", 89, &protocol.OtherReadersRequest{Group: "g", Topics: []string{"rides"}},
			on("", "g", samsa.OpDescribe, samsa.OpJoin), &protocol.OtherReadersResponse{Code: denied}, 0,
		},
		{"SyncMetadata", 51, nil, nil, nil, 0},
		{"Ping", 52, nil, nil, nil, 0},
		{"ReadSession", 53, &partition.SessionRequest{Partitions: reads}, readChecks, &session, 4},
		{"RemoveBroker", 55, &partition.RemoveBrokerRequest{Broker: 2}, on("", "", samsa.OpOperate), changeDenied, 0},
		{"FinalizeUpgrade", 85, &upgrade.FinalizeRequest{}, on("", "", samsa.OpOperate), changeDenied, 0},
		{"ReplaceTopicConfig", 62, &partition.ReplaceTopicConfigRequest{Change: partition.ChangeTopic{Topic: rides.Topic}}, on("rides", "", samsa.OpAlter), changeDenied, 0},
		{"BrokerStatus", 58, &protocol.BrokerStatusRequest{}, on("", "", samsa.OpDescribe), &protocol.BrokerStatusResponse{Code: denied}, 0},
		{"ReportBackup", 70, &protocol.BackupReport{Archive: "a"}, on("", "", samsa.OpOperate), &protocol.BackupResponse{Code: denied}, 0},
		{"Resize", 59, &partition.ResizeRequest{Drain: 2}, on("", "", samsa.OpOperate), changeDenied, 0},
		{"RestoreTopic", 66, &partition.RestoreTopicRequest{Config: create.Config, Mark: "m"}, on("", "", samsa.OpOperate), changeDenied, 0},
		{"Load", 67, &partition.LoadRequest{ID: rides}, on("", "", samsa.OpOperate), &partition.LoadResponse{Code: denied, Text: "no rights"}, 0},
		{"Repair", 81, &repair.Request{ID: rides}, on("", "", samsa.OpOperate), &repair.Response{Code: denied, Text: "no rights"}, 0},
		{"CommitRestored", 68, &offsets.RestoreRequest{Mark: "m"}, on("", "", samsa.OpOperate), &offsets.CommitResponse{Code: denied}, 0},
		{"FinishRestore", 69, &partition.FinishRestoreRequest{Mark: "m"}, on("", "", samsa.OpOperate), changeDenied, 0},
		{"InitTransactions", 71, &txn.InitRequest{Name: "t"}, transact("t"), &txn.InitResponse{Code: denied}, 0},
		{"InitTransactions with a random ID", 71, &txn.InitRequest{Name: txn.RandomNamePrefix + "t"}, transact(""), &txn.InitResponse{Code: denied}, 0},
		{"JoinTransaction", 72, &txn.JoinRequest{Name: "t"}, transact("t"), &txn.JoinResponse{Code: denied}, 0},
		{"CommitInTransaction", 73, &txn.CommitRequest{Name: "t", Group: "g"}, append(on("", "g", samsa.OpJoin), transact("t")...), &txn.Response{Code: denied}, 0},
		{"EndTransaction", 74, &txn.EndRequest{Name: "t"}, transact("t"), &txn.EndResponse{Code: denied}, 0},
		{"ListTransactions", 75, &txn.ListRequest{}, on("", "", samsa.OpDescribe), &txn.ListResponse{Code: denied}, 0},
		{"ListTransactions of one ID", 75, &txn.ListRequest{Name: "t"}, append(on("", "", samsa.OpDescribe), transact("t")...), &txn.ListResponse{Code: denied}, 0},
		{"HoldCommits", 80, &txn.HoldRequest{Hold: true}, on("", "", samsa.OpOperate), &txn.HoldResponse{Code: denied}, 0},
		{"HoldCommits that only observes", 80, &txn.HoldRequest{}, on("", "", samsa.OpDescribe), &txn.HoldResponse{Code: denied}, 0},
		{"AbortTransaction", 76, &txn.AbortRequest{Name: "t"}, on("", "", samsa.OpOperate), &txn.Response{Code: denied}, 0},
		{"DescribeACLs", 82, &protocol.DescribeACLsRequest{}, on("", "", samsa.OpDescribe), &protocol.DescribeACLsResponse{Code: denied, Text: "no rights"}, 0},
		{"ChangeACLs", 83, &acl.ChangeRequest{}, on("", "", samsa.OpOperate), changeDenied, 0},
		{"Resize, only the plan", 59, &partition.ResizeRequest{Drain: 2, ValidateOnly: true}, on("", "", samsa.OpDescribe), changeDenied, 0},
	}
}

// forEachCase runs test for each authorization case, against a new broker.
func forEachCase(t *testing.T, test func(*testing.T, *testBroker, authorizationCase, transport.Frame)) {
	for i, c := range authorizationCases(partition.ID{}, partition.ID{}) {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := openBroker(t)
				c := authorizationCases(b.createTopic(t, "rides"), b.createTopic(t, "fares"))[i]
				test(t, b, c, requestFrame(c.kind, c.request))
			})
		})
	}
}

var brokerOnlyKinds = map[string]transport.Kind{"MarkTransaction": 78, "ResolveTransaction": 79, "Envelope": 84, "CheckVerdict": 91}

func TestClientWithAllRightsCannotSendRequestsOfBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		b.allow = func(samsa.Request) bool { return true }
		for _, kind := range brokerOnlyKinds {
			_, _, err := b.call(t, "", transport.Frame{Kind: kind})
			require.ErrorContains(t, err, "are for brokers")
		}
	})
}

func TestTransactionNeedsTheRightsOfItsParticipantsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		rides := b.createTopic(t, "rides")
		b.allow = func(req samsa.Request) bool { return req.Operation == samsa.OpTransact }
		for _, p := range []txn.Participant{{Partition: rides}, {Group: "g"}} {
			resp, _, err := b.call(t, "", protocol.JoinTransaction.RequestFrame(txn.JoinRequest{Name: "t", Participants: []txn.Participant{p}}))
			require.NoError(t, err)
			require.Equal(t, encode(&txn.JoinResponse{Code: partition.Denied}), resp.Head)
		}
		b.allow = func(req samsa.Request) bool { return req.Operation == samsa.OpWrite }
		resp, _, err := b.call(t, "", protocol.Produce.RequestFrame(partition.ProduceRequest{ID: rides, Transaction: "t"}))
		require.NoError(t, err)
		require.Equal(t, encode(&partition.ProduceResponse{Code: partition.Denied}), resp.Head)
	})
}

func TestAuthorizationTestsCoverEveryRequestKind(t *testing.T) {
	kinds := maps.Clone(brokerOnlyKinds)
	for _, c := range authorizationCases(partition.ID{}, partition.ID{}) {
		method, _, _ := strings.Cut(c.name, " ")
		kinds[method] = c.kind
	}
	for _, m := range protocol.Methods() {
		require.Equal(t, m.Kind, kinds[m.Name], "authorizationCases needs a case for protocol.%s", m.Name)
	}
}

func TestClientWithoutRightsIsRejected(t *testing.T) {
	forEachCase(t, func(t *testing.T, b *testBroker, c authorizationCase, f transport.Frame) {
		resp, checked, err := b.call(t, "", f)
		require.NoError(t, err, "a denial is a response code, not a transport error")
		require.Equal(t, c.wantAuthorizeCalls, checked)
		require.Equal(t, c.kind, resp.Kind)
		require.Len(t, resp.Data, c.wantDataEntries)
		require.Equal(t, []string{"fares", "rides"}, unexported.KnownTopics(b.Client()))
		if c.wantRejection != nil {
			require.Equal(t, encode(c.wantRejection), resp.Head)
			return
		}
		served, _, err := b.call(t, "b", f)
		require.NoError(t, err)
		require.Equal(t, served.Head, resp.Head, "the client gets the same response as a broker")
	})
}

func TestClientWithRightsIsServed(t *testing.T) {
	forEachCase(t, func(t *testing.T, b *testBroker, c authorizationCase, f transport.Frame) {
		b.allow = func(samsa.Request) bool { return true }
		resp, checked, err := b.call(t, "", f)
		require.NoError(t, err)
		if len(c.wantAuthorizeCalls) > 0 {
			require.Equal(t, c.wantAuthorizeCalls[0], checked[0])
			require.NotEqual(t, encode(c.wantRejection), resp.Head)
		}
	})
}

func TestBrokersAreNotSubjectToAuthorization(t *testing.T) {
	forEachCase(t, func(t *testing.T, b *testBroker, _ authorizationCase, f transport.Frame) {
		_, checked, err := b.call(t, "b", f)
		require.NoError(t, err)
		require.Empty(t, checked)
	})
}

func TestMalformedRequestFailsBeforeAuthorization(t *testing.T) {
	forEachCase(t, func(t *testing.T, b *testBroker, c authorizationCase, f transport.Frame) {
		f.Head = []byte{0xff}
		_, checked, err := b.call(t, "", f)
		require.Empty(t, checked)
		require.Error(t, err)
		require.NotErrorIs(t, err, transport.ErrUnknownKind)
	})
}

// An incremental fetch does not name its partitions, so only the check of the response can notice
// that a permission has been revoked.
func TestFetchSessionResponseIsAuthorizedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		rides, fares := b.createTopic(t, "rides"), b.createTopic(t, "fares")
		fetch := func(req partition.SessionRequest) (partition.SessionResponse, [][]byte) {
			req.MaxBytes, req.ReportEnds = 1, true // one partition is postponed
			f, _, err := b.call(t, "", protocol.ReadSession.RequestFrame(req))
			require.NoError(t, err)
			resp, err := wire.Decode[partition.SessionResponse](f.Head)
			require.NoError(t, err)
			return resp, f.Data
		}
		b.allow = func(samsa.Request) bool { return true }
		opened, _ := fetch(partition.SessionRequest{Partitions: []partition.ReadPartition{
			{ID: rides, Epoch: log.NoEpoch, MaxBytes: 1 << 20}, {ID: fares, Epoch: log.NoEpoch, MaxBytes: 1 << 20},
		}})
		require.NotZero(t, opened.Session)

		b.allow = nil
		producer, err := b.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.SendAll(t.Context(), []samsa.Record{{Topic: "rides", Value: []byte("v")}, {Topic: "fares", Value: []byte("v")}})
		require.NoError(t, err)
		synctest.Wait()
		resp, data := fetch(partition.SessionRequest{Session: opened.Session, Epoch: 1})
		require.Empty(t, resp.Ends)
		require.Len(t, resp.Partitions, 1)
		require.Equal(t, partition.Denied, resp.Partitions[0].Code)
		require.Equal(t, [][]byte{nil}, data)
	})
}

// The permitted partitions of a rejected fetch get a retriable code, so that the client fetches
// them again without the denied ones.
func TestPartlyDeniedFetchIsRetriable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		b.allow = func(req samsa.Request) bool { return req.Topic == "fares" }
		req := partition.ReadRequest{Partitions: []partition.ReadPartition{{ID: b.createTopic(t, "rides")}, {ID: b.createTopic(t, "fares")}}}
		resp, _, err := b.call(t, "", protocol.Read.RequestFrame(req))
		require.NoError(t, err)
		want := partition.ReadResponse{Partitions: []partition.ReadAnswer{{Code: partition.Denied}, {Code: partition.NotAvailable}}}
		require.Equal(t, encode(&want), resp.Head)
	})
}

// A broker that cannot confirm its metadata must not conclude that a topic needs no protection.
func TestChangeOfUnknownTopicIsRejectedWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t, samsa.Voter{ID: 1, Addr: "a"}, samsa.Voter{ID: 2, Addr: "b"}, samsa.Voter{ID: 3, Addr: "c"})
		resp, _, err := b.call(t, "", protocol.DeleteTopic.RequestFrame(partition.DeleteTopicRequest{Topic: partition.UUID{1}}))
		require.NoError(t, err)
		require.Equal(t, encode(&partition.ChangeResponse{Code: partition.NotController}), resp.Head)
	})
}

// A broker that only votes has no Config.Authorize, and would name any group.
func TestOnlyTheCoordinatorFindsOtherReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t) // it coordinates no group until the offsets topic exists
		b.createTopic(t, "rides")
		b.allow = func(samsa.Request) bool { return true }
		resp, _, err := b.call(t, "", protocol.FindOtherReaders.RequestFrame(protocol.OtherReadersRequest{Group: "g", Topics: []string{"rides"}}))
		require.NoError(t, err)
		require.Equal(t, encode(&protocol.OtherReadersResponse{Code: partition.NotCoordinator}), resp.Head)
	})
}
