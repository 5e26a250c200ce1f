package costs

import (
	"context"
	"errors"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/partition/keylookup"
	"github.com/samsalog/samsa/partition/multiproduce"
	topicnames "github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/repair"
)

// seen returns the latest metadata offset.
func (f *fixture) seen() log.Offset {
	return call(f, protocol.SyncMetadata, protocol.SyncRequest{}).Offset
}

func fetchMetadata(f *fixture) {
	f.expect(call(f, protocol.MetadataPoll, delta.NewView().Poll(0)).Image.Topics)
}

func pollMetadata(f *fixture) {
	known, err := delta.NewView().Apply(call(f, protocol.MetadataPoll, delta.NewView().Poll(0)))
	f.expect(err == nil && call(f, protocol.MetadataPoll, known.Poll(1)).Image.Offset == known.Head.Offset)
}

func queryBroker(f *fixture) {
	f.expect(f.seen())
	f.expect(call(f, protocol.Ping, protocol.PingRequest{}).Listening)
	call(f, protocol.BrokerStatus, protocol.BrokerStatusRequest{})
	call(f, protocol.ReportBackup, protocol.BackupReport{Archive: "archive", Complete: true})
	f.expect(call(f, protocol.Envelope, protocol.EnvelopeRequest{User: "user", Kind: protocol.Ping.Kind}).Served)
}

func readFrom(id partition.ID, from log.Offset) []partition.ReadPartition {
	return []partition.ReadPartition{{ID: id, Epoch: log.NoEpoch, From: from, MaxBytes: 1 << 20}}
}

func writeAndRead(f *fixture) {
	end := f.produce(f.id) + 1
	req := partition.ProduceIfRequest{ExpectedEnd: end, ProduceRequest: produceRequest(f.id)}
	f.expect(call(f, protocol.ProduceIf, req, idempotentBatchOf(f.next())).First == end)
	_, data := callForData(f, protocol.Read, partition.ReadRequest{MaxBytes: 1 << 20, Partitions: readFrom(f.id, end)})
	f.expect(data[0])
}

// produceMany leaves a part pending, by pausing the follower until the first response.
func produceMany(f *fixture) {
	req := multiproduce.Request{Parts: []partition.ProduceRequest{produceRequest(f.id), produceRequest(f.table)}}
	req.Parts[1].Acks = samsa.AcksLeader
	f.network.Pause("2")
	first := call(f, protocol.ProduceMany, req, batchOf(nil), batchOf(nil))
	f.network.Resume("2")
	f.expect(call(f, protocol.AwaitProduce, multiproduce.AwaitRequest{Ticket: first.Ticket, Parts: []int{0}}).Results)
}

func readSession(f *fixture) {
	req := partition.SessionRequest{MaxBytes: 1 << 20, Partitions: readFrom(f.id, f.produce(f.id))}
	wide, _ := f.router.View.Topic(topic)
	for p, state := range wide.Partitions {
		if p > 0 && state.Leader == 1 {
			id := partition.ID{Topic: wide.ID, Partition: partition.PartitionID(p)}
			req.Partitions = append(req.Partitions, readFrom(id, 0)...)
		}
	}
	req.Session = call(f, protocol.ReadSession, req).Session
	for range 3 {
		req.Epoch++
		req.Partitions = readFrom(f.id, f.produce(f.id))
		_, data := callForData(f, protocol.ReadSession, req)
		f.expect(data[0])
	}
}

func queryLeader(f *fixture) {
	call(f, protocol.PartitionInfo, partition.InfoRequest{ID: f.id, Confirm: true})
	f.expect(call(f, protocol.FindTime, partition.FindTimeRequest{ID: f.table}).Found)
	f.expect(call(f, protocol.FindMaxTime, partition.FindMaxTimeRequest{ID: f.table}).Found)
	f.expect(call(f, protocol.LookUpKeys, keylookup.Request{ID: f.table, Keys: [][]byte{[]byte("key")}}).Records[0])
	f.expect(call(f, protocol.ReadKeyHistory, keyhistory.Request{ID: f.history, Key: []byte("key"), Until: 1}).Records)
	call(f, protocol.Repair, repair.Request{ID: f.table}, nil)
	call(f, protocol.CountHeld, partition.CountHeldRequest{ID: f.id, Limits: partition.Limits{Retention: 365 * 24 * time.Hour}})
}

func deleteBefore(f *fixture) {
	req := partition.DeleteBeforeRequest{ID: f.id, Before: f.produce(f.id)}
	f.expect(call(f, protocol.DeleteBefore, req).Start == req.Before)
}

// startHeartbeat sends a heartbeat that the coordinator delays. The channel yields its outcome.
func (f *fixture) startHeartbeat(ctx context.Context) <-chan error {
	frame := protocol.GroupHeartbeat.RequestFrame(group.HeartbeatRequest{
		Group: f.samsaGroup, Member: self, Sequence: f.next(),
		Epoch: f.samsaMember.Epoch, Version: f.samsaMember.Assignment.Version,
	})
	done := make(chan error, 1)
	go func() {
		got, err := f.asClient.Call(ctx, "1", frame)
		resp, decodeErr := protocol.GroupHeartbeat.DecodeResponse(got.Head)
		done <- errors.Join(err, decodeErr, resp.Code.Err())
	}()
	synctest.Wait()
	f.expect(len(done) == 0)
	return done
}

