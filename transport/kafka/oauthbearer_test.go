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

// verify takes "shop" for the token of user shop. Other tokens name the time for which they are valid.
func verify(_ context.Context, token string) (kafka.Identity, error) {
	user, left, ends := strings.Cut(token, "/")
	if user != "shop" {
		return kafka.Identity{}, errors.New("the signature is wrong")
	}
	id := kafka.Identity{User: user}
	if ends {
		d, err := time.ParseDuration(left)
		if err != nil {
			return id, err
		}
		id.Expires = time.Now().Add(d)
	}
	return id, nil
}

func TestTokens(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	cert, pool := certificate(t, "server")
	names := make(chan string, 100)
	encrypted := listen(t, cluster, kafka.Config{VerifyToken: verify, TLS: &tls.Config{Certificates: []tls.Certificate{cert}}, Authorize: func(r samsa.Request) error {
		names <- r.Peer.Name
		return nil
	}}).Addr()
	inClear := listen(t, cluster, kafka.Config{VerifyToken: verify, Plain: true}).Addr()
	secured := kgo.DialTLSConfig(&tls.Config{RootCAs: pool})
	for _, tt := range []struct {
		name, addr string
		how        oauth.Auth
		opt        kgo.Opt
		want       string // part of the error; empty: none
	}{
		{"valid", encrypted, oauth.Auth{Token: "shop"}, secured, ""},
		{"valid for an hour", encrypted, oauth.Auth{Token: "shop/1h", Zid: "shop"}, secured, ""},
		{"without TLS, as Config.Plain allows", inClear, oauth.Auth{Token: "shop"}, kgo.ClientID("x"), ""},
		{"wrong", encrypted, oauth.Auth{Token: "shopper"}, secured, "the signature is wrong"},
		{"expired", encrypted, oauth.Auth{Token: "shop/-1s"}, secured, "invalid_token: the token has expired"},
		{"for another user", encrypted, oauth.Auth{Token: "shop", Zid: "mail"}, secured, `the token does not allow to act for user "mail"`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cl := dial(t, tt.addr, tt.opt, kgo.SASL(tt.how.AsMechanism()), kgo.RequestRetries(0), kgo.RetryTimeout(time.Second))
			_, err := kadm.NewClient(cl).ListStartOffsets(within(t, 5*time.Second), "a")
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				return
			}
			require.NoError(t, err)
		})
	}
	require.Equal(t, "shop", <-names)
}

// A client sends a new token before the last one expires, on the same connection.
func TestTokenIsRenewed(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	addr := listen(t, cluster, kafka.Config{VerifyToken: verify, Plain: true}).Addr()
	var tokens atomic.Int32
	var conns conns
	cl := dial(t, addr, kgo.WithHooks(&conns), kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		tokens.Add(1)
		return oauth.Auth{Token: "shop/1500ms"}, nil
	})))
	require.Eventually(t, func() bool {
		require.NoError(t, cl.Ping(within(t, 5*time.Second)))
		return tokens.Load() >= 6
	}, 20*time.Second, 5*time.Millisecond)
	require.LessOrEqual(t, conns.Load(), int32(2), "one to the address that the client knows, and one to that of the metadata")
}

// conns counts connections.
type conns struct{ atomic.Int32 }

func (c *conns) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) { c.Add(1) }
