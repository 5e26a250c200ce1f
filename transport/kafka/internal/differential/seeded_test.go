package differential

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/test/sample"
)

func TestSeededRequests(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { run(t, randomRequests(seed, 80)) })
	}
}

// A negative offset is out of range, even if the log starts at 0.
func TestFetchFromNegativeOffset(t *testing.T) {
	run(t, func(c *client) {
		orders := c.createTopic("orders", 1)
		c.appendBatches(orders, 0, newBatch(c.timestamp(0), "a"))
		send(c, "a full fetch", 12, c.fetchFrom(orders, -2))
		req := c.fetchFrom(orders, 1)
		req.SessionEpoch = 0
		req.SessionID, req.SessionEpoch = send(c, "a new session", 12, req).SessionID, 1
		req.Topics[0].Partitions[0].FetchOffset = -1
		send(c, "an incremental fetch", 12, req)
	})
}

func TestFreshSeeds(t *testing.T) {
	if !*liveFlag || !sample.HasSeedCount() {
		t.Skip("needs a real Kafka; set -live and SAMSA_SEEDS")
	}
	first, n := sample.SeedRange(t, 0, 1)
	sample.Seeds(t, first, n, func(t *testing.T, seed uint64) {
		scenario := randomRequests(seed, 200)
		want := runOnKafka(t, options{}, scenario)
		if n == 1 { // a replay shows Kafka's responses
			t.Log("\n", want)
		}
		checkSamsa(t, options{}, scenario, want)
	})
}

// randomRequests returns a scenario of n random requests for a few topics and groups.
func randomRequests(seed uint64, n int) func(*client) {
	return func(c *client) {
		g := &requestGenerator{c: c, rng: rand.New(rand.NewPCG(seed, 0)), trimmed: map[string]bool{}}
		c.createTopic("a", 2)
		c.createTopic("b", 1)
		for _, group := range []string{"g", "h"} { // a group without offsets ends at once, but only later in Kafka
			send(c.unrecorded(), "", 9, &kmsg.OffsetCommitRequest{Group: c.name(group), Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: c.createTopic("kept-"+group, 1), Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
			}})
		}
		for g.step = range n {
			oneOf(g,
				g.createTopic, g.deleteTopic, g.addPartitions, g.describeTopic,
				g.alterConfigs, g.alterConfigs, g.describeConfigs,
				g.produce, g.produce, g.produce, g.produce, g.produce, g.fetch, g.fetch, g.fetch, g.fetch, g.listOffsets, g.listOffsets, g.deleteRecords,
				g.commit, g.commit, g.fetchOffsets, g.fetchOffsets, g.deleteOffsets,
			)()
		}
	}
}

// A requestGenerator sends random requests, of which some are invalid. Its choices do not depend on the
// responses. It avoids the deliberate differences that change state, and configs under which Kafka would
// delete or compact records during the run.
type requestGenerator struct {
	c    *client
	rng  *rand.Rand
	step int

	trimmed map[string]bool // the topics that may have deleted records
}

func oneOf[T any](g *requestGenerator, choices ...T) T { return choices[g.rng.IntN(len(choices))] }

// mostly returns usual, or occasionally one of the others.
func mostly[T any](g *requestGenerator, usual T, others ...T) T {
	if g.rng.IntN(12) > 0 {
		return usual
	}
	return oneOf(g, others...)
}

func (g *requestGenerator) label() string { return fmt.Sprint("step ", g.step) }

func (g *requestGenerator) version(low, high int) int16 { return int16(low + g.rng.IntN(high-low+1)) }

func (g *requestGenerator) topic() string {
	return g.c.name(mostly(g, oneOf(g, "a", "a", "a", "b", "b", "c.d"), "e", "not valid"))
}

func (g *requestGenerator) group() string { return g.c.name(oneOf(g, "g", "g", "h")) }

func (g *requestGenerator) partition() int32 { return mostly[int32](g, 0, 1, 1, 2, -1) }

func (g *requestGenerator) offset() int64 {
	return mostly(g, g.rng.Int64N(oneOf[int64](g, 3, 6, 12)), -1, -2, 1000)
}

func (g *requestGenerator) timestamp() int64 {
	return g.c.timestamp(mostly(g, time.Duration(g.rng.IntN(20))*time.Millisecond, -48*time.Hour, 48*time.Hour))
}

