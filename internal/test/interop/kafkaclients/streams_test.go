package kafkaclients

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// streamsCommand returns a command that runs an application from testdata with an empty state directory.
func streamsCommand(t *testing.T, file string, addrs []string) *exec.Cmd {
	return javaProgramCommand(t.Context(), file, strings.Join(addrs, ","), t.TempDir())
}

// startStreams starts an application, and waits until it is running. stop waits for it to exit.
func startStreams(t *testing.T, file string, addrs []string) (stop func()) {
	c := streamsCommand(t, file, addrs)
	var stderr bytes.Buffer
	c.Stderr = &stderr
	in, err := c.StdinPipe()
	require.NoError(t, err)
	out, err := c.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, c.Start())
	stop = sync.OnceFunc(func() {
		_ = in.Close()
		_ = c.Wait()
	})
	t.Cleanup(stop)
	states := bufio.NewScanner(out)
	for states.Scan() && states.Text() != "RUNNING" && states.Text() != "ERROR" {
	}
	if state := states.Text(); state != "RUNNING" {
		stop()
		require.Fail(t, "the application did not start", "state %q: %s", state, &stderr)
	}
	go func() { _, _ = io.Copy(io.Discard, out) }()
	return stop
}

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
	stopFirst := startStreams(t, "Streams.java", brokers.addrs())
	startStreams(t, "Streams.java", brokers.addrs())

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
	stopFirst()
	count(500, 1000)
	t.Log("one process exited, and counted after", time.Since(begun))
	require.Equal(t, map[string]int{"to": 2000, "be": 2000, "or": 1000, "not": 1000}, counts)

	at := kadm.NewClient(cl).FindGroupCoordinators(t.Context(), "counter")
	require.NoError(t, at.Error())
	require.NoError(t, brokers.Kill(samsa.BrokerID(at["counter"].NodeID)))
	count(500, 1500)
	t.Log("broker killed, and counted after", time.Since(begun))
}

// TestStreamsProcessesOldInput runs windows, a windowed join and a versioned store on records that
// are older than the retention of the changelog topics. It then restarts the application without its
// local state, which must be restored from those topics.
func TestStreamsProcessesOldInput(t *testing.T) {
	if sample.Of(2) < 2 {
		t.Skip("takes half a minute; set SAMSA_TESTS=full")
	}
	javaClient.skipIfMissing(t)
	brokers := startListenerCluster(t, 3)
	for _, topic := range []string{"orders", "payments", "prices", "hourly", "paid", "priced"} {
		require.NoError(t, brokers.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: 2, KeyHash: samsa.Murmur2}))
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers.addrs()...), kgo.ConsumeTopics("hourly", "paid", "priced"))
	require.NoError(t, err)
	defer cl.Close()
	send := func(topic, key, value string, at time.Time) {
		require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: at}).FirstErr())
	}

	const hours, ordersPerHour = 4, 25
	first := time.Now().Add(-8 * 24 * time.Hour).Truncate(time.Hour)
	hour := func(h int) time.Time { return first.Add(time.Duration(h) * time.Hour) }
	for h := range hours {
		send("prices", "tea", strconv.Itoa(100+h), hour(h))
	}
	got, want := make(map[string]string), make(map[string]string) // the last value, by topic and key
	for run := range 2 {
		for h := range hours {
			for i := range ordersPerHour {
				order, at := fmt.Sprint(run, "-", h, "-", i), hour(h).Add(time.Duration(1+i)*time.Minute)
				send("orders", order, "tea", at)
				want["priced "+order] = strconv.Itoa(100 + h) // the price at the time of the order
				if run == 1 {                                 // these payments join orders that only the restored state knows
					earlier := fmt.Sprint(0, "-", h, "-", i)
					send("payments", earlier, "cash", at)
					want["paid "+earlier] = "cash"
				}
			}
			want[fmt.Sprint("hourly tea@", hour(h).UnixMilli())] = strconv.Itoa((run + 1) * ordersPerHour)
		}
		stop := startStreams(t, "StreamsHistory.java", brokers.addrs())
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		for !maps.Equal(want, got) && ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got[r.Topic+" "+string(r.Key)] = string(r.Value) })
		}
		cancel()
		require.Equal(t, want, got, "run %d", run)
		stop()
	}
}
