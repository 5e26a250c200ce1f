package kafka_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// verifyToken accepts the token "shop" for the user shop. A suffix such as "/1h" sets the token's
// lifetime.
func verifyToken(_ context.Context, token string) (kafka.Identity, error) {
	user, lifetime, expires := strings.Cut(token, "/")
	if user != "shop" {
		return kafka.Identity{}, errors.New("the signature is wrong")
	}
	id := kafka.Identity{User: user}
	if expires {
		d, err := time.ParseDuration(lifetime)
		if err != nil {
			return id, err
		}
		id.Expires = time.Now().Add(d)
	}
	return id, nil
}

func TestOAuthBearerAcceptsOnlyValidTokens(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	cert, pool := selfSignedCertificate(t, "server")
	names := make(chan string, 100)
	encrypted := startListener(t, cluster, kafka.Config{VerifyToken: verifyToken, TLS: &tls.Config{Certificates: []tls.Certificate{cert}}, Authorize: func(r samsa.Request) error {
		names <- r.Peer.Name
		return nil
	}}).Addr()
	unencrypted := startListener(t, cluster, kafka.Config{VerifyToken: verifyToken, Plain: true}).Addr()
	secured := kgo.DialTLSConfig(&tls.Config{RootCAs: pool})
	for _, tt := range []struct {
		name, addr string
		auth       oauth.Auth
		opt        kgo.Opt
		want       string // a substring of the error; empty for success
	}{
		{"valid", encrypted, oauth.Auth{Token: "shop"}, secured, ""},
		{"valid for an hour", encrypted, oauth.Auth{Token: "shop/1h", Zid: "shop"}, secured, ""},
		{"without TLS, as Config.Plain allows", unencrypted, oauth.Auth{Token: "shop"}, kgo.ClientID("x"), ""},
		{"wrong", encrypted, oauth.Auth{Token: "shopper"}, secured, "the signature is wrong"},
		{"expired", encrypted, oauth.Auth{Token: "shop/-1s"}, secured, "invalid_token: the token has expired"},
		{"for another user", encrypted, oauth.Auth{Token: "shop", Zid: "mail"}, secured, `the token does not allow to act for user "mail"`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cl := newKafkaClient(t, tt.addr, tt.opt, kgo.SASL(tt.auth.AsMechanism()), kgo.RequestRetries(0), kgo.RetryTimeout(time.Second))
			_, err := kadm.NewClient(cl).ListStartOffsets(contextWithTimeout(t, 5*time.Second), "a")
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				return
			}
			require.NoError(t, err)
		})
	}
	require.Equal(t, "shop", <-names)
}

// A client reauthenticates on the same connection before its token expires.
func TestClientReauthenticatesBeforeTokenExpires(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	addr := startListener(t, cluster, kafka.Config{VerifyToken: verifyToken, Plain: true}).Addr()
	var tokens atomic.Int32
	var conns connectionCounter
	cl := newKafkaClient(t, addr, kgo.WithHooks(&conns), kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		tokens.Add(1)
		return oauth.Auth{Token: "shop/1500ms"}, nil
	})))
	require.Eventually(t, func() bool {
		require.NoError(t, cl.Ping(contextWithTimeout(t, 5*time.Second)))
		return tokens.Load() >= 6
	}, 20*time.Second, 5*time.Millisecond)
	require.LessOrEqual(t, conns.Load(), int32(2), "one connection to the bootstrap address, and one to the advertised address")
}

// connectionCounter is a kgo hook that counts connections.
type connectionCounter struct{ atomic.Int32 }

func (c *connectionCounter) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) {
	c.Add(1)
}
