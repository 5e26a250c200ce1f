package broker_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/partition/multiproduce"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
)

func allow(op acl.Operation, kind acl.ResourceType, name string) acl.Entry {
	return acl.Entry{Principal: acl.User(testPeer.Name), Host: "127.0.0.1", Operation: op, Resource: acl.Resource{Type: kind, Name: name}}
}

// enforce replaces the broker's ACLs.
func (b *testBroker) enforce(t *testing.T, entries ...acl.Entry) {
	t.Helper()
	router := unexported.Router(b.Client())
	old, err := router.ACLs().List(t.Context())
	require.NoError(t, err)
	obsolete := slices.DeleteFunc(old.Entries(), func(e acl.Entry) bool { return slices.Contains(entries, e) })
	require.NoError(t, router.ACLs().Change(t.Context(), acl.Change{Create: entries, Delete: obsolete, AddSuperUsers: []string{"User:root"}, Enforce: new(true)}))
}

// denial returns the broker's explanation of a denial by the ACLs, or "".
func (b *testBroker) denial(t *testing.T, f transport.Frame) string {
	resp, _, err := b.call(t, "", f)
	require.NoError(t, err)
	if f.Kind == protocol.ProduceMany.Kind {
		shared, err := wire.Decode[multiproduce.Response](resp.Head)
		require.NoError(t, err)
		return shared.Results[0].Denial
	}
	if text := string(bytes.Join(resp.Data, nil)); strings.Contains(text, "lacks the permission") {
		return text
	}
	return ""
}

// An aclRule lists the ACLs that some requests need.
type aclRule struct {
	methods string  // separated by spaces
	request message // nil for that of the method's first authorizationCase
	needs   []acl.Entry
}