func samsaMember(f *fixture) {
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	replaced := f.startHeartbeat(ctx)
	f.measure(samsaKind(protocol.GroupHeartbeat.Descriptor), func() { f.startHeartbeat(ctx) })
	f.must(<-replaced)

	call(f, protocol.Commit, offsets.CommitRequest{
		Group: f.samsaGroup, Member: self, MemberEpoch: f.samsaMember.Epoch, Partitions: commitOf(f.id),
	})
	f.expect(call(f, protocol.FetchOffsets, offsets.FetchRequest{
		Group: f.samsaGroup, Member: self, MemberEpoch: f.samsaMember.Epoch, Partitions: []partition.ID{f.id},
	}).Partitions[0].Found)
}

// awaitHeartbeat includes the tick that ends the delay. The short timeout makes that a millisecond.
func awaitHeartbeat(f *fixture) {
	req := group.HeartbeatRequest{
		Group: f.samsaGroup, Member: "1", Sequence: f.next(), Topics: []string{"queue"},
		SessionMs: timeoutMs, RebalanceMs: 3,
	}
	joined := call(f, protocol.GroupHeartbeat, req)
	call(f, protocol.GroupHeartbeat, group.HeartbeatRequest{
		Group: req.Group, Member: req.Member, Sequence: f.next(),
		Epoch: joined.Epoch, Version: joined.Assignment.Version,
	})
}

func cancelHeartbeat(f *fixture) {
	ctx, cancel := context.WithCancel(f.t.Context())
	f.startHeartbeat(ctx)
	f.measure(samsaKind(protocol.GroupHeartbeat.Descriptor), cancel)
}

func joinGroup(f *fixture) { f.expect(f.joinGroup(f.samsaGroup, "0", "queue").Assignment) }

func classicCommit(f *fixture) {
	req := f.classicRequest(classic.Commit, self)
	req.Commits = commitOf(f.id)
	f.expect(call(f, protocol.ClassicGroup, req).Committed)
}

func samsaShareMember(f *fixture) {
	call(f, protocol.ShareGroup, share.Request{
		Op: share.Heartbeat, Group: f.shareGroup, MemberID: self, Member: share.Member{Epoch: f.shareEpoch},
	})
	req := share.FetchRequest{
		Group: f.shareGroup, Member: self, Session: f.next(),
		MaxWaitMs: 100, MaxRecords: many, MaxBytes: 1 << 20,
	}
	next := share.PartitionRequest{ID: f.id, Fetch: true, Added: true}
	for range 2 {
		f.produce(f.id)
		req.Serial++
		req.Partitions = []share.PartitionRequest{next}
		resp := call(f, protocol.ShareFetch, req)
		req.Term = resp.Term
		next = share.PartitionRequest{ID: f.id, Fetch: true}
		for _, r := range resp.Partitions[0].Acquired {
			next.Acks = append(next.Acks, share.Ack{First: r.First, Last: r.Last, Types: []byte{share.Accept}})
		}
		f.expect(next.Acks)
	}
}

func queryGroups(f *fixture) {
	call(f, protocol.DescribeGroup, group.DescribeRequest{Group: f.samsaGroup})
	f.expect(call(f, protocol.ListGroups, group.ListRequest{}).Groups)
	req := protocol.OtherReadersRequest{Group: f.samsaGroup, Topics: []string{topic}}
	f.expect(call(f, protocol.FindOtherReaders, req).Readers)
}

func commitTransaction(f *fixture) {
	tx := f.beginTransaction(f.newName(), f.id)
	call(f, protocol.CommitInTransaction, txn.CommitRequest{
		Name: tx.name, Producer: tx.producer, Add: true,
		Group: f.samsaGroup, Member: self, MemberEpoch: f.samsaMember.Epoch, Partitions: commitOf(f.id),
	})
	call(f, protocol.EndTransaction, txn.EndRequest{
		Name: tx.name, Producer: tx.producer, Commit: true, Bump: true, AwaitMarkers: true,
	})
}

// abortTransaction uses the partition in which the unrelated transactions are open.
func abortTransaction(f *fixture) {
	tx := f.beginTransaction(f.newName(), f.queue)
	participant := txn.Participant{Partition: f.queue}
	f.expect(call(f, protocol.ListTransactions, txn.ListRequest{Name: tx.name}).Transactions)
	f.expect(call(f, protocol.ResolveTransaction, txn.ResolveRequest{
		ProducerID: tx.producer.ID, Participant: participant,
		MayBeUnjoined: true, Name: tx.name, Epoch: tx.producer.Epoch,
	}).Owed)
	f.expect(!call(f, protocol.CheckVerdict, txn.VerdictRequest{Producer: tx.producer}).Committing)
	state, _ := f.router.View.State(f.queue)
	call(f, protocol.FindCommittedEnd, protocol.CommittedEndRequest{ID: f.queue, Epoch: state.Epoch})
	call(f, protocol.MarkTransaction, txn.MarkRequest{
		Participant: participant, Epoch: state.Epoch,
		Marker: log.Marker{ProducerID: tx.producer.ID, ProducerEpoch: tx.producer.Epoch, Serial: tx.serial},
	})
	call(f, protocol.AbortTransaction, txn.AbortRequest{Name: tx.name, Serial: tx.serial})
}

