package remote

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A copyFixture has the topic "orders" in two Samsa clusters. The source has ten records, of which
// the group "pay" has read four. Each record needs a batch of its own in the target.
type copyFixture struct {
	t        *testing.T
	from, to *samsa.Client
	target   copyTarget
}

func newCopyFixture(t *testing.T) *copyFixture {
	f := &copyFixture{t: t, from: openSamsaBroker(t, samsa.Config{}).Client(), target: startSamsaTarget(t)}
	f.to = f.target.dial(t)
	require.NoError(t, f.from.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
	require.NoError(t, f.to.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", MaxBatchBytes: 400}))
	for i := range 10 {
		sendEach(t, f.from, keyedRecord("orders", fmt.Sprint(i)))
	}
	f.commit(f.from, "pay", 4)
	return f
}

func keyedRecord(topic, key string) samsa.Record {
	return samsa.Record{Topic: topic, Key: []byte(key), Value: make([]byte, 200)}
}

func (f *copyFixture) copy(groups ...string) error {
	return Copy(f.t.Context(), f.from, f.to, "orders", groups...)
}

// copyWhile is like copy, but calls action before the first write.
func (f *copyFixture) copyWhile(action func(batch *[]byte)) error {
	var once sync.Once
	to := dialTransport(f.t, f.target.addrs, beforeProduce{f.target.transport(), nil, func(batch *[]byte) { once.Do(func() { action(batch) }) }})
	return Copy(f.t.Context(), f.from, to, "orders", "pay")
}

func (f *copyFixture) commit(client *samsa.Client, group string, offset samsa.Offset) {
	require.NoError(f.t, client.Group(group).Commit(f.t.Context(), positionAt("orders", 0, offset)))
}

// join adds a member to a group, and returns once it has received a record.
func (f *copyFixture) join(client *samsa.Client, cfg samsa.ConsumerConfig) *samsa.Consumer {
	consumer, err := client.NewConsumer(cfg)
	require.NoError(f.t, err)
	_, err = consumer.Poll(f.t.Context(), 1)
	require.NoError(f.t, err)
	return consumer
}

func (f *copyFixture) deleteBefore(client *samsa.Client, offset samsa.Offset) {
	_, err := client.Topic("orders").Partition(0).DeleteBefore(f.t.Context(), offset)
	require.NoError(f.t, err)
}

func (f *copyFixture) requireCopied() {
	require.NoError(f.t, f.copy("pay"))
	require.Equal(f.t, formatTopic(f.t, f.from, "orders"), formatTopic(f.t, f.to, "orders"))
	require.Equal(f.t, unreadRecords(f.t, f.from, "orders", "pay"), unreadRecords(f.t, f.to, "orders", "pay"))
}

// beforeProduce is a transport, and its node, that calls a hook before each produce request.
type beforeProduce struct {
	transport.Transport
	transport.Node
	hook func(batch *[]byte)
}

func (b beforeProduce) Join(addr transport.Addr, h transport.Handler) (_ transport.Node, err error) {
	b.Node, err = b.Transport.Join(addr, h)
	return b, err
}

func (b beforeProduce) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if req.Kind == protocol.Produce.Kind {
		b.hook(&req.Data[0])
	}
	return b.Node.Call(ctx, to, req)
}

// copyInterrupted runs Copy until it has written n batches.
func copyInterrupted(t *testing.T, from *samsa.Client, target copyTarget, topic string, n int) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	faults := new(interrupter)
	faults.schedule(protocol.Produce.Kind, n, requestLost, cancel)
	to := dialTransport(t, target.addrs, interruptedTransport{target.transport(), faults})
	require.ErrorIs(t, Copy(ctx, from, to, topic), context.Canceled)
}

func runCopyCase(t *testing.T, name string, test func(*testing.T, *copyFixture)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newCopyFixture(t)) }) })
}