func aclRules(rides, jobs partition.ID) []aclRule {
	rule := func(methods string, request message, needs ...acl.Entry) aclRule {
		return aclRule{methods, request, needs}
	}
	onRides := func(op acl.Operation) acl.Entry { return allow(op, acl.Topic, "rides") }
	onGroup := func(op acl.Operation) acl.Entry { return allow(op, acl.Group, "g") }
	transact, describeCluster := allow(acl.Write, acl.TransactionalID, "t"), allow(acl.Describe, acl.Cluster, acl.ClusterName)
	commits, deletions := []offsets.PartitionCommit{{ID: rides}}, []offsets.PartitionCommit{{ID: rides, Offset: -1}}
	return []aclRule{
		rule("Metadata SyncMetadata Ping ListGroups ListTransactions AwaitProduce", nil),
		rule("CreateTopic", &partition.CreateTopicRequest{Config: samsa.TopicConfig{Name: topics.Offsets}}),
		rule("SyncMetadata", &protocol.SyncRequest{Operation: acl.Write, Resource: onRides(0).Resource}, onRides(acl.Write)),

		rule("Produce ProduceIf ProduceMany", nil, onRides(acl.Write)),
		rule("Produce", &partition.ProduceRequest{ID: rides, Transaction: "t"}, onRides(acl.Write), transact),
		rule("Produce", &partition.ProduceRequest{ID: jobs}, onRides(acl.Write), allow(acl.Write, acl.Topic, topics.JobTableTopic("rides"))),
		rule("ProduceMany", produceMany(jobs), onRides(acl.Write), allow(acl.Write, acl.Topic, topics.JobTableTopic("rides"))),
		rule("Read ReadSession", nil, onRides(acl.Read), allow(acl.Read, acl.Topic, "fares")),
		rule("LookUpKeys ReadKeyHistory FindCommittedEnd", nil, onRides(acl.Read)),
		rule("PartitionInfo FindTime FindMaxTime", nil, onRides(acl.Describe)),
		rule("PartitionInfo", &partition.InfoRequest{ID: rides, Producers: 1}, onRides(acl.Read)),
		rule("DeleteBefore DeleteTopic", nil, onRides(acl.Delete)),
		rule("DeleteTopic", &partition.DeleteTopicRequest{Name: "fares", Topic: rides.Topic}, onRides(acl.Delete)),
		rule("CreateTopic", nil, allow(acl.Create, acl.Topic, "new")),
		rule("AlterTopic ReplaceTopicConfig CountHeld", nil, onRides(acl.AlterConfigs)),
		rule("AddPartitions", nil, onRides(acl.Alter)),

		rule("GroupHeartbeat ClassicGroup", nil, onGroup(acl.Read)),
		rule("GroupHeartbeat", &group.HeartbeatRequest{Group: "g", Member: "m", Topics: []string{"rides"}}, onGroup(acl.Read), onRides(acl.Describe)),
		rule("ClassicGroup", &classic.Request{Op: classic.Commit, Group: "g", Commits: commits}, onGroup(acl.Read), onRides(acl.Read)),
		rule("ShareGroup", &share.Request{Op: share.Heartbeat, Group: "g", Member: share.Member{Topics: []string{"rides"}}}, onGroup(acl.Read), onRides(acl.Describe)),
		rule("ShareGroup", &share.Request{Op: share.DescribeSettings, Group: "g"}, onGroup(acl.DescribeConfigs)),
		rule("ShareGroup", &share.Request{Op: share.ChangeSettings, Group: "g"}, onGroup(acl.AlterConfigs)),
		rule("ShareGroup", &share.Request{Op: share.SetOffsets, Group: "g", Offsets: []share.PartitionOffset{{ID: rides}}}, onGroup(acl.Read), onRides(acl.Read)),
		rule("ShareGroup", &share.Request{Op: share.DeleteOffsets, Group: "g", Offsets: []share.PartitionOffset{{ID: rides}}}, onGroup(acl.Delete), onRides(acl.Read)),
		rule("ShareFetch", &share.FetchRequest{Group: "g", Partitions: []share.PartitionRequest{{ID: rides}}}, onGroup(acl.Read), onRides(acl.Read)),
		rule("Commit", &offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember, Partitions: commits}, onGroup(acl.Read), onRides(acl.Read)),
		rule("Commit", &offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember, Partitions: deletions}, onGroup(acl.Delete)),
		rule("Commit", &offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember, Partitions: deletions, Mode: offsets.DeleteUnsubscribed}, onGroup(acl.Delete), onRides(acl.Read)),
		rule("FetchOffsets DescribeGroup FindOtherReaders", nil, onGroup(acl.Describe)),
		rule("FetchOffsets", &offsets.FetchRequest{Group: "g", Partitions: []partition.ID{rides}}, onGroup(acl.Describe), onRides(acl.Describe)),

		rule("InitTransactions EndTransaction", nil, transact),
		rule("InitTransactions", &txn.InitRequest{Name: txn.RandomNamePrefix + "1"}, allow(acl.Write, acl.TransactionalID, txn.RandomNamePrefix+"1")),
		rule("JoinTransaction", &txn.JoinRequest{Name: "t", Participants: []txn.Participant{{Partition: rides}, {Group: "g"}}}, transact, onRides(acl.Write), onGroup(acl.Read)),
		rule("EndTransaction", &txn.EndRequest{Name: "t", Unjoined: []txn.Participant{{Group: "g"}, {Partition: rides}}}, transact, onRides(acl.Write), onGroup(acl.Read)),
		rule("CommitInTransaction", &txn.CommitRequest{Name: "t", Group: "g", Partitions: commits}, transact, onGroup(acl.Read), onRides(acl.Read)),
		rule("ListTransactions", &txn.ListRequest{Name: "t"}, allow(acl.Describe, acl.TransactionalID, "t")),

		rule("BrokerStatus DescribeACLs", nil, describeCluster),
		rule("HoldCommits", &txn.HoldRequest{}, describeCluster),
		rule("HoldCommits", nil, allow(acl.Alter, acl.Cluster, acl.ClusterName)),
		rule("Resize", &partition.ResizeRequest{Drain: 2, ValidateOnly: true}, describeCluster),
		rule("Reassign TransferLeader ElectUnclean ChangeVoters RemoveBroker FinalizeUpgrade Resize ChangeACLs AbortTransaction "+
			"ReportBackup Repair RestoreTopic Load CommitRestored FinishRestore", nil, allow(acl.Alter, acl.Cluster, acl.ClusterName)),
	}
}

