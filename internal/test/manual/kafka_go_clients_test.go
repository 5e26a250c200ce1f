package manual

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/host/certs"
	"github.com/samsalog/samsa/internal/test/sample"
)

var kafkaGoClientsPage = filepath.Join(root, "docs", "start", "kafka-go-clients.md")

func TestExamplesForUsersOfKafkaClientsBehaveAsDescribed(t *testing.T) {
	sample.SkipInPlainRun(t)
	dir := t.TempDir()
	_, err := certs.Ensure(dir, certs.Request{BrokerName: "broker.samsa", Clients: []string{"shop"}})
	require.NoError(t, err)
	t.Setenv("PAGE_CERTS", dir)
	tests, err := os.ReadFile("testdata/kafka_go_clients.txt")
	require.NoError(t, err)
	requireTestPasses(t, string(tests)+joinGoBlocks(readPages(t)[kafkaGoClientsPage]), "TestConsume")
}
