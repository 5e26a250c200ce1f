package remote

import (
	"context"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
)

// testContext returns a context that ends with the test, or after one minute.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// startFake starts a kfake cluster and returns it with its addresses.
func startFake(t *testing.T, options ...kfake.Opt) (*kfake.Cluster, []string) {
	c, err := kfake.NewCluster(options...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c, c.ListenAddrs()
}

// dial returns a Samsa client of the Kafka cluster at addrs, which is closed when the test ends.
func dial(ctx context.Context, t *testing.T, addrs []string) *samsa.Client {
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: &Kafka{AcceptWeaker: true}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return client
}

func TestJoinRejectsBrokersAndMissingAcceptWeaker(t *testing.T) {
	_, addrs := startFake(t)
	_, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: addrs, Transport: &Kafka{}})
	require.ErrorContains(t, err, "set Kafka.AcceptWeaker")
	_, err = samsa.Open(t.Context(), samsa.Config{Addr: addrs[0], Transport: &Kafka{AcceptWeaker: true}})
	require.ErrorContains(t, err, "use samsa.Dial")
}

func TestSuiteOnKfake(t *testing.T) {
	ctx := testContext(t)
	_, addrs := startFake(t, kfake.NumBrokers(3))
	runSuite(ctx, t, addrs)
}
