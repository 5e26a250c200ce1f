package kafka_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// newKafkaClient returns a Kafka client that is closed when the test ends.
func newKafkaClient(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addr)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(cl.CloseAllowingRebalance)
	return cl
}

// contextWithTimeout returns a context with the timeout d.
func contextWithTimeout(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// createReplicatedTopic creates a topic with three replicas.
func createReplicatedTopic(t *testing.T, cl *kgo.Client, topic string, partitions int32) {
	t.Helper()
	_, err := kadm.NewClient(cl).CreateTopic(contextWithTimeout(t, 10*time.Second), partitions, 3, nil, topic)
	require.NoError(t, err)
}

// produceNumberedRecords produces one record for each number in [from, to), with that number as its
// key.
func produceNumberedRecords(t *testing.T, cl *kgo.Client, topic string, from, to int) {
	t.Helper()
	var recs []*kgo.Record
	for i := from; i < to; i++ {
		recs = append(recs, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(i)), Value: []byte(fmt.Sprint("value ", i))})
	}
	require.NoError(t, cl.ProduceSync(contextWithTimeout(t, 20*time.Second), recs...).FirstErr())
}

// startListener starts a listener that uses the client of broker 1.
func startListener(t *testing.T, cluster *samsatest.Cluster, cfg kafka.Config) *kafka.Listener {
	t.Helper()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	cfg.Client, cfg.Listener = cluster.Broker(1).Client(), port
	l, err := kafka.Listen(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// startListenerWithClient starts a listener that uses the given Samsa client.
func startListenerWithClient(t *testing.T, samsaClient *samsa.Client) *kafka.Listener {
	t.Helper()
	port, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l, err := kafka.Listen(kafka.Config{Client: samsaClient, Listener: port})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// startListenersAndGetAddrs starts a listener at each broker, as if each ran in its own process,
// and returns their addresses.
func startListenersAndGetAddrs(t *testing.T, cluster *samsatest.Cluster) map[samsa.BrokerID]string {
	t.Helper()
	peers, _ := startListenerPerBroker(t, cluster)
	return peers
}

// startListenerPerBroker is like startListenersAndGetAddrs, but also returns the listeners.
func startListenerPerBroker(t *testing.T, cluster *samsatest.Cluster) (map[samsa.BrokerID]string, map[samsa.BrokerID]*kafka.Listener) {
	t.Helper()
	all := make(map[samsa.BrokerID]*kafka.Listener)
	peers, ports := make(map[samsa.BrokerID]string), make(map[samsa.BrokerID]net.Listener)
	for _, id := range cluster.Brokers() {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		peers[id], ports[id] = port.Addr().String(), port
	}
	for id, port := range ports {
		l, err := kafka.Listen(kafka.Config{Client: cluster.Broker(id).Client(), Listener: port, Peers: peers})
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		all[id] = l
	}
	return peers, all
}

// selfSignedCertificate returns a self-signed certificate for 127.0.0.1 and name, and a pool that
// trusts it.
func selfSignedCertificate(t testing.TB, name string) (tls.Certificate, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
}

var groupProtocols = map[string]kgo.Opt{
	"cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()), "eager": kgo.Balancers(kgo.RangeBalancer()), "KIP-848": kgo.ServerSideBalancer(),
}

// newGroupConsumer returns a consumer of the topic in group "g", with short intervals.
func newGroupConsumer(t *testing.T, cluster *kafkatest.Cluster, topic string, opts ...kgo.Opt) *kgo.Client {
	return newKafkaClient(t, cluster.Addr(), append([]kgo.Opt{
		kgo.ConsumerGroup("g"), kgo.ConsumeTopics(topic), kgo.HeartbeatInterval(100 * time.Millisecond),
		kgo.SessionTimeout(3 * time.Second), kgo.BlockRebalanceOnPoll(), kgo.AutoCommitInterval(100 * time.Millisecond),
	}, opts...)...)
}

// groupMembers returns the members of group "g".
func groupMembers(ctx context.Context, t *testing.T, client *samsa.Client) []samsa.MemberInfo {
	t.Helper()
	info, err := client.Group("g").Info(ctx)
	require.NoError(t, err)
	return info.Members
}

// A readCounter counts how often each record was read, and how many records each consumer read.
type readCounter struct {
	mu              sync.Mutex
	readsByKey      map[string]int
	readsByConsumer map[string]int // by consumer name
}

func newReadCounter() *readCounter {
	return &readCounter{readsByKey: make(map[string]int), readsByConsumer: make(map[string]int)}
}

func (s *readCounter) recordRead(consumer, key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readsByKey[key]++
	s.readsByConsumer[consumer]++
}

func (s *readCounter) distinctKeys() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.readsByKey)
}

// consumeAndCount polls cl and counts the records under the given name, until ctx is canceled.
func consumeAndCount(ctx context.Context, cl *kgo.Client, name string, into *readCounter) {
	for ctx.Err() == nil {
		fs := cl.PollFetches(ctx)
		fs.EachRecord(func(r *kgo.Record) { into.recordRead(name, string(r.Key)) })
		cl.AllowRebalance()
	}
}