func TestCopyRefusesBeforeWriting(t *testing.T) {
	pay := samsa.ConsumerConfig{Group: "pay", Topics: []string{"orders"}}
	for name, tt := range map[string]struct {
		prepare func(*testing.T, *copyFixture)
		want    string
	}{
		"running group": {func(_ *testing.T, f *copyFixture) { f.join(f.from, pay) }, `group "pay" in the source cluster`},
		"running group without commits": {func(_ *testing.T, f *copyFixture) {
			f.join(f.from, samsa.ConsumerConfig{Group: "new", Topics: pay.Topics, Manual: true})
		}, `group "new" in the source cluster`},
		"group running in the target": {func(t *testing.T, f *copyFixture) {
			require.NoError(t, f.to.CreateTopic(t.Context(), samsa.TopicConfig{Name: "other"}))
			sendEach(t, f.to, keyedRecord("other", "a"))
			f.join(f.to, samsa.ConsumerConfig{Group: "pay", Topics: []string{"other"}})
		}, "until all of its topics are copied"},
		"forgotten group with external offsets": {func(t *testing.T, f *copyFixture) {
			require.NoError(t, f.join(f.from, samsa.ConsumerConfig{Group: "billing", Topics: pay.Topics, ExternalOffsets: new(memoryOffsets)}).Close())
		}, "CopyWithExternalOffsets"},
		"offset beyond the end": {func(_ *testing.T, f *copyFixture) { f.commit(f.from, "pay", 11) }, "reset it"},
		"other records":         {func(t *testing.T, f *copyFixture) { sendEach(t, f.to, keyedRecord("orders", "x")) }, "has records in the other cluster"},
		"other records, source without its first": {func(t *testing.T, f *copyFixture) {
			f.deleteBefore(f.from, 5)
			sendEach(t, f.to, keyedRecord("orders", "x"))
		}, "has records in the other cluster"},
		"records after the copy": {func(t *testing.T, f *copyFixture) {
			f.requireCopied()
			sendEach(t, f.to, keyedRecord("orders", "x"))
		}, "has records in the other cluster"},
		"group has continued in the target": {func(_ *testing.T, f *copyFixture) {
			f.requireCopied()
			f.commit(f.to, "pay", 5)
		}, "has read further"},
		"large record": {func(t *testing.T, f *copyFixture) {
			sendEach(t, f.from, samsa.Record{Topic: "orders", Value: make([]byte, 400)})
		}, "MaxBatchBytes is 400"},
		"other dead letters": {func(t *testing.T, f *copyFixture) {
			for key, client := range map[string]*samsa.Client{"a": f.from, "b": f.to} {
				require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "pay.dead", Compact: true}))
				sendEach(t, client, keyedRecord("pay.dead", key))
			}
		}, `topic "pay.dead", which holds the dead letters`},
		"more partitions": {func(t *testing.T, f *copyFixture) {
			require.NoError(t, f.to.AddPartitions(t.Context(), "orders", 2))
		}, "create it with 1"},
		"same cluster": {func(_ *testing.T, f *copyFixture) { f.to = f.from }, "the same cluster"},
	} {
		runCopyCase(t, name, func(t *testing.T, f *copyFixture) {
			tt.prepare(t, f)
			before := formatTopic(t, f.to, "orders")
			require.ErrorContains(t, f.copy("pay"), tt.want)
			require.Equal(t, before, formatTopic(t, f.to, "orders"))
		})
	}
}

func TestCopyCommitsNothingAfterConcurrentChanges(t *testing.T) {
	for name, tt := range map[string]struct {
		action    func(*testing.T, *copyFixture, *[]byte)
		want      string
		resumable bool
	}{
		"producer in the source": {func(t *testing.T, f *copyFixture, _ *[]byte) { sendEach(t, f.from, keyedRecord("orders", "x")) }, "stop the producers", true},
		"commit in the source":   {func(_ *testing.T, f *copyFixture, _ *[]byte) { f.commit(f.from, "pay", 7) }, "stop all groups", true},
		"producer in the target": {func(t *testing.T, f *copyFixture, _ *[]byte) { sendEach(t, f.to, keyedRecord("orders", "x")) }, "another producer", false},
		"changed timestamp": {func(_ *testing.T, _ *copyFixture, batch *[]byte) {
			var b log.Builder
			b.Identify(log.Batch(*batch).ProducerID(), 0, 0)
			b.Append(1, []byte("0"), make([]byte, 200), nil)
			*batch = b.Build()
		}, "the target has changed records", false},
	} {
		runCopyCase(t, name, func(t *testing.T, f *copyFixture) {
			require.ErrorContains(t, f.copyWhile(func(batch *[]byte) { tt.action(t, f, batch) }), tt.want)
			_, err := f.to.Group("pay").Info(t.Context())
			require.ErrorIs(t, err, samsa.ErrUnknownGroup)
			if tt.resumable {
				f.requireCopied()
			} else {
				require.ErrorContains(t, f.copy("pay"), "has records in the other cluster")
			}
		})
	}
}