// seededConfigs lists names with the values to try, of which the last is invalid.
var seededConfigs = [][]string{
	{"cleanup.policy", "delete", "compact", "compact,delete", "never"},
	{"retention.ms", "-1", "864000000", "-2"},
	{"retention.bytes", "-1", "1000000000", "1GB"},
	{"message.timestamp.type", "CreateTime", "LogAppendTime", "Now"},
	{"max.message.bytes", "2000", "2000000", "-1"},
	{"min.compaction.lag.ms", "0", "3600000", "-1"},
	{"delete.retention.ms", "60000", "172800000", "-1"},
	{"segment.ms", "864000000", "-1"},
	{"index.interval.bytes", "4096", "100", "-1"},
	{"unknown.name", "1"},
}

// config returns "name=value".
func (g *requestGenerator) config() string {
	row := oneOf(g, seededConfigs...)
	return row[0] + "=" + mostly(g, row[1+g.rng.IntN(max(len(row)-2, 1))], row[len(row)-1])
}

func (g *requestGenerator) createTopic() {
	req := createWithConfigsRequest(g.topic(), mostly(g, []string{g.config()}, nil)...)
	req.Topics[0].NumPartitions = mostly(g, oneOf[int32](g, 1, 2, -1), 0, -2)
	req.Topics[0].ReplicationFactor = mostly[int16](g, 1, 0, 4)
	req.ValidateOnly = mostly(g, false, true)
	send(g.c, g.label(), g.version(2, 4), req) // later versions list all configs, which TestCreateTopics covers
}

// deleteTopic usually creates the topic again, so that most requests find theirs.
func (g *requestGenerator) deleteTopic() {
	topic := g.topic()
	delete(g.trimmed, topic)
	req := &kmsg.DeleteTopicsRequest{TopicNames: []string{topic}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}, TimeoutMillis: adminTimeoutMillis}
	send(g.c, g.label(), g.version(1, 6), req)
	if mostly(g, true, false) {
		send(g.c, g.label(), 4, createWithConfigsRequest(topic))
	}
}

func (g *requestGenerator) addPartitions() {
	req := createPartitions(partitionGrowth{Topic: g.topic(), Count: g.rng.Int32N(4)})
	req.ValidateOnly = mostly(g, false, true)
	send(g.c, g.label(), g.version(0, 3), req)
}

func (g *requestGenerator) describeTopic() {
	send(g.c, g.label(), g.version(4, 12), metadataOf(g.topic(), g.topic())) // earlier versions create topics
}

func (g *requestGenerator) alterConfigs() {
	if g.rng.IntN(4) == 0 {
		configs := []string{g.config(), g.config(), "cleanup.policy=delete", "max.message.bytes=2000000"} // only Kafka resets the last two
		nameOf := func(config string) string { name, _ := splitConfig(config); return name }
		slices.SortStableFunc(configs, func(a, b string) int { return strings.Compare(nameOf(a), nameOf(b)) })
		configs = slices.CompactFunc(configs, func(a, b string) bool { return nameOf(a) == nameOf(b) })
		req := alterConfigsRequest(kmsg.ConfigResourceTypeTopic, g.topic(), configs...)
		req.ValidateOnly = mostly(g, false, true)
		send(g.c, g.label(), g.version(0, 2), req)
		return
	}
	name, _, _ := strings.Cut(g.config(), "=")
	listOp := oneOf(g, "append cleanup.policy=compact", "append cleanup.policy=delete", "subtract cleanup.policy=compact", "append retention.ms=1")
	req := incrementalAlterRequest(kmsg.ConfigResourceTypeTopic, g.topic(), oneOf(g, "set "+g.config(), "set "+g.config(), "delete "+name, listOp))
	if r := &req.Resources[0]; r.Configs[0].Name == "retention.ms" && r.Configs[0].Op == kmsg.IncrementalAlterConfigOpAppend {
		r.ResourceName = g.c.name("a") // with an invalid name too, Kafka and the listener would report different faults
	}
	req.ValidateOnly = mostly(g, false, true)
	send(g.c, g.label(), g.version(0, 1), req)
}

func (g *requestGenerator) describeConfigs() {
	req := describeConfigsRequest(kmsg.ConfigResourceTypeTopic, g.topic(), "cleanup.policy", "retention.ms", "message.timestamp.type", oneOf(g, seededConfigs...)[0])
	req.IncludeSynonyms = false
	send(g.c, g.label(), g.version(1, 4), req)
}