func holdCommits(f *fixture) {
	t, _ := f.router.View.Topic(topicnames.Offsets)
	for _, hold := range []bool{true, false} {
		call(f, protocol.HoldCommits, txn.HoldRequest{Epoch: t.Partitions[0].Epoch, Sender: 1, Hold: hold})
	}
}

func raiseLevel(f *fixture) {
	call(f, protocol.FinalizeUpgrade, upgrade.FinalizeRequest{Seen: int64(f.seen())})
}

func topicLife(f *fixture) {
	cfg := samsa.TopicConfig{Name: f.newName(), Replicas: 2}
	id := call(f, protocol.CreateTopic, partition.CreateTopicRequest{Config: cfg}).Topic
	call(f, protocol.AddPartitions, partition.AddPartitionsRequest{Seen: f.seen(), Topic: id, Total: 2})
	call(f, protocol.DeleteTopic, partition.DeleteTopicRequest{Seen: f.seen(), Topic: id})
}

func alterTopic(f *fixture) {
	cfg := samsa.TopicConfig{Retention: time.Duration(f.next()) * time.Minute}
	call(f, protocol.AlterTopic, partition.AlterTopicRequest{Seen: f.seen(), Topic: f.queue.Topic, Config: cfg})
}

func replaceTopicConfig(f *fixture) {
	t, _ := f.router.View.TopicByID(f.table.Topic)
	change := partition.ChangeTopic{Topic: t.ID, Expect: t.Config, Config: t.Config}
	change.Config.MaxBatchBytes--
	call(f, protocol.ReplaceTopicConfig, partition.ReplaceTopicConfigRequest{Seen: f.seen(), Change: change})
}

func samsaACLs(f *fixture) {
	change := acl.Change{AddSuperUsers: []string{"User:" + f.newName()}}
	call(f, protocol.ChangeACLs, acl.ChangeRequest{Seen: int64(f.seen()), Change: change})
	f.expect(call(f, protocol.DescribeACLs, protocol.DescribeACLsRequest{Seen: f.seen()}).Policy)
}

func restore(f *fixture) {
	name := f.newName()
	cfg := samsa.TopicConfig{Name: name, Partitions: 1, Replicas: 2}
	call(f, protocol.RestoreTopic, partition.RestoreTopicRequest{Config: cfg, Mark: name})
	t, _ := f.router.View.Topic(name)
	id := partition.ID{Topic: t.ID}
	call(f, protocol.TransferLeader, partition.TransferRequest{Seen: f.seen(), ID: id, To: 1})
	f.expect(call(f, protocol.Load, partition.LoadRequest{ID: id, Mark: name, End: 1}, batchOf(nil)).End)
	call(f, protocol.CommitRestored, offsets.RestoreRequest{
		Mark:  name,
		Group: f.idleGroup, MemberEpoch: offsets.NoMember, Partitions: commitOf(id),
	})
	call(f, protocol.FinishRestore, partition.FinishRestoreRequest{Seen: f.seen(), Mark: name})
	call(f, protocol.DeleteTopic, partition.DeleteTopicRequest{Seen: f.seen(), Topic: t.ID})
}

func moveLeader(f *fixture) {
	for _, replicas := range [][]partition.BrokerID{{2, 1}, {1, 2}} {
		call(f, protocol.TransferLeader, partition.TransferRequest{Seen: f.seen(), ID: f.id, To: replicas[0]})
		call(f, protocol.Reassign, partition.ReassignRequest{Seen: f.seen(), ID: f.id, Replicas: replicas})
	}
	call(f, protocol.ElectUnclean, partition.ElectRequest{Seen: f.seen(), ID: f.id})
}

func planResize(f *fixture) {
	call(f, protocol.Resize, partition.ResizeRequest{
		Seen: f.seen(), Brokers: []partition.BrokerID{1, 2}, ValidateOnly: true,
	})
}

func changeVoters(f *fixture) {
	f.must(f.admin.AddVoter(f.t.Context(), 2))
	call(f, protocol.ChangeVoters, partition.VoterRequest{Seen: f.seen(), Remove: 2})
}

func removeBroker(f *fixture) {
	id := samsa.BrokerID(f.next())
	f.must(f.openBroker(id).Close())
	var b partition.Broker
	f.must(f.router.WaitUntil(f.t.Context(), func() bool {
		b, _ = f.router.View.Broker(id)
		return b.Fenced
	}))
	call(f, protocol.RemoveBroker, partition.RemoveBrokerRequest{Seen: f.seen(), Broker: id, Epoch: b.Epoch})
}