func TestCopySucceeds(t *testing.T) {
	runCopyCase(t, "into an emptied target", func(t *testing.T, f *copyFixture) {
		sendEach(t, f.to, keyedRecord("orders", "x"), keyedRecord("orders", "y"))
		f.commit(f.to, "pay", 100)
		f.deleteBefore(f.to, -1)
		f.requireCopied()
	})
	runCopyCase(t, "after a partial copy by a producer", func(t *testing.T, f *copyFixture) {
		for rec, err := range f.from.Topic("orders").Partition(0).Range(t.Context(), 0, 3) {
			require.NoError(t, err)
			sendEach(t, f.to, rec)
		}
		f.requireCopied()
	})
	runCopyCase(t, "again after the source has continued", func(t *testing.T, f *copyFixture) {
		f.requireCopied()
		sendEach(t, f.from, keyedRecord("orders", "x"))
		f.commit(f.from, "pay", 11)
		f.requireCopied()
	})
	runCopyCase(t, "with a stopped static member", func(t *testing.T, f *copyFixture) {
		require.NoError(t, f.join(f.from, samsa.ConsumerConfig{Group: "pay", Topics: []string{"orders"}, InstanceID: "a"}).Close())
		f.requireCopied()
	})
	runCopyCase(t, "with a group that has not read every partition", func(t *testing.T, f *copyFixture) {
		require.NoError(t, f.from.AddPartitions(t.Context(), "orders", 2))
		require.NoError(t, f.to.AddPartitions(t.Context(), "orders", 2))
		f.requireCopied()
		info, err := f.to.Group("pay").Info(t.Context())
		require.NoError(t, err)
		require.Len(t, info.Partitions, 2, "without a commit, StartLatest would skip the partition")
	})
	runCopyCase(t, "with the application's commit metadata", func(t *testing.T, f *copyFixture) {
		pos := positionAt("orders", 0, 4)
		pos.Metadata = "v=2"
		require.NoError(t, f.from.Group("pay").Commit(t.Context(), pos))
		require.NoError(t, f.copy())
		info, err := f.to.Group("pay").Info(t.Context())
		require.NoError(t, err)
		require.Equal(t, "v=2", info.Partitions[0].Metadata)
	})
}

// The stored offset counts, not the commit, which may lag behind it.
func TestCopyWithExternalOffsetsResumesAtStoredOffset(t *testing.T) {
	runCopyCase(t, "billing", func(t *testing.T, f *copyFixture) {
		store := new(memoryOffsets)
		cfg := samsa.ConsumerConfig{Group: "billing", Topics: []string{"orders"}, ExternalOffsets: store}
		run := func() error {
			return CopyWithExternalOffsets(t.Context(), f.from, f.to, "orders", map[string]samsa.ExternalOffsets{"billing": store})
		}
		require.ErrorContains(t, run(), "has committed nothing")
		require.NoError(t, f.join(f.from, cfg).Close())
		store.set(storedKey(t, f.from, "orders", 0), 7)
		f.deleteBefore(f.from, 2)

		store.set(storedKey(t, f.to, "orders", 0), 0) // as if the group had been started too early
		require.ErrorContains(t, run(), "is 0 instead of 5")
		require.Empty(t, formatTopic(t, f.to, "orders"))
		store.rows.Delete(storedKey(t, f.to, "orders", 0))

		require.NoError(t, run())
		consumer, err := f.to.NewConsumer(cfg)
		require.NoError(t, err)
		recs, err := consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		require.Equal(t, "7", string(recs[0].Key))
	})
}

