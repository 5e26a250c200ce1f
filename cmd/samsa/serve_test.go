package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// onFreePorts precedes the flags of each test, so that none binds a default port.
var onFreePorts = []string{"serve", "-listen", "0", "-kafka", "0", "-page", "0"}

// A servedBroker is a run of samsa serve in the test's process.
type servedBroker struct {
	serverAddresses
	t         testing.TB
	interrupt context.CancelFunc
	output    *json.Decoder
	exitCode  func() int // waits for the command to end

	mu     sync.Mutex
	stderr strings.Builder
	onLog  func(line string) // runs before the server continues
}

// clearServeVariables hides the SAMSA_ variables of the developer's shell.
func clearServeVariables(t testing.TB) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "SAMSA_") {
			t.Setenv(name, "")
		}
	}
}

// startServe runs samsa serve, and returns once it has printed its addresses.
func startServe(t testing.TB, args ...string) *servedBroker {
	t.Helper()
	return startServeFunc(t, func(ctx context.Context, con cli.Console) int {
		return run(ctx, slices.Concat(onFreePorts, []string{"-json"}, args), con)
	})
}

// startServeFunc is startServe for a function that runs a server with -json.
func startServeFunc(t testing.TB, serve func(context.Context, cli.Console) (exitCode int)) *servedBroker {
	t.Helper()
	clearServeVariables(t)
	ctx, interrupt := context.WithTimeout(context.Background(), 2*time.Minute)
	r, w, err := os.Pipe()
	require.NoError(t, err)
	b := &servedBroker{t: t, interrupt: interrupt, output: json.NewDecoder(r)}
	b.exitCode = sync.OnceValue(func() int {
		defer w.Close()
		return serve(ctx, cli.Console{Out: w, Err: b})
	})
	go b.exitCode()
	t.Cleanup(func() { b.stop(); r.Close() })
	require.NoError(t, b.output.Decode(&b.serverAddresses), b)
	return b
}

func (b *servedBroker) awaitReady() *servedBroker {
	b.t.Helper()
	var line struct{ Ready bool }
	require.NoError(b.t, b.output.Decode(&line), b)
	require.True(b.t, line.Ready)
	return b
}

func (b *servedBroker) stop() (exitCode int) {
	b.interrupt()
	return b.exitCode()
}

// Write receives the command's standard error.
func (b *servedBroker) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.onLog != nil {
		b.onLog(string(p))
	}
	return b.stderr.Write(p)
}

// String returns the command's standard error so far.
func (b *servedBroker) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stderr.String()
}

// dial returns a client of a broker that has no TLS.
func (b *servedBroker) dial() *samsa.Client {
	b.t.Helper()
	link, err := tcp.New(tcp.Config{})
	require.NoError(b.t, err)
	client, err := samsa.Dial(b.t.Context(), samsa.DialConfig{Addrs: []string{b.Addr}, Transport: link})
	require.NoError(b.t, err)
	b.t.Cleanup(func() { client.Close() })
	return client
}

// httpGet returns the status and body of a response, or 0 and the error. edit may be nil.
func httpGet(url string, tlsConfig *tls.Config, edit func(*http.Request)) (status int, body string) {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return 0, err.Error()
	}
	if edit != nil {
		edit(req)
	}
	resp, err := (&http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

func requireHTTP(t *testing.T, wantStatus int, wantBody, url string, tlsConfig *tls.Config, edit func(*http.Request)) {
	t.Helper()
	status, body := httpGet(url, tlsConfig, edit)
	require.Equal(t, wantStatus, status, "%s: %s", url, body)
	require.Contains(t, body, wantBody, url)
}

// A kafkaConn is a minimal Kafka client, for request versions without tagged fields.
type kafkaConn struct{ net.Conn }

func dialKafka(t testing.TB, addr string, tlsConfig *tls.Config) kafkaConn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	if tlsConfig != nil {
		return kafkaConn{tls.Client(conn, tlsConfig)}
	}
	return kafkaConn{conn}
}

func (c kafkaConn) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return nil, err
	}
	var header struct{ Size, CorrelationID int32 }
	if err := binary.Read(c, binary.BigEndian, &header); err != nil {
		return nil, err
	}
	body := make([]byte, header.Size-4)
	if _, err := io.ReadFull(c, body); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(body)
}

