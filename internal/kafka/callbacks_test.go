package kafka

import (
	"context"
	"crypto/tls"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/sasl"
)

func TestAuthorizePanicDeniesOnlyThatRequest(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.connect(Config{Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpWrite {
				panic("boom")
			}
			return nil
		}}, memoryBudgetBytes)
		f.send(produceRequest(-1, 0, batchOf("denied")))
		require.EqualValues(t, errcode.TopicAuthorizationFailed, f.receive().(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		require.Equal(t, []string{"first"}, f.fetchValues(1))
	})
}

func TestLoginPanicIsDeniedAndReachesTheClientsLogger(t *testing.T) {
	for name, cfg := range map[string]Config{
		"Authenticate": {Authenticate: func(context.Context, string, string) error { panic("boom") }},
		"Secrets":      {Secrets: func(string) (sasl.Secret, error) { panic("boom") }},
		"VerifyToken":  {VerifyToken: func(context.Context, string) (sasl.Identity, error) { panic("boom") }},
	} {
		synctest.Test(t, func(t *testing.T) {
			var logged strings.Builder
			broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Logger: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))})
			require.NoError(t, err)
			defer broker.Close()
			cfg.Client, cfg.Listener, cfg.TLS = broker.Client(), make(idleListener), new(tls.Config)
			l, err := Listen(cfg)
			require.NoError(t, err)
			defer l.Close()
			for range 3 {
				c := &conn{listener: l}
				c.auth.mechanism = sasl.MechanismPlain
				messages := []string{"\x00ann\x00password"}
				if cfg.VerifyToken != nil {
					c.auth.mechanism, messages = sasl.MechanismOAuthBearer, []string{"n,,\x01auth=Bearer token\x01\x01", "\x01"}
				}
				for _, msg := range messages {
					_, _, err = c.authenticate(t.Context(), []byte(msg))
				}
				require.Error(t, err)
				require.NotContains(t, err.Error(), "boom")
				require.False(t, c.auth.authenticated)
				time.Sleep(40 * time.Second)
			}
			require.Equal(t, 2, strings.Count(logged.String(), "panic in kafka.Config."+name+": boom"), "one message per minute")
			require.Contains(t, logged.String(), "count=2")
		})
	}
}