// Handlers ignore a commit in a requeue topic that has neither an epoch nor metadata, because it
// comes from an offset reset. Copy must preserve that distinction, although its commits have no epoch.
func TestCopyPreservesPositionInRequeueTopic(t *testing.T) {
	for name, tt := range map[string]struct {
		epoch samsa.Epoch
		want  []string
	}{"commit of a handler": {0, []string{"b"}}, "offset reset": {-1, []string{"a", "b"}}} {
		runCopyCase(t, name, func(t *testing.T, f *copyFixture) {
			require.NoError(t, f.from.CreateTopic(t.Context(), samsa.TopicConfig{Name: "pay.again", Retention: -1}))
			sendEach(t, f.from, keyedRecord("pay.again", "a"), keyedRecord("pay.again", "b"))
			consumer := f.join(f.from, samsa.ConsumerConfig{Group: "pay", Topics: []string{"pay.again"}, Manual: true})
			pos := positionAt("pay.again", 0, 1)
			pos.Epoch = tt.epoch
			require.NoError(t, consumer.CommitAt(t.Context(), pos))
			require.NoError(t, consumer.Close())
			f.commit(f.from, "pay", 10)
			require.NoError(t, f.copy("pay"))

			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			var handled []string
			require.NoError(t, handle.Run(ctx, f.to, handle.Config{Group: "pay", Topics: []string{"orders"}, Workers: 1}, func(_ context.Context, rec samsa.Record) error {
				handled = append(handled, string(rec.Key))
				return nil
			}))
			require.Equal(t, tt.want, handled)
			require.ErrorContains(t, f.copy("pay"), "has handled requeued records", "the handlers have emptied the topic")
		})
	}
}

func TestCopyResumesAfterTargetCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { testResumeAfterTargetCompaction(t, startSamsaTarget(t)) })
}

func testResumeAfterTargetCompaction(t *testing.T, target copyTarget) {
	ctx, from, to := t.Context(), openSamsaBroker(t, samsa.Config{}).Client(), target.dial(t)
	require.NoError(t, from.CreateTopic(ctx, samsa.TopicConfig{Name: "users", Compact: true}))
	require.NoError(t, to.CreateTopic(ctx, samsa.TopicConfig{Name: "users", Compact: true, MaxBatchBytes: 400, MaxCompactionLag: time.Second}))
	for i, key := range []string{"a", "a", "b", "a", "c", "d", "e", "f"} {
		rec := keyedRecord("users", key)
		rec.Time = time.Now().Add(time.Duration(i-10) * time.Minute) // Kafka rolls segments by timestamp
		sendEach(t, from, rec)
	}
	require.NoError(t, from.Group("pay").Commit(ctx, positionAt("users", 0, 2)))
	copyInterrupted(t, from, target, "users", 6)
	pollUntilTrue(t, func() bool { return len(formatTopic(t, to, "users")) == 4 })
	require.NoError(t, Copy(ctx, from, to, "users", "pay"))
	want := formatTopic(t, from, "users")[2:]
	require.Equal(t, want, formatTopic(t, to, "users"))
	require.Equal(t, want, unreadRecords(t, to, "users", "pay"))
}

// If the source has compacted a copied value together with its tombstone, resuming would leave the
// deleted key in the target.
func TestCopyRefusesToResumeAfterSourceRemovedTombstone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, from, target := t.Context(), openSamsaBroker(t, samsa.Config{}).Client(), startSamsaTarget(t)
		to := target.dial(t)
		require.NoError(t, from.CreateTopic(ctx, samsa.TopicConfig{Name: "users", Compact: true, MaxCompactionLag: time.Second, TombstoneRetention: time.Second}))
		require.NoError(t, to.CreateTopic(ctx, samsa.TopicConfig{Name: "users", Compact: true, MaxBatchBytes: 400}))
		sendEach(t, from, keyedRecord("users", "a"), keyedRecord("users", "b"), keyedRecord("users", "c"), samsa.Record{Topic: "users", Key: []byte("a")})
		copyInterrupted(t, from, target, "users", 2)
		pollUntilTrue(t, func() bool { return len(formatTopic(t, from, "users")) == 2 })
		require.ErrorContains(t, Copy(ctx, from, to, "users"), "has compacted or deleted since an earlier Copy")
	})
}