// metadata describes a topic, and asks for it to be created.
func (c kafkaConn) metadata(topic string) (*kmsg.MetadataResponse, error) {
	req := kmsg.MetadataRequest{Version: 4, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	return req.RequestWith(context.Background(), c)
}

// logIn authenticates with PLAIN, and reports whether that succeeded.
func (c kafkaConn) logIn(t *testing.T, user, password string) bool {
	t.Helper()
	handshake, err := (&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}).RequestWith(t.Context(), c)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}, handshake.SupportedMechanisms)
	resp, err := (&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)}).RequestWith(t.Context(), c)
	require.NoError(t, err)
	return resp.ErrorCode == 0
}

func TestServeRunsALocalKafka(t *testing.T) {
	b := startServe(t)
	resp, err := dialKafka(t, b.Kafka, nil).metadata("orders") // a client need not wait for the ready line
	require.NoError(t, err)
	require.Zero(t, resp.Topics[0].ErrorCode)
	require.Len(t, resp.Brokers, 1)
	require.Equal(t, b.Kafka, fmt.Sprint(resp.Brokers[0].Host, ":", resp.Brokers[0].Port))
	b.awaitReady()

	require.Contains(t, (&cliRunner{t: t, addr: b.Addr}).mustRun("topic list"), "orders")
	require.NoError(t, b.dial().Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
	requireHTTP(t, 200, `samsa_consumer_lag_known{group="mail"}`, b.Health+"/metrics", nil, nil)
	requireHTTP(t, 200, "orders", b.Page, nil, nil)
	requireHTTP(t, 200, "ok", b.Health+"/live", nil, nil)
	requireHTTP(t, 403, "start samsa serve with -users", b.Page, nil, func(r *http.Request) { r.Host = "site.test" })
	require.Zero(t, b.stop(), b)
}

func TestServeCreatesNoTopicsWithoutAutoCreate(t *testing.T) {
	resp, err := dialKafka(t, startServe(t, "-auto-create=false").Kafka, nil).metadata("orders")
	require.NoError(t, err)
	require.NotZero(t, resp.Topics[0].ErrorCode)
}

func TestServeCreatesTopicsWithDefaultPartitions(t *testing.T) {
	resp, err := dialKafka(t, startServe(t, "-default-partitions=4").Kafka, nil).metadata("orders")
	require.NoError(t, err)
	require.Len(t, resp.Topics[0].Partitions, 4)
}

// interruptAtReady collects a command's output, and interrupts the command when it is ready.
type interruptAtReady struct {
	strings.Builder
	interrupt func()
}

func (w *interruptAtReady) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "ready") {
		w.interrupt()
	}
	return w.Builder.Write(p)
}

func TestServePrintsItsAddresses(t *testing.T) {
	clearServeVariables(t)
	t.Setenv("SAMSA_DATA", "data")
	t.Setenv("SAMSA_LOG_LEVEL", "error")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out, stderr := &interruptAtReady{interrupt: interrupt}, new(strings.Builder)
	require.Zero(t, run(ctx, onFreePorts, cli.Console{Out: out, Err: stderr}), stderr)
	require.Regexp(t, strings.ReplaceAll(`^broker 1, in memory; -dir keeps the data
  Samsa    ADDR
  Kafka    ADDR
  page     http://ADDR
  metrics  http://ADDR/metrics
ready
$`, "ADDR", `127\.0\.0\.1:[1-9]\d*`), out.String())
	require.Equal(t, "samsa: warning: SAMSA_DATA is ignored; samsa serve -help lists the variables\n", stderr.String())
}

func TestServeWarnsOfAMistakenPath(t *testing.T) {
	clearServeVariables(t)
	t.Chdir(t.TempDir())
	t.Setenv("SAMSA_DIR", "'data'")
	t.Setenv("SAMSA_TLS", "~/certs")
	t.Setenv("SAMSA_LOG_LEVEL", "error")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	stderr := new(strings.Builder)
	require.Zero(t, run(ctx, onFreePorts, cli.Console{Out: &interruptAtReady{interrupt: interrupt}, Err: stderr}), stderr)
	require.Contains(t, stderr.String(), "warning: SAMSA_DIR is `'data'`: its quotes")
	require.NotContains(t, stderr.String(), "SAMSA_TLS")
	require.DirExists(t, "'data'")
}

