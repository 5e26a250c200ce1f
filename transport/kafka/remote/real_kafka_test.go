package remote

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// kafkaProcess is a real Kafka broker that runs in a child process and listens on loopback.
type kafkaProcess struct {
	t          *testing.T
	java       string
	classpath  string
	configPath string // path of the properties file
	addr       string
	secureAddr string // address of the listener with TLS and SASL
	process    *exec.Cmd
	output     bytes.Buffer  // safe to read only after the process has exited
	exited     chan struct{} // closed when the process exits
}

// startKafka starts a Kafka cluster, and deletes its data after the test. It skips the test if Java
// or Maven is missing. keyAndCert holds the PEM-encoded key and certificate for the secure
// listeners.
func startKafka(ctx context.Context, t *testing.T, brokers int, keyAndCert []byte) []*kafkaProcess {
	java, err := exec.LookPath("java")
	if err != nil {
		t.Skip("a real Kafka needs Java 17 or later, but java is not on PATH")
	}
	maven, err := exec.LookPath("mvn")
	if err != nil {
		t.Skip("downloading Kafka needs Maven, but mvn is not on PATH")
	}
	dir := t.TempDir()
	classes, keys := filepath.Join(dir, "classpath"), filepath.Join(dir, "keys.pem")
	require.NoError(t, os.WriteFile(keys, keyAndCert, 0o600))
	runCommand(ctx, t, maven, "--quiet", "--batch-mode", "--file", "testdata/pom.xml", "dependency:build-classpath", "-Dmdep.outputFile="+classes)
	list, err := os.ReadFile(classes)
	require.NoError(t, err)
	var all []*kafkaProcess
	var controllers, voters []string
	for id := range brokers {
		controllers = append(controllers, freeAddr(t))
		voters = append(voters, fmt.Sprint(id, "@", controllers[id]))
	}
	for id := range brokers {
		s := &kafkaProcess{t: t, java: java, configPath: filepath.Join(dir, fmt.Sprint(id, ".properties")), addr: freeAddr(t), secureAddr: freeAddr(t)}
		s.classpath = strings.TrimSpace(string(list))
		require.NoError(t, os.WriteFile(s.configPath, fmt.Appendf(nil, `
process.roles=broker,controller
node.id=%[1]d
controller.quorum.voters=%[2]s
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
listeners=PLAINTEXT://%[3]s,SECURE://%[4]s,CONTROLLER://%[5]s
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.secure.ssl.keystore.type=PEM
listener.name.secure.ssl.keystore.location=%[6]s
listener.name.secure.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_ann="%[7]s";
listener.name.secure.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.secure.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
log.dirs=%[8]s
default.replication.factor=%[9]d
offsets.topic.replication.factor=%[9]d
offsets.topic.num.partitions=2
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=2
`, id, strings.Join(voters, ","), s.addr, s.secureAddr, controllers[id], filepath.ToSlash(keys), password,
			filepath.ToSlash(filepath.Join(dir, fmt.Sprint("data", id))), brokers), 0o600))
		runCommand(ctx, t, java, "-cp", s.classpath, "kafka.tools.StorageTool", "format", "--cluster-id", "c2Ftc2Etb24ta2Fma2EtMQ", "--config", s.configPath,
			"--add-scram", `SCRAM-SHA-256=[name=ann,password="`+password+`"]`, "--add-scram", `SCRAM-SHA-512=[name=ann,password="`+password+`"]`)
		s.launch()
		t.Cleanup(s.kill)
		all = append(all, s)
	}
	for _, s := range all {
		s.awaitReady(ctx)
	}
	return all
}

// freeAddr returns an unused loopback address.
func freeAddr(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().String()
}

func runCommand(ctx context.Context, t *testing.T, name string, args ...string) {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	require.NoError(t, err, "%s: %s", name, out)
}

func (s *kafkaProcess) launch() {
	s.output.Reset()
	process := exec.Command(s.java, "-Xmx512m", "-cp", s.classpath, "kafka.Kafka", s.configPath)
	process.Stdout, process.Stderr = &s.output, &s.output
	require.NoError(s.t, process.Start())
	exited := make(chan struct{})
	s.process, s.exited = process, exited
	go func() {
		defer close(exited)
		_ = process.Wait()
	}()
}

