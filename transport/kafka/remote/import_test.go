package remote

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// An import is a backup of Kafka that is restored into Samsa without a gap.

var importCases = map[string]func(*importTest){
	"records":      (*importTest).testRecords,
	"transactions": (*importTest).testTransactions,
	"compaction":   (*importTest).testCompaction,
	"configs":      (*importTest).testConfigs,
	"groups":       (*importTest).testGroups,
}

func TestImportOnKafka(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	addrs := realkafka.Start(ctx, t, realkafka.Config{Properties: []string{"log.cleaner.backoff.ms=200"}}).Addrs()
	for name, run := range importCases {
		t.Run(name, func(t *testing.T) {
			run(&importTest{T: t, ctx: ctx, prefix: name, addrs: addrs, source: dial(ctx, t, addrs), store: storetest.Memory(), compact: func() {}})
		})
	}
}

func TestImportFromFakeBroker(t *testing.T) {
	for name, run := range importCases {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
				run(&importTest{
					T: t, ctx: ctx, prefix: name, addrs: kafka.ListenAddrs(), options: []kgo.Opt{kafka.dialer},
					source: kafka.dial(), store: storetest.Memory(), compact: kafka.Compact,
				})
			})
		})
	}
}

func TestImportRefusesTopicWithUnknownConfigs(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		store := storetest.Memory()
		_, err := backup.Once(ctx, kafka.dial(), store, backup.Config{})
		require.ErrorIs(t, err, samsa.ErrDenied)
		require.ErrorContains(t, err, `"busy"`)
		require.ErrorContains(t, err, "DescribeConfigs")
		for p := range backup.Points(ctx, store) {
			t.Errorf("the archive has point %v", p)
		}
	})
}

func TestImportFailsAtOnceForOversizedCommitMetadata(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		committer, err := kgo.NewClient(kafka.dialer, kgo.SeedBrokers(kafka.ListenAddrs()...))
		require.NoError(t, err)
		defer committer.Close()
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Topics = "verbose", []kmsg.OffsetCommitRequestTopic{{
			Topic: "busy", TopicID: kafka.TopicInfo("busy").TopicID,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Metadata: new(strings.Repeat("ü", 3000))}}, // Kafka's limit counts characters
		}}
		_, err = req.RequestWith(ctx, committer)
		require.NoError(t, err)
		start := time.Now()
		_, err = backup.Once(ctx, kafka.dial(), storetest.Memory(), backup.Config{})
		require.Regexp(t, `"verbose".* too large`, fmt.Sprint(err))
		require.Less(t, time.Since(start), time.Second)
	})
}

// Kafka responds to a client over its quota with no partitions.
func TestImportWaitsForQuota(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		client := kafka.dial()
		sendValues(ctx, t, client, "busy", "a", "b")
		for range 10 {
			kafka.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
				resp := req.ResponseKind().(*kmsg.FetchResponse)
				resp.ThrottleMillis = 200
				return resp, nil, true
			})
		}
		point, err := backup.Once(ctx, client, storetest.Memory(), backup.Config{})
		require.NoError(t, err)
		require.EqualValues(t, 2, point.Records)
	})
}

// An importTest imports the topics whose names start with its prefix.
type importTest struct {
	*testing.T
	ctx     context.Context
	prefix  string
	addrs   []string
	options []kgo.Opt
	source  *samsa.Client
	store   backup.Store
	compact func() // runs Kafka's cleaner, unless that runs by itself
	log     bytes.Buffer
}

func (it *importTest) testRecords() {
	it.createTopic("records", 3)
	it.createTopic("records-stamped", 1, "message.timestamp.type=LogAppendTime")
	it.createTopic("records-none", 2)
	var want []*kgo.Record
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		var records []*kgo.Record
		for j := range 30 {
			records = append(records, &kgo.Record{
				Topic: "records", Key: fmt.Append(nil, "key-", j), Value: bytes.Repeat(fmt.Append(nil, i, j), 50),
				Headers: []kgo.RecordHeader{{Key: "codec", Value: fmt.Append(nil, i)}}, Timestamp: time.Now().Add(-time.Hour),
			})
		}
		want = append(want, it.produce(it.newClient(kgo.ProducerBatchCompression(codec)), records...)...)
		it.produce(it.newClient(kgo.ProducerBatchCompression(codec)), &kgo.Record{Topic: "records-stamped", Timestamp: time.Unix(1, 0)})
		if i == 0 {
			_, err := it.source.Topic("records").Partition(1).DeleteBefore(it.ctx, 3) // inside a batch
			require.NoError(it, err)
		}
		if i == 2 {
			it.backUp()
		}
	}
	last := it.backUp()
	require.Equal(it, last.Number, it.backUp().Number, "an unchanged cluster needs no point")

	target := it.restore()
	var kept []*kgo.Record
	for _, r := range want {
		if r.Partition != 1 || r.Offset >= 3 {
			kept = append(kept, r)
		}
	}
	it.requireRecords(target, "records", kept)
	producer, err := target.NewProducer(samsa.ProducerConfig{})
	require.NoError(it, err)
	for _, r := range want[:30] {
		sent, err := producer.Send(it.ctx, samsa.Record{Topic: "records", Key: r.Key})
		require.NoError(it, err)
		require.EqualValues(it, r.Partition, sent.Partition, "key %s must stay in its partition", r.Key)
	}
}