func (g *requestGenerator) produce() {
	time.Sleep(time.Millisecond) // so that no two batches get the same append time
	first := g.timestamp()
	records := make([]kmsg.Record, 1+g.rng.IntN(3))
	for i := range records {
		records[i] = kmsg.Record{
			Key:     mostly(g, []byte(oneOf(g, "k", "l")), nil, []byte{}),
			Value:   mostly(g, fmt.Append(nil, g.step), nil, []byte{}),
			Headers: mostly(g, nil, []kmsg.Header{{Key: "h", Value: []byte("v")}}),
		}
		if i > 0 {
			records[i].TimestampDelta64 = g.rng.Int64N(9) - 3
		}
	}
	batch := newBatchOf(first, records...)
	switch g.rng.IntN(30) {
	case 0:
		batch.NumRecords++
	case 1:
		batch.LastOffsetDelta++
	case 2:
		batch = newBatchOf(first, kmsg.Record{Key: []byte("k"), Value: make([]byte, 3000)})
	case 3, 4, 5:
		batch = g.c.compressBatch(batch, oneOf(g, kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression()))
	}
	raw := encodeBatch(batch)
	raw[batchCRCEnd-1] ^= mostly[byte](g, 0, 0, 1)
	req := produceBytes(g.topic(), g.partition(), raw)
	req.Acks = mostly(g, oneOf[int16](g, -1, 1), -1, 2)
	send(g.c, g.label(), g.version(3, 11), req)
}

// fetch reads a single batch, because a broker may end a longer response at any batch.
func (g *requestGenerator) fetch() {
	req := g.c.fetchFrom(g.topic(), g.offset())
	req.IsolationLevel, req.MaxBytes = oneOf[int8](g, 0, 1), 1
	req.Topics[0].Partitions[0].Partition = g.partition()
	if req.Topics[0].TopicID == [16]byte{} {
		req.Topics[0].TopicID = unknownTopicID
	}
	send(g.c, g.label(), g.version(4, 17), req)
}

func (g *requestGenerator) listOffsets() {
	req := listOffsetsAt(g.topic(), oneOf(g, -1, -2, -3, g.timestamp(), g.timestamp()))
	p := &req.Topics[0].Partitions[0]
	p.Partition = g.partition()
	if p.Timestamp == -3 && g.trimmed[req.Topics[0].Topic] {
		p.Timestamp = -2 // see TestGreatestTimestampOfDeletedRecord
	}
	send(g.c, g.label(), g.version(1, 11), req)
}

func (g *requestGenerator) deleteRecords() {
	req := deleteRecordsBefore(g.topic(), g.offset())
	g.trimmed[req.Topics[0].Topic] = true
	req.Topics[0].Partitions[0].Partition = g.partition()
	send(g.c, g.label(), g.version(0, 2), req)
}

func (g *requestGenerator) commit() {
	generation, metadata := int32(-1), oneOf(g, nil, new(g.label()))
	switch g.rng.IntN(12) { // one fault at most, because Kafka and the listener check them in different orders
	case 0:
		generation = 3
	case 1:
		metadata = new(strings.Repeat("m", 5000))
	}
	send(g.c, g.label(), g.version(2, 9), &kmsg.OffsetCommitRequest{
		Group: g.group(), Generation: generation, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: g.topic(), Partitions: []kmsg.OffsetCommitRequestTopicPartition{{
			Partition: g.partition(), Offset: max(g.offset(), 0), LeaderEpoch: oneOf[int32](g, -1, 0), Metadata: metadata,
		}}}},
	})
}

func (g *requestGenerator) fetchOffsets() {
	group, topic, partitions := g.group(), g.topic(), []int32{0, 1}
	req := &kmsg.OffsetFetchRequest{Group: group, Groups: []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}}
	version := g.version(1, 9)
	if version == 1 || g.rng.IntN(2) == 0 { // otherwise all topics
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: partitions}}
		req.Groups[0].Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: partitions}}
	}
	send(g.c, g.label(), version, req)
}

func (g *requestGenerator) deleteOffsets() {
	send(g.c, g.label(), 0, &kmsg.OffsetDeleteRequest{Group: g.group(), Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: g.topic(), Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: g.partition()}}},
	}})
}
