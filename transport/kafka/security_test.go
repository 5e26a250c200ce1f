package kafka_test

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// A sharedLog is a log that a test can read while a listener writes to it.
type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *sharedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func TestSASLAcceptsOnlyCorrectPasswords(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	secret := kafka.NewSecret("s3cret, or not")
	secrets := func(user string) (kafka.Secret, error) {
		if user != "shop" {
			return kafka.Secret{}, errors.New("no such user")
		}
		return secret, nil
	}
	cert, pool := selfSignedCertificate(t, "server")
	var text sharedLog
	unencrypted := startListener(t, cluster, kafka.Config{Secrets: secrets, Logger: slog.New(slog.NewTextHandler(&text, nil))}).Addr()
	encrypted := startListener(t, cluster, kafka.Config{Secrets: secrets, TLS: &tls.Config{Certificates: []tls.Certificate{cert}}}).Addr()
	own := startListener(t, cluster, kafka.Config{TLS: &tls.Config{Certificates: []tls.Certificate{cert}}, Authenticate: func(_ context.Context, user, password string) error {
		if user != "shop" || password != "s3cret, or not" {
			return errors.New("the directory does not know you")
		}
		return nil
	}}).Addr()

	right, wrong := "s3cret, or not", "secret"
	p := func(user, pass string) sasl.Mechanism { return plain.Auth{User: user, Pass: pass}.AsMechanism() }
	s2 := func(user, pass string) sasl.Mechanism { return scram.Auth{User: user, Pass: pass}.AsSha256Mechanism() }
	s5 := func(user, pass string) sasl.Mechanism { return scram.Auth{User: user, Pass: pass}.AsSha512Mechanism() }
	for _, tt := range []struct {
		name      string
		addr      string
		tls       bool
		mechanism sasl.Mechanism
		ok        bool
	}{
		{"SCRAM-SHA-256", unencrypted, false, s2("shop", right), true},
		{"SCRAM-SHA-512", unencrypted, false, s5("shop", right), true},
		{"SCRAM with TLS", encrypted, true, s5("shop", right), true},
		{"PLAIN with TLS", encrypted, true, p("shop", right), true},
		{"PLAIN by callback", own, true, p("shop", right), true},
		{"wrong password of SCRAM", unencrypted, false, s2("shop", wrong), false},
		{"wrong password of PLAIN", encrypted, true, p("shop", wrong), false},
		{"wrong password by callback", own, true, p("shop", wrong), false},
		{"unknown user", unencrypted, false, s5("shopper", right), false},
		{"PLAIN without TLS", unencrypted, false, p("shop", right), false},
		{"no login", unencrypted, false, nil, false},
		{"no TLS", encrypted, false, s2("shop", right), false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			opts := []kgo.Opt{kgo.RequestRetries(0), kgo.RetryTimeout(time.Second)}
			if tt.mechanism != nil {
				opts = append(opts, kgo.SASL(tt.mechanism))
			}
			if tt.tls {
				opts = append(opts, kgo.DialTLSConfig(&tls.Config{RootCAs: pool}))
			}
			_, err := kadm.NewClient(newKafkaClient(t, tt.addr, opts...)).ListTopics(contextWithTimeout(t, 5*time.Second))
			if !tt.ok {
				require.Error(t, err)
				return
			}
			require.NoError(t, err)
		})
	}
	// The listener logs a refusal after it has responded.
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		require.Contains(t, strings.ReplaceAll(text.String(), `\`, ""), `login of user "shop" failed: unknown user or wrong password`)
		require.Contains(t, text.String(), `the client must log in first`)
	}, 2*time.Minute, time.Millisecond)
}

// The broker's Config.Authorize decides, based on the name in the client's certificate.
func TestAuthorizeUsesClientCertificateName(t *testing.T) {
	ctx := contextWithTimeout(t, 20*time.Second)
	cluster, err := samsatest.New(ctx, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
		if r.Peer.Name == "reader" && (r.Operation == samsa.OpRead && r.Topic == "a" || r.Operation == samsa.OpJoin && r.Group == "g") {
			return nil
		}
		if r.Peer.Name == "" { // the test's Samsa client
			return nil
		}
		return errors.New("no")
	}}})
	require.NoError(t, err)
	defer cluster.Close()
	for _, topic := range []string{"a", "b"} {
		require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic}))
	}
	cert, _ := selfSignedCertificate(t, "server")
	mine, clients := selfSignedCertificate(t, "reader")
	l := startListener(t, cluster, kafka.Config{TLS: &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients}})
	defer l.Close()
	cl := newKafkaClient(t, l.Addr(), kgo.DialTLSConfig(&tls.Config{Certificates: []tls.Certificate{mine}, InsecureSkipVerify: true}))
	adm := kadm.NewClient(cl)

	require.ErrorIs(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "a"}).FirstErr(), kerr.TopicAuthorizationFailed)
	_, err = adm.ListEndOffsets(ctx, "a")
	require.NoError(t, err, "a client that may read a topic may see where it ends")
	_, err = adm.ListEndOffsets(ctx, "b")
	require.ErrorIs(t, err, kerr.TopicAuthorizationFailed)
	_, err = adm.CreateTopic(ctx, 1, 1, nil, "c")
	require.ErrorIs(t, err, kerr.TopicAuthorizationFailed)
	deleted, err := adm.DeleteTopics(ctx, "a")
	require.NoError(t, err)
	require.ErrorIs(t, deleted["a"].Err, kerr.TopicAuthorizationFailed)
	_, err = adm.FetchOffsets(ctx, "g")
	require.NoError(t, err)
	_, err = adm.FetchOffsets(ctx, "h")
	require.ErrorIs(t, err, kerr.GroupAuthorizationFailed)
	for topic, want := range map[string]error{"a": nil, "b": kerr.TopicAuthorizationFailed} {
		cl.AddConsumeTopics(topic)
		if want != nil {
			fs := cl.PollFetches(ctx)
			require.ErrorIs(t, fs.Err(), want)
		}
	}
}
