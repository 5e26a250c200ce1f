package kafka_test

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Kafka clients and Samsa producers put a key in the same partition if the topic has Murmur2.
// Otherwise they do not, and the listener warns once.
func TestKafkaAndSamsaPartitionKeysAlikeOrWarningIsLogged(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	var text bytes.Buffer
	l := startListener(t, cluster, kafka.Config{Logger: slog.New(slog.NewTextHandler(&text, nil))})
	ctx := contextWithTimeout(t, 20*time.Second)
	cl := newKafkaClient(t, l.Addr(), kgo.ClientID("shop"))
	_, err := kadm.NewClient(cl).CreateTopic(ctx, 16, 1, nil, "theirs")
	require.NoError(t, err)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "ours", Partitions: 16, KeyHash: samsa.XXHash64}))
	producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	same := map[string]int{}
	for _, topic := range []string{"theirs", "ours"} {
		for i := range 50 {
			key := []byte(strconv.Itoa(i))
			sent, err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: key}).First()
			require.NoError(t, err)
			own, err := producer.Send(ctx, samsa.Record{Topic: topic, Key: key})
			require.NoError(t, err)
			if sent.Partition == int32(own.Partition) {
				same[topic]++
			}
		}
	}
	require.Equal(t, 50, same["theirs"])
	require.Less(t, same["ours"], 25)
	require.NoError(t, l.Close())
	require.Equal(t, 1, strings.Count(text.String(), "keys in unexpected partitions"), &text)
	require.Contains(t, text.String(), `client=shop`)
	require.Contains(t, text.String(), `topic=ours hash=xxhash64`)
}

func TestKeysOfKafkaStreamsCauseNoPartitionerWarning(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	var text bytes.Buffer
	l := startListener(t, cluster, kafka.Config{Logger: slog.New(slog.NewTextHandler(&text, nil))})
	ctx := contextWithTimeout(t, 20*time.Second)
	cl := newKafkaClient(t, l.Addr(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	window := string(binary.BigEndian.AppendUint64(nil, 1_800_000_000_000))
	for topic, suffix := range map[string]string{
		"app-store-changelog": "/any", "windows": window, "joins": window + "\x00\x00\x00\x01", "sessions": window + window, "plain": "12345678",
	} {
		require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 4, KeyHash: samsa.Murmur2}))
		var recs []*kgo.Record
		for i := range 20 {
			key := strconv.Itoa(i)
			p, _ := samsa.Murmur2.Partition([]byte(key), 4)
			recs = append(recs, &kgo.Record{Topic: topic, Partition: int32(p), Key: []byte(key + suffix)})
		}
		require.NoError(t, cl.ProduceSync(ctx, recs...).FirstErr())
	}
	require.NoError(t, l.Close())
	require.Equal(t, 1, strings.Count(text.String(), "keys in unexpected partitions"), &text)
	require.Contains(t, text.String(), "topic=plain")
}
