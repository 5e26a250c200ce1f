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

// Kafka's tools work. They ask with the newest requests that are offered.
func TestTools(t *testing.T) {
	java.need(t)
	cluster := kafkatest.Start(t, 3)
	below := filepath.Join(t.TempDir(), "below.json")
	require.NoError(t, os.WriteFile(below, []byte(`{"version": 1, "partitions": [{"topic": "c", "partition": 0, "offset": 10}]}`), 0o600))
	create(t, cluster, "a", 2)
	create(t, cluster, "b", 1)
	create(t, cluster, "c", 1)
	fill(t, cluster.Cluster, "a", 100)
	fill(t, cluster.Cluster, "c", 20)
	require.NoError(t, cluster.Client().Group("g").Reset(t.Context(), samsa.Start{}, "a"))
	t.Run("all", func(t *testing.T) {
		for line, want := range map[string]string{
			"TopicCommand --describe --topic a":                                                             "Elr:", // DescribeTopicPartitions alone has it
			"consumer.group.ConsumerGroupCommand --describe --all-groups --state":                           "Empty",
			"consumer.group.ConsumerGroupCommand --reset-offsets --group h --topic a --to-latest --execute": "100",
			"ProducerPerformance --topic b --num-records 1000 --record-size 100 --throughput -1":            "1000 records sent",
			"ConsumerPerformance --topic a --num-records 100":                                               ", 100, ",
			"DeleteRecordsCommand --offset-json-file " + below:                                              "low_watermark: 10",
		} {
			t.Run(strings.Fields(line)[0], func(t *testing.T) {
				t.Parallel()
				args := strings.Fields(line)
				out, err := tool(t.Context(), args[0], cluster.Addr(), args[1:]...).CombinedOutput()
				require.NoError(t, err, "%s", out)
				require.Contains(t, string(out), want)
			})
		}
	})
	info, err := cluster.Client().Group("h").Info(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 100, info.Partitions[0].Committed)
}

// Kafka's tools elect leaders and move partitions. They need a listener at each broker, because they look for the brokers
// that a partition shall move to.
func TestToolsOfOperators(t *testing.T) {
	java.need(t)
	brokers := startHouses(t, 3)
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
	target := []samsa.BrokerID{6 - at.Replicas[0] - at.Replicas[1], at.Replicas[0]} // the third broker, and one that has a copy
	plan := filepath.Join(t.TempDir(), "plan.json")
	require.NoError(t, os.WriteFile(plan, fmt.Appendf(nil, `{"version": 1, "partitions": [{"topic": "move", "partition": 0, "replicas": [%d, %d], "log_dirs": ["broker-%[1]d", "any"]}]}`, target[0], target[1]), 0o600))
	run := func(t *testing.T, line, want string) {
		args := strings.Fields(line)
		out, err := tool(t.Context(), args[0], brokers.peers[1], args[1:]...).CombinedOutput()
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

// fill sends records with keys to partition 0 of a topic, each in a batch of its own.
func fill(t *testing.T, cluster *samsatest.Cluster, topic string, records int) {
	t.Helper()
	p, err := cluster.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	for range records {
		_, err := p.Send(t.Context(), samsa.Record{Topic: topic, Key: []byte("key"), Value: []byte("value")})
		require.NoError(t, err)
	}
	require.NoError(t, p.Close())
}

// Kafka's tool for segment files reads those of a broker that has been closed. While the broker runs, its newest segment
// ends in zeros. The tool then shows all records, and ends with an error.
func TestDumpLogSegments(t *testing.T) {
	java.need(t)
	dir := t.TempDir()
	cluster, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1, Dir: dir})
	require.NoError(t, err)
	defer cluster.Close()
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	fill(t, cluster, "a", 10)
	dump := func(file string) (string, error) {
		jars, _ := jars()
		c := exec.CommandContext(context.Background(), "java", append(quick, "-cp", filepath.Join(jars, "*"), "org.apache.kafka.tools.DumpLogSegments", "--print-data-log", "--files", filepath.Join(dir, "1", "a-0", file))...)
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
