package kafkaclients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
)

// TestKafkaCommandLineToolsWorkAgainstSamsa runs Kafka's command-line tools, which use the newest
// request versions that the listener advertises.
func TestKafkaCommandLineToolsWorkAgainstSamsa(t *testing.T) {
	javaClient.skipIfMissing(t)
	cluster := kafkatest.Start(t, 3)
	offsetsFile := filepath.Join(t.TempDir(), "below.json")
	require.NoError(t, os.WriteFile(offsetsFile, []byte(`{"version": 1, "partitions": [{"topic": "c", "partition": 0, "offset": 10}]}`), 0o600))
	createTopic(t, cluster, "a", 2)
	createTopic(t, cluster, "b", 1)
	createTopic(t, cluster, "c", 1)
	fillTopic(t, cluster.Cluster, "a", 100)
	fillTopic(t, cluster.Cluster, "c", 20)
	require.NoError(t, cluster.Client().Group("g").Reset(t.Context(), samsa.Start{}, "a"))
	t.Run("all", func(t *testing.T) {
		for line, want := range map[string]string{
			"TopicCommand --describe --topic a":                                                             "Elr:", // only DescribeTopicPartitions reports this
			"consumer.group.ConsumerGroupCommand --describe --all-groups --state":                           "Empty",
			"consumer.group.ConsumerGroupCommand --reset-offsets --group h --topic a --to-latest --execute": "100",
			"ProducerPerformance --topic b --num-records 1000 --record-size 100 --throughput -1":            "1000 records sent",
			"ConsumerPerformance --topic a --num-records 100":                                               ", 100, ",
			"DeleteRecordsCommand --offset-json-file " + offsetsFile:                                        "low_watermark: 10",
		} {
			t.Run(strings.Fields(line)[0], func(t *testing.T) {
				t.Parallel()
				args := strings.Fields(line)
				out, err := kafkaToolCommand(t.Context(), args[0], cluster.Addr(), args[1:]...).CombinedOutput()
				require.NoError(t, err, "%s", out)
				require.Contains(t, string(out), want)
			})
		}
	})
	info, err := cluster.Client().Group("h").Info(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 100, info.Partitions[0].Committed)
}

// TestKafkaToolsElectLeaderAndReassignPartition elects a leader and reassigns a partition with
// Kafka's tools. Every broker needs a listener, because the tools look up the target brokers of a
// reassignment.
func TestKafkaToolsElectLeaderAndReassignPartition(t *testing.T) {
	javaClient.skipIfMissing(t)
	brokers := startListenerCluster(t, 3)
	client := brokers.Client()
	for _, topic := range []string{"elect", "move"} {
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Replicas: 2}))
		require.NoError(t, brokers.WaitISR(t.Context(), topic, 2))
	}
	info, err := client.Topic("elect").Partition(0).Info(t.Context())
	require.NoError(t, err)
	require.NoError(t, client.TransferLeader(t.Context(), "elect", 0, info.Replicas[1]))
	at, err := client.Topic("move").Partition(0).Info(t.Context())
	require.NoError(t, err)
	target := []samsa.BrokerID{6 - at.Replicas[0] - at.Replicas[1], at.Replicas[0]} // the broker without a replica, and one with a replica
	plan := filepath.Join(t.TempDir(), "plan.json")
	require.NoError(t, os.WriteFile(plan, fmt.Appendf(nil, `{"version": 1, "partitions": [{"topic": "move", "partition": 0, "replicas": [%d, %d], "log_dirs": ["broker-%[1]d", "any"]}]}`, target[0], target[1]), 0o600))
	run := func(t *testing.T, line, want string) {
		args := strings.Fields(line)
		out, err := kafkaToolCommand(t.Context(), args[0], brokers.peers[1], args[1:]...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), want)
	}
	t.Run("all", func(t *testing.T) {
		t.Run("elect", func(t *testing.T) {
			t.Parallel()
			run(t, "LeaderElectionCommand --election-type preferred --topic elect --partition 0", "Successfully completed leader election (PREFERRED) for partitions elect-0")
			leader, err := brokers.Leader(t.Context(), "elect", 0)
			require.NoError(t, err)
			require.Equal(t, info.Replicas[0], leader)
		})
		t.Run("move", func(t *testing.T) {
			t.Parallel()
			run(t, "reassign.ReassignPartitionsCommand --execute --reassignment-json-file "+plan, "Successfully started partition reassignment for move-0")
			require.NoError(t, client.Topic("move").Partition(0).AwaitReassigned(t.Context()))
			run(t, "reassign.ReassignPartitionsCommand --verify --reassignment-json-file "+plan, "Reassignment of partition move-0 is completed")
			moved, err := client.Topic("move").Partition(0).Info(t.Context())
			require.NoError(t, err)
			require.Equal(t, target, moved.Replicas)
		})
	})
}

// fillTopic produces keyed records to partition 0 of a topic, one per batch.
func fillTopic(t *testing.T, cluster *samsatest.Cluster, topic string, records int) {
	t.Helper()
	p, err := cluster.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	for range records {
		_, err := p.Send(t.Context(), samsa.Record{Topic: topic, Key: []byte("key"), Value: []byte("value")})
		require.NoError(t, err)
	}
	require.NoError(t, p.Close())
}

// TestDumpLogSegmentsReadsSamsaSegments checks that Kafka's DumpLogSegments tool reads the segments
// of a closed broker. While the broker is running, its active segment ends in zero padding, so the
// tool prints all records and then fails.
func TestDumpLogSegmentsReadsSamsaSegments(t *testing.T) {
	javaClient.skipIfMissing(t)
	dir := t.TempDir()
	cluster, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1, Dir: dir})
	require.NoError(t, err)
	defer cluster.Close()
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	fillTopic(t, cluster, "a", 10)
	dump := func(file string) (string, error) {
		jars, _ := downloadJars()
		c := exec.CommandContext(context.Background(), "java", append(jvmFastStartFlags, "-cp", filepath.Join(jars, "*"), "org.apache.kafka.tools.DumpLogSegments", "--print-data-log", "--files", filepath.Join(dir, "1", "a-0", file))...)
		out, err := c.CombinedOutput()
		return string(out), err
	}
	const segment = "00000000000000000000.log"
	out, err := dump(segment)
	require.Error(t, err)
	require.Contains(t, out, "Found record size 0")
	require.Equal(t, 10, strings.Count(out, "key: key payload: value"))
	require.NoError(t, cluster.Close())
	out, err = dump(segment)
	require.NoError(t, err, "%s", out)
	require.Equal(t, 10, strings.Count(out, "isvalid: true"))
}