func TestCopyRefusesWhatKafkaWouldLose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { testKafkaRefusals(t, startFakeKafkaTarget(t)) })
}

// testKafkaRefusals checks that Copy sees the settings of a Kafka topic, and that the remedies work.
func testKafkaRefusals(t *testing.T, target copyTarget) {
	ctx, from, to := t.Context(), openSamsaBroker(t, samsa.Config{}).Client(), target.dial(t)
	require.NoError(t, from.CreateTopic(ctx, samsa.TopicConfig{Name: "old", Partitions: 2, KeyHash: samsa.XXHash64}))
	old := keyedRecord("old", "a")
	old.Time = time.Now().AddDate(0, 0, -30)
	sendEach(t, from, keyedRecord("old", "b"), old)

	kafka := target.transport().(*Kafka)
	admin, err := kgo.NewClient(append(slices.Clone(kafka.Options), kgo.SeedBrokers(target.addrs...))...)
	require.NoError(t, err)
	defer admin.Close()
	require.NoError(t, to.CreateTopic(ctx, samsa.TopicConfig{Name: "old", Partitions: 2, MaxBatchBytes: 256}))
	configure := func(timestamps, retention, batch string) {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "old", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: topicconfig.TimestampType, Value: &timestamps}, {Name: topicconfig.RetentionMs, Value: &retention}, {Name: topicconfig.MaxMessageBytes, Value: &batch},
			},
		}}
		resp, err := req.RequestWith(ctx, admin)
		require.NoError(t, err)
		require.Zero(t, resp.Resources[0].ErrorCode)
		pollUntilTrue(t, func() bool { // Kafka applies changes asynchronously
			unexported.KnownTopics(to)
			info, err := to.Topic("old").Info(ctx)
			return err == nil && fmt.Sprint(info.Config.MaxBatchBytes) == batch
		})
	}
	configure("LogAppendTime", "86400000", "270")
	err = Copy(ctx, from, to, "old")
	require.ErrorIs(t, err, samsa.ErrInvalidTimestamp)
	for _, remedy := range []string{"raise the target's Retention", "raise it to 271", "CreateTime", "list the topic in Kafka.XXHash64"} {
		require.ErrorContains(t, err, remedy)
	}
	require.Empty(t, formatTopic(t, to, "old"))

	configure("CreateTime", "-1", "271")
	kafka.XXHash64 = []string{"old"}
	require.NoError(t, Copy(ctx, from, dialTransport(t, target.addrs, kafka), "old"))
	require.Equal(t, formatTopic(t, from, "old"), formatTopic(t, to, "old"))
}

func TestCopyReportsKafkaErrors(t *testing.T) {
	for name, tt := range map[string]struct {
		key  kmsg.Key
		err  *kerr.Error
		want error
	}{
		"unreadable configuration": {kmsg.DescribeConfigs, kerr.TopicAuthorizationFailed, errConfigUnreadable},
		"rejected batch":           {kmsg.Produce, kerr.TopicAuthorizationFailed, samsa.ErrDenied},
		"lasting outage":           {kmsg.Produce, kerr.NotEnoughReplicas, samsa.ErrNotEnoughReplicas},
	} {
		runCopyCase(t, name, func(t *testing.T, f *copyFixture) {
			kafka, target := startFakeKafkaInBubble(t)
			require.NoError(t, target.dial(t).CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
			kafka.Fault(kfake.Fault{Keys: []kmsg.Key{tt.key}, Err: tt.err, Count: -1})
			require.ErrorIs(t, Copy(t.Context(), f.from, target.dial(t), "orders"), tt.want)
		})
	}
}

func TestCopyRefusesTopicOfShareGroup(t *testing.T) {
	runCopyCase(t, "billing", func(t *testing.T, f *copyFixture) {
		position := samsa.Position{Topic: "orders", Metadata: "samsa.share.1;;0;"}
		require.NoError(t, f.from.Group("mail").Commit(t.Context(), position))
		require.ErrorContains(t, Copy(t.Context(), f.from, f.to, "orders"), `group "mail": it is a share group`)
	})
}