func TestEveryRequestNeedsExactlyTheACLsOfItsRule(t *testing.T) {
	sample.Heavy(t)
	for _, m := range protocol.Methods() {
		covered := protocol.ForBrokersOnly(m.Kind)
		for i, rule := range aclRules(partition.ID{}, partition.ID{}) {
			if slices.Contains(strings.Fields(rule.methods), m.Name) {
				covered = true
				t.Run(m.Name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { checkACLRule(t, m.Kind, i) }) })
			}
		}
		require.True(t, covered, "aclRules needs a rule for protocol.%s", m.Name)
	}
}

func checkACLRule(t *testing.T, kind transport.Kind, index int) {
	b := openBroker(t)
	b.allow = func(samsa.Request) bool { return true }
	rides := b.createTopic(t, "rides")
	rule := aclRules(rides, b.createTopic(t, topics.JobTableTopic("rides")))[index]
	if cases := authorizationCases(rides, b.createTopic(t, "fares")); rule.request == nil {
		rule.request = cases[slices.IndexFunc(cases, func(c authorizationCase) bool { return c.kind == kind })].request
	}
	f := requestFrame(kind, rule.request)
	for _, need := range rule.needs {
		need.Deny = true
		b.enforce(t, need, allow(acl.All, acl.Topic, "*"), allow(acl.All, acl.Group, "*"), allow(acl.All, acl.TransactionalID, "*"), allow(acl.Alter, acl.Cluster, acl.ClusterName))
		require.Contains(t, b.denial(t, f), "User:billing lacks the permission "+need.Operation.String()+" on "+need.Resource.String())
	}
	b.enforce(t, rule.needs...)
	require.Empty(t, b.denial(t, f))
}

func TestAuthorizeStillDeniesASuperUser(t *testing.T) {
	forEachCase(t, func(t *testing.T, b *testBroker, c authorizationCase, f transport.Frame) {
		b.enforce(t)
		require.NoError(t, b.Client().AddSuperUser(t.Context(), testPeer.Name))
		resp, checked, err := b.call(t, "", f)
		require.NoError(t, err)
		require.Equal(t, c.wantAuthorizeCalls, checked)
		if c.wantRejection != nil {
			require.Equal(t, encode(c.wantRejection), resp.Head)
		}
	})
}

func TestRelayedRequestsAreNotSubjectToACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		b.createTopic(t, "rides")
		b.enforce(t)
		_, err := unexported.Client(b.Client()).Relay.Relay(t.Context(), partition.NoBroker, protocol.DeleteTopic.RequestFrame(partition.DeleteTopicRequest{Name: "rides"}))
		require.NoError(t, err)
		require.Empty(t, unexported.KnownTopics(b.Client()))
	})
}

func TestMetadataHasNoTraceOfAHiddenTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		require.NoError(t, b.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "wages", Partitions: 2, Compact: true}))
		wages, _ := unexported.Router(b.Client()).View.Topic("wages")
		b.enforce(t)
		resp, _, err := b.call(t, "", protocol.MetadataPoll.RequestFrame(delta.NewView().Poll(0)))
		require.NoError(t, err)
		require.NotContains(t, string(resp.Head), "wages")
		require.NotContains(t, string(resp.Head), string(wages.ID[:]))
	})
}

func TestEnforcementReachesAWaitingFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		b.allow = func(samsa.Request) bool { return true }
		read := []partition.ReadPartition{{ID: b.createTopic(t, "rides"), Epoch: log.NoEpoch, MaxBytes: 1024}}
		denial := make(chan string)
		go func() {
			denial <- b.denial(t, protocol.Read.RequestFrame(partition.ReadRequest{MaxWaitMs: 900, MinBytes: 1, MaxBytes: 1024, Partitions: read}))
		}()
		synctest.Wait()
		b.enforce(t)
		require.Contains(t, <-denial, "Read on")
	})
}

func TestBrokerThatHasNotCaughtUpAllowsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t, samsa.Voter{ID: 1, Addr: "a"}, samsa.Voter{ID: 2, Addr: "b"}, samsa.Voter{ID: 3, Addr: "c"})
		b.allow = func(samsa.Request) bool { return true }
		resp, _, err := b.call(t, "", protocol.ReportBackup.RequestFrame(protocol.BackupReport{Archive: "a"}))
		require.NoError(t, err)
		require.Equal(t, encode(&protocol.BackupResponse{Code: partition.NotAttempted}), resp.Head)
	})
}