func TestServeExplainsWhyItCannotStart(t *testing.T) {
	dir := t.TempDir()
	other := startServe(t, "-dir", dir).awaitReady()
	v := &cliRunner{t: t}
	serve := strings.Join(onFreePorts, " ")
	for _, flag := range []string{"-listen", "-kafka", "-page", "-health"} {
		v.requireExit(1, other.Kafka+" is in use; stop the program that listens there, or give another address with "+flag, serve, flag, other.Kafka)
	}
	v.requireExit(1, "is locked by process", serve, "-dir", dir)
	v.requireExit(1, "needs tls.crt, tls.key and ca.crt", serve, "-certs", dir)
	authority := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	v.requireExit(1, "set -broker-name to a name", serve, "-certs", issueCert(t, "broker.rides.internal", authority, signCert(t, authority, authority, nil)))
}

func TestServeRequiresCertificatesAndLogins(t *testing.T) {
	sample.Heavy(t)
	authority := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	key := signCert(t, authority, authority, nil)
	const name = "broker.rides.internal"
	b := startServe(t, "-certs", issueCert(t, name, authority, key), "-broker-name", name, "-clients", "shop, operator",
		"-users", writeUsersFile(t, "\ufeffann:s3cret\r\n"), "-health", "0", "-log-level", "debug").awaitReady()
	require.Contains(t, b.String(), "certificate lacks the Kafka host")

	v := &cliRunner{t: t, addr: b.Addr}
	v.mustRun("topic create orders -broker-name "+name+" -tls", issueCert(t, "operator", authority, key))
	v.requireExit(1, `-clients of broker 1 does not list "guest"`, "topic delete orders -yes -broker-name "+name+" -tls", issueCert(t, "guest", authority, key))
	plain, err := tcp.New(tcp.Config{})
	require.NoError(t, err)
	node, err := plain.Join("", nil)
	require.NoError(t, err)
	defer node.Close()
	_, err = node.Call(t.Context(), transport.Addr(b.Addr), transport.Frame{Kind: 1})
	require.ErrorIs(t, err, transport.ErrRefused, "the native port needs TLS")

	root, err := x509.ParseCertificate(authority.Raw)
	require.NoError(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: name}
	trust.RootCAs.AddCert(root)
	_, err = dialKafka(t, b.Kafka, nil).metadata("orders")
	require.Error(t, err, "the Kafka port needs TLS")
	_, err = dialKafka(t, b.Kafka, trust).metadata("orders")
	require.Error(t, err, "the Kafka port needs a login")
	require.False(t, dialKafka(t, b.Kafka, trust).logIn(t, "ann", "s3cret2"))
	conn := dialKafka(t, b.Kafka, trust)
	require.True(t, conn.logIn(t, "ann", "s3cret"))
	resp, err := conn.metadata("payments")
	require.NoError(t, err)
	require.Zero(t, resp.Topics[0].ErrorCode, "a user may create topics")

	requireHTTP(t, 401, "Log in", b.Page, trust, nil)
	requireHTTP(t, 401, "Log in", b.Page+"/metrics", trust, nil)
	requireHTTP(t, 401, "Log in", b.Page, trust, func(r *http.Request) { r.SetBasicAuth("s3cret", "ann") })
	requireHTTP(t, 200, "orders", b.Page, trust, func(r *http.Request) { r.SetBasicAuth("ann", "s3cret"); r.Host = "proxy.test" })
	requireHTTP(t, 200, "samsa_broker_replicas", b.Health+"/metrics", nil, nil)
	requireHTTP(t, 404, "", b.Health+"/?topic=orders", nil, nil)
	requireHTTP(t, 403, "", b.Health+"/metrics", nil, func(r *http.Request) { r.Host = "site.test" })

	require.Zero(t, b.stop(), b)
	require.Contains(t, b.String(), "page login failed")
	require.NotContains(t, b.String(), "s3cret")
}

