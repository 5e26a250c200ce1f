package kafkaclients

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
)

// TestConsumerGetsOnlyNewTopicAfterResubscribing changes the subscription of a running consumer.
// aiokafka fails an assertion if it is assigned a topic that it has left.
func TestConsumerGetsOnlyNewTopicAfterResubscribing(t *testing.T) {
	librdkafkaClient.skipIfMissing(t)
	for _, client := range []string{"aiokafka", "classic", "consumer"} {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			cluster := kafkatest.Start(t, 1)
			for _, topic := range []string{"old", "new"} {
				createTopic(t, cluster, topic, 1)
				fillTopic(t, cluster.Cluster, topic, 100)
			}
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			defer cancel()
			var stderr bytes.Buffer
			c := exec.CommandContext(ctx, "python3", "-B", "testdata/resubscribe.py", client, cluster.Addr(), "100")
			c.Env, c.Stderr = append(os.Environ(), "PYTHONPATH="+pythonDeps.dir), &stderr
			out, err := c.Output()
			require.NoError(t, err, "%s", &stderr)
			require.Equal(t, strings.Repeat("new\n", 100), string(out))
		})
	}
}