// awaitReady waits until the broker responds to requests.
func (s *kafkaProcess) awaitReady(ctx context.Context) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.addr))
	require.NoError(s.t, err)
	defer client.Close()
	for client.Ping(ctx) != nil {
		select {
		case <-s.exited:
			require.Fail(s.t, "Kafka exited during startup", "%s", &s.output)
		case <-ctx.Done():
			s.kill()
			require.Fail(s.t, "Kafka does not respond", "%s", &s.output)
		default:
		}
	}
}

// kill kills the process, like kill -9, and waits for it to exit.
func (s *kafkaProcess) kill() {
	_ = s.process.Process.Kill()
	<-s.exited
}

func TestClientSuitePassesOnKafka(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	keyAndCert, trusted := selfSignedCert(t)
	s := startKafka(ctx, t, 1, keyAndCert)[0]
	runClientSuite(ctx, t, []string{s.addr})
	t.Run("secure", func(t *testing.T) {
		testTLSAndSASL(ctx, t, []string{s.secureAddr}, trusted, "SASL_AUTHENTICATION_FAILED")
	})
	t.Run("rides", func(t *testing.T) { runCommand(ctx, t, "go", "run", "./rides", "-brokers", s.addr) })
	t.Run("restart", func(t *testing.T) { testBrokerRestart(ctx, t, s) })
}

// TestClientsSurviveLeaderFailoverOnKafka kills the partition leader in a cluster of three brokers.
// The application must continue: every record is stored exactly once, and the group reads all of
// them.
func TestClientsSurviveLeaderFailoverOnKafka(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	keyAndCert, _ := selfSignedCert(t)
	servers := startKafka(ctx, t, 3, keyAndCert)
	client := dial(ctx, t, []string{servers[0].addr, servers[1].addr, servers[2].addr})
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2, Durability: samsa.Replicated}))
	producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 3 * time.Minute})
	require.NoError(t, err)
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "matching", Topics: []string{"rides"}})
	require.NoError(t, err)
	next := 0
	produceAndConsume := func(n int) {
		for i := range n {
			producer.SendAsync(ctx, samsa.Record{Topic: "rides", Value: fmt.Append(nil, next+i)}, nil)
		}
		require.NoError(t, producer.Flush(ctx))
		for end := next + n; next < end; {
			records, err := consumer.Poll(ctx, 1000)
			require.NoError(t, err)
			for _, rec := range records {
				require.LessOrEqual(t, int(rec.Offset), next, "a record was skipped")
				next = max(next, int(rec.Offset)+1)
			}
		}
	}
	produceAndConsume(5000)
	info, err := client.Topic("rides").Info(ctx)
	require.NoError(t, err)
	leader := info.Partitions[0].Leader
	servers[leader-1].kill()
	began := time.Now()
	produceAndConsume(5000)
	t.Logf("the application recovered after %v", time.Since(began))
	info, err = client.Topic("rides").Info(ctx)
	require.NoError(t, err)
	require.NotEqual(t, leader, info.Partitions[0].Leader)
	requireConsecutiveValues(ctx, t, client, "rides", 10_000)
	require.NoError(t, consumer.Close())
}

// testBrokerRestart kills and restarts Kafka while a producer is sending. Every record must be
// stored exactly once and in order, and the consumer must recover by itself.
func testBrokerRestart(ctx context.Context, t *testing.T, s *kafkaProcess) {
	client := dial(ctx, t, []string{s.addr})
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "restart"}))
	p, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 3 * time.Minute})
	require.NoError(t, err)
	c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "restart", Topics: []string{"restart"}})
	require.NoError(t, err)
	const n = 20_000
	read := make(chan error, 1)
	begun := make(chan struct{})
	go func() {
		next := 0
		for next < n {
			records, err := c.Poll(ctx, 1000)
			if err != nil {
				read <- err
				return
			}
			for _, rec := range records {
				if int(rec.Offset) >= next { // records may repeat if the last commit was lost
					next = int(rec.Offset) + 1
				}
			}
			if next > 1000 && begun != nil {
				close(begun)
				begun = nil
			}
		}
		read <- nil
	}()
	started := begun
	for i := range n {
		p.SendAsync(ctx, samsa.Record{Topic: "restart", Value: fmt.Append(nil, i)}, nil)
		if i == n/2 {
			<-started
			s.kill()
			s.launch()
			s.awaitReady(ctx)
		}
	}
	require.NoError(t, p.Flush(ctx))
	requireConsecutiveValues(ctx, t, client, "restart", n)
	require.NoError(t, <-read)
	require.NoError(t, c.Close())
}