func TestServeTurnsClientsAwayBeforeItShutsDownTheBroker(t *testing.T) {
	b := startServe(t, "-health", "0", "-log-level", "info").awaitReady()
	conn := dialKafka(t, b.Kafka, nil)
	_, err := conn.metadata("orders")
	require.NoError(t, err)

	var readyBody string
	var liveStatus int
	b.mu.Lock()
	b.onLog = func(line string) {
		if strings.Contains(line, "broker shutting down") {
			_, readyBody = httpGet(b.Health+"/ready", nil, nil)
			liveStatus, _ = httpGet(b.Health+"/live", nil, nil)
			_, err = conn.metadata("orders")
		}
	}
	b.mu.Unlock()
	require.Zero(t, b.stop(), b)
	require.Contains(t, readyBody, "the broker is shutting down")
	require.Equal(t, 200, liveStatus)
	require.Error(t, err, "the Kafka connection is closed")
}

func TestServeKeepsServingDuringTheShutdownDelayUntilItsBrokerFails(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	b := startServe(t, "-dir", dir, "-health", "0", "-log-level", "info", "-shutdown-delay", "1h").awaitReady()
	delayed := make(chan struct{})
	b.mu.Lock()
	b.onLog = func(line string) {
		if strings.Contains(line, "stop delayed") {
			close(delayed)
		}
	}
	b.mu.Unlock()
	b.interrupt()
	<-delayed
	status, _ := httpGet(b.Health+"/ready", nil, nil)
	assert.Equal(t, 503, status)
	conn := dialKafka(t, b.Kafka, nil)
	_, err := conn.metadata("orders")
	assert.NoError(t, err)

	require.NoError(t, os.Rename(dir, dir+".moved"))
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	_, _ = conn.metadata("refunds") // the broker cannot create the partition
	require.Equal(t, 1, b.exitCode(), b)
}

func TestServeFailsWithItsBroker(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	b := startServe(t, "-dir", dir).awaitReady()
	require.NoError(t, os.Rename(dir, dir+".moved"))
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	_, _ = dialKafka(t, b.Kafka, nil).metadata("orders") // the broker cannot create the partition
	require.Equal(t, 1, b.exitCode(), b)
	require.Contains(t, b.String(), "samsa: broker 1 stopped")
}

func TestServeKeepsItsDataAndJoinsACluster(t *testing.T) {
	dir := t.TempDir()
	first := startServe(t, "-dir", dir).awaitReady()
	v := &cliRunner{t: t, addr: first.Addr, stdin: "tea\n"}
	v.mustRun("topic create orders")
	v.mustRun("produce orders")
	require.Zero(t, first.stop(), first)

	first = startServe(t, "-dir", dir).awaitReady() // on another port
	second := startServe(t, "-memory-bytes", "1GB", "-id", "2", "-rack", "west", "-voters", "1="+first.Addr, "-kafka-peers", "1="+first.Kafka+",2=127.0.0.1:0").awaitReady()
	resp, err := dialKafka(t, second.Kafka, nil).metadata("orders")
	require.NoError(t, err)
	require.Len(t, resp.Brokers, 2)
	require.Equal(t, second.Kafka, fmt.Sprint(resp.Brokers[1].Host, ":", resp.Brokers[1].Port))
	require.Equal(t, "west", *resp.Brokers[1].Rack)

	startServe(t, "-memory-bytes", "1GB", "-id", "3", "-voter-only", "-voters", "1="+first.Addr).awaitReady()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.Error(t, first.dial().Reassign(ctx, "orders", 0, []samsa.BrokerID{3}), "broker 3 holds no partitions")
	require.NoError(t, ctx.Err())

	v.addr = second.Addr
	require.Contains(t, v.mustRun("consume orders -from start -until end"), "tea")
}

// BenchmarkServeStartup measures the time until a new in-memory broker has created a topic for a
// Kafka client. It excludes the start of the process.
func BenchmarkServeStartup(b *testing.B) {
	for b.Loop() {
		broker := startServe(b).awaitReady()
		_, err := dialKafka(b, broker.Kafka, nil).metadata("orders")
		require.NoError(b, err)
		b.StopTimer()
		broker.stop()
		b.StartTimer()
	}
}