func (it *importTest) testTransactions() {
	it.createTopic("transactions", 1)
	record := func(value string) *kgo.Record { return &kgo.Record{Topic: "transactions", Value: []byte(value)} }
	plain, first, second := it.newClient(), it.newClient(kgo.TransactionalID("first")), it.newClient(kgo.TransactionalID("second"))
	begin := func(c *kgo.Client, value string) []*kgo.Record {
		require.NoError(it, c.BeginTransaction())
		return it.produce(c, record(value), record(value))
	}
	awaitEnd := func(want samsa.Offset) { // markers are written after the transaction has ended
		it.await(func() bool {
			info, err := it.source.Topic("transactions").Partition(0).Info(it.ctx)
			return err == nil && info.Stable == want
		})
	}
	begin(first, "aborted")
	want := begin(second, "committed")
	require.NoError(it, first.EndTransaction(it.ctx, kgo.TryAbort))
	require.NoError(it, second.EndTransaction(it.ctx, kgo.TryCommit))
	awaitEnd(6)
	hidden := append(begin(first, "open"), it.produce(plain, record("behind the open one"))...)
	require.NoError(it, it.source.Group("transactions-uncommitted").Commit(it.ctx, samsa.Position{Topic: "transactions", Offset: 9}))

	it.backUp()
	require.Regexp(it, `open transaction.* topic=transactions partition=0 from=6 to=9`, it.log.String())
	target := it.restore()
	it.requireRecords(target, "transactions", want)
	require.EqualValues(it, 6, it.positions(target, "transactions-uncommitted")[0].Offset, "the group must not skip the next records")

	require.NoError(it, first.EndTransaction(it.ctx, kgo.TryCommit))
	begin(second, "aborted at the end")
	require.NoError(it, second.EndTransaction(it.ctx, kgo.TryAbort))
	awaitEnd(13)
	it.log.Reset()
	it.backUp()
	require.Empty(it, it.log.String())
	it.requireRecords(it.restore(), "transactions", append(want, hidden...))
}

