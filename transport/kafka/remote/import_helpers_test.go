package remote

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (it *importTest) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(it.options, options, []kgo.Opt{kgo.SeedBrokers(it.addrs...)})...)
	require.NoError(it, err)
	it.Cleanup(client.Close)
	return client
}

// await polls until done returns true.
func (it *importTest) await(done func() bool) {
	it.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		require.True(it, time.Now().Before(deadline), "the condition did not come true")
	}
}

// createTopic creates a topic in Kafka, with configs of the form name=value.
func (it *importTest) createTopic(name string, partitions int32, configs ...string) {
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(it.ctx, it.newClient())
	require.NoError(it, err)
	require.NoError(it, kerr.ErrorForCode(resp.Topics[0].ErrorCode), stringOrEmpty(resp.Topics[0].ErrorMessage))
	it.await(func() bool { return it.source.CreateTopic(it.ctx, samsa.TopicConfig{Name: name}) == nil })
}

// alterTopic sets configs, and waits until the broker reports the last one.
func (it *importTest) alterTopic(name string, configs []string) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}
	var key, last string
	for _, config := range configs {
		key, last, _ = strings.Cut(config, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: new(last)})
	}
	client := it.newClient()
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}).RequestWith(it.ctx, client)
	require.NoError(it, err)
	require.NoError(it, kerr.ErrorForCode(resp.Resources[0].ErrorCode), "%v: %s", configs, stringOrEmpty(resp.Resources[0].ErrorMessage))
	describe := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: resource.ResourceType, ResourceName: name}}}
	it.await(func() bool {
		resp, err := describe.RequestWith(it.ctx, client)
		return err == nil && configValues(resp.Resources[0])[key] == last
	})
}

// produce sends records, and sets their partitions and offsets.
func (it *importTest) produce(client *kgo.Client, records ...*kgo.Record) []*kgo.Record {
	require.NoError(it, client.ProduceSync(it.ctx, records...).FirstErr())
	return records
}

func (it *importTest) backUp() backup.Point {
	logger := slog.New(slog.NewTextHandler(&it.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	point, err := backup.Once(it.ctx, it.source, it.store, backup.Config{Topics: []string{it.prefix + "*"}, Logger: logger})
	require.NoError(it, err)
	return point
}

// restore restores the archive into a new broker, and checks that it has the same bounds and records
// as Kafka.
func (it *importTest) restore() *samsa.Client {
	verification, err := backup.Verify(it.ctx, it.store, backup.VerifyConfig{Deep: true})
	require.NoError(it, err)
	broker, err := samsa.Open(it.ctx, samsa.Config{InMemory: true})
	require.NoError(it, err)
	it.Cleanup(func() { require.NoError(it, broker.Close()) })
	target := broker.Client()
	report, err := backup.Restore(it.ctx, target, it.store, backup.RestoreConfig{Gap: backup.NoGap})
	require.NoError(it, err)
	require.Equal(it, verification.Newest, report.Point)
	for _, topic := range unexported.KnownTopics(it.source) {
		if !strings.HasPrefix(topic, it.prefix) {
			continue
		}
		require.Equal(it, it.bounds(it.source, topic), it.bounds(target, topic), topic)
		require.Equal(it, describeRecords(it.read(it.source, topic)), describeRecords(it.read(target, topic)))
	}
	return target
}

func (it *importTest) bounds(client *samsa.Client, topic string) (all [][2]samsa.Offset) {
	for _, p := range unexported.KnownPartitions(client, topic) {
		info, err := p.Info(it.ctx)
		require.NoError(it, err)
		all = append(all, [2]samsa.Offset{info.Start, info.Stable})
	}
	return all
}

func (it *importTest) read(client *samsa.Client, topic string) (all []samsa.Record) {
	for i, bounds := range it.bounds(client, topic) {
		for rec, err := range client.Topic(topic).Partition(samsa.PartitionID(i)).Range(it.ctx, bounds[0], bounds[1]) {
			require.NoError(it, err)
			all = append(all, rec)
		}
	}
	return all
}

func (it *importTest) positions(client *samsa.Client, group string) (all []samsa.Position) {
	info, err := client.Group(group).Info(it.ctx)
	require.NoError(it, err)
	for _, p := range info.Partitions {
		all = append(all, samsa.Position{TopicPartition: p.TopicPartition, Offset: p.Committed, Metadata: p.Metadata})
	}
	return all
}

// requireRecords compares a topic with the records as Kafka has acknowledged them to franz-go.
func (it *importTest) requireRecords(client *samsa.Client, topic string, produced []*kgo.Record) {
	it.Helper()
	var want []samsa.Record
	for _, r := range produced {
		rec := samsa.Record{Topic: topic, Partition: samsa.PartitionID(r.Partition), Offset: samsa.Offset(r.Offset), Time: r.Timestamp, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			rec.Headers = append(rec.Headers, samsa.Header{Key: h.Key, Value: h.Value})
		}
		want = append(want, rec)
	}
	slices.SortFunc(want, func(a, b samsa.Record) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	require.Equal(it, describeRecords(want), describeRecords(it.read(client, topic)))
}

func describeRecords(records []samsa.Record) (lines []string) {
	for _, r := range records {
		lines = append(lines, fmt.Sprintf("%s/%d@%d time=%d %q=%q tombstone=%t %q", r.Topic, r.Partition, r.Offset, r.Time.UnixMilli(), r.Key, r.Value, r.Value == nil, r.Headers))
	}
	return lines
}
