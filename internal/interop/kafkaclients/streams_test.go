package kafkaclients

import (
	"bufio"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestStreamsWordCountSurvivesFailures runs a Kafka Streams application in two processes. Streams
// relies on client-side assignment by the group leader, and on internal topics for its state. The
// application must keep counting after one process exits, and after the group coordinator is
// killed.
func TestStreamsWordCountSurvivesFailures(t *testing.T) {
	javaClient.skipIfMissing(t)
	begun := time.Now()
	brokers := startListenerCluster(t, 3)
	for topic, partitions := range map[string]int{"lines": 4, "words": 1} {
		require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: partitions, Replicas: 3, KeyHash: samsa.Murmur2}))
	}
	bootstrap := brokers.peers[1] + "," + brokers.peers[2] + "," + brokers.peers[3]
	start := func() io.Closer {
		dir, _ := downloadJars()
		c := exec.CommandContext(t.Context(), "java", slices.Concat(jvmFastStartFlags, []string{"-cp", filepath.Join(dir, "*"), "testdata/Streams.java", bootstrap, t.TempDir()})...)
		in, err := c.StdinPipe()
		require.NoError(t, err)
		out, err := c.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, c.Start())
		t.Cleanup(func() {
			_ = in.Close()
			_ = c.Wait()
		})
		for lines := bufio.NewScanner(out); lines.Scan() && lines.Text() != "RUNNING"; {
		}
		go func() { _, _ = io.Copy(io.Discard, out) }()
		return in
	}
	first := start()
	start()

	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers.peers[1], brokers.peers[2], brokers.peers[3]), kgo.ConsumeTopics("words"), kgo.MetadataMinAge(50*time.Millisecond))
	require.NoError(t, err)
	defer cl.Close()
	counts := make(map[string]int)
	count := func(lines, want int) {
		t.Helper()
		for i := range lines {
			cl.Produce(t.Context(), &kgo.Record{Topic: "lines", Key: []byte(strconv.Itoa(i)), Value: []byte("to be or not to be")}, nil)
		}
		require.NoError(t, cl.Flush(t.Context()))
		deadline := time.Now().Add(waitTimeout)
		for counts["to"] < 2*want || counts["be"] < 2*want || counts["or"] < want || counts["not"] < want {
			require.False(t, time.Now().After(deadline), "%v", counts)
			cl.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { counts[string(r.Key)], _ = strconv.Atoi(string(r.Value)) })
		}
	}
	t.Log("both processes running after", time.Since(begun))
	count(500, 500)
	require.Equal(t, map[string]int{"to": 1000, "be": 1000, "or": 500, "not": 500}, counts)
	t.Log("counted after", time.Since(begun))
	require.NoError(t, first.Close())
	count(500, 1000)
	t.Log("one process exited, and counted after", time.Since(begun))
	require.Equal(t, map[string]int{"to": 2000, "be": 2000, "or": 1000, "not": 1000}, counts)

	at := kadm.NewClient(cl).FindGroupCoordinators(t.Context(), "counter")
	require.NoError(t, at.Error())
	require.NoError(t, brokers.Kill(samsa.BrokerID(at["counter"].NodeID)))
	count(500, 1500)
	t.Log("broker killed, and counted after", time.Since(begun))
}