func (it *importTest) testCompaction() {
	// Each batch is a second newer than the previous one, so it closes that one's segment.
	it.createTopic("compaction", 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")
	clock := time.Now().Add(-time.Minute)
	put := func(producer *kgo.Client, pairs ...string) (records []*kgo.Record) {
		clock = clock.Add(time.Second)
		for _, pair := range pairs {
			r := &kgo.Record{Topic: "compaction", Timestamp: clock}
			r.Key, r.Value, _ = bytes.Cut([]byte(pair), []byte("=")) // without a value, it is a tombstone
			records = append(records, r)
		}
		return it.produce(producer, records...)
	}
	plain, aborter := it.newClient(), it.newClient(kgo.TransactionalID("compaction"))
	put(plain, "a=1")
	kept := put(plain, "b=1", "c=1", "d=1", "e=1")
	it.backUp()
	put(plain, "a=2")
	kept = append([]*kgo.Record{kept[0], kept[2]}, put(plain, "a=3", "c", "e=2")...)
	require.NoError(it, aborter.BeginTransaction())
	put(aborter, "f=aborted") // so that the log ends with a hole
	require.NoError(it, aborter.EndTransaction(it.ctx, kgo.TryAbort))
	it.await(func() bool {
		it.compact()
		return len(it.read(it.source, "compaction")) == len(kept) && it.bounds(it.source, "compaction")[0][1] == 11
	})
	for range 2 { // the archive from before the compaction, and a new one
		it.backUp()
		it.requireRecords(it.restore(), "compaction", kept)
		it.store = storetest.Memory()
	}
}

func (it *importTest) testConfigs() {
	const forever = "9223372036854775807"
	cases := []struct {
		kafka string
		want  samsa.TopicConfig
	}{
		{"", samsa.TopicConfig{Retention: 7 * 24 * time.Hour, RetentionBytes: -1, KeyHash: samsa.Murmur2}},
		{"retention.ms=-1 retention.bytes=-2", samsa.TopicConfig{Retention: -1, RetentionBytes: -1}},
		{"retention.ms=" + forever + " retention.bytes=" + forever, samsa.TopicConfig{Retention: -1, RetentionBytes: 1<<63 - 1}},
		{"cleanup.policy= retention.ms=1000 retention.bytes=1", samsa.TopicConfig{Retention: -1, RetentionBytes: -1}},
		{"cleanup.policy=compact retention.ms=0 retention.bytes=0", samsa.TopicConfig{Compact: true}},
		{"cleanup.policy=delete,compact retention.ms=86400000", samsa.TopicConfig{CompactAndDelete: true, Retention: 24 * time.Hour}},
		{"segment.bytes=2147483647 max.message.bytes=2147483647", samsa.TopicConfig{SegmentBytes: 1 << 30, MaxBatchBytes: 64 << 20}},
		{"max.message.bytes=0", samsa.TopicConfig{MaxBatchBytes: 1 << 20}},
		{"max.message.bytes=300", samsa.TopicConfig{MaxBatchBytes: 300}},
		{"min.insync.replicas=3", samsa.TopicConfig{MinISR: 1}},
		{"cleanup.policy=compact min.compaction.lag.ms=" + forever + " max.compaction.lag.ms=" + forever + " delete.retention.ms=" + forever, samsa.TopicConfig{MaxCompactionLag: -1, TombstoneRetention: -1}},
		{"message.timestamp.before.max.ms=0 message.timestamp.after.max.ms=" + forever, samsa.TopicConfig{MaxTimestampAge: time.Millisecond, MaxTimestampAhead: -1}},
	}
	producer := it.newClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i, c := range cases {
		name := fmt.Sprint("configs-", i)
		it.createTopic(name, 1, "retention.ms=604800000")
		it.produce(producer, &kgo.Record{Topic: name, Key: []byte("key"), Value: make([]byte, 1000)})
		it.alterTopic(name, strings.Fields(c.kafka+" segment.ms=86400000"))
	}
	it.backUp()
	target := it.restore()
	for i, c := range cases {
		info, err := target.Topic(fmt.Sprint("configs-", i)).Info(it.ctx)
		require.NoError(it, err)
		require.NoError(it, info.Config.Mismatch(c.want), c.kafka)
		require.Equal(it, samsa.Synced, info.Config.Durability)
		require.Len(it, it.read(target, info.Config.Name), 1, c.kafka)
	}

	// A limit on the topic without a policy takes effect, and does not revive the other one.
	require.NoError(it, it.source.AlterTopic(it.ctx, samsa.TopicConfig{Name: "configs-3", Retention: time.Hour}))
	info, err := it.source.Topic("configs-3").Info(it.ctx)
	require.NoError(it, err)
	require.NoError(it, info.Config.Mismatch(samsa.TopicConfig{Retention: time.Hour, RetentionBytes: -1}))
}

func (it *importTest) testGroups() {
	it.createTopic("groups", 1)
	sendValues(it.ctx, it.T, it.source, "groups", "a", "b", "c")
	classic := it.newClient(kgo.ConsumerGroup("groups-classic"), kgo.ConsumeTopics("groups"), kgo.DisableAutoCommit(), kgo.Balancers(kgo.RangeBalancer()))
	require.NoError(it, classic.CommitRecords(it.ctx, classic.PollRecords(it.ctx, 1).Records()...))
	modern, err := it.source.NewConsumer(samsa.ConsumerConfig{Group: "groups-kip848", Topics: []string{"groups"}, Manual: true})
	require.NoError(it, err)
	defer modern.Close()
	records, err := modern.Poll(it.ctx, 2)
	require.NoError(it, err)
	require.NoError(it, modern.Commit(it.ctx, records...))
	stopped := samsa.Position{Topic: "groups", Offset: 1, Metadata: strings.Repeat("m", 4096)}
	require.NoError(it, it.source.Group("groups/stopped ü").Commit(it.ctx, stopped))

	it.backUp()
	target := it.restore()
	member, _ := classic.GroupMetadata() // franz-go commits this as the metadata
	for group, want := range map[string]samsa.Position{
		"groups-classic":   {TopicPartition: stopped.TopicPartition, Offset: 1, Metadata: member},
		"groups-kip848":    {TopicPartition: stopped.TopicPartition, Offset: 2},
		"groups/stopped ü": stopped,
	} {
		require.Equal(it, []samsa.Position{want}, it.positions(target, group))
		consumer, err := target.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{"groups"}})
		require.NoError(it, err)
		records, err := consumer.Poll(it.ctx, 1)
		require.NoError(it, err)
		require.Equal(it, want.Offset, records[0].Offset)
		require.NoError(it, consumer.Close())
	}
}
