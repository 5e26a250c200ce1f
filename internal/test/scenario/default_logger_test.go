package scenario

import (
	"log"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestOpenAndDialLogWarningsToTheDefaultLogger(t *testing.T) {
	defer log.SetFlags(log.Flags())
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		broker, err := samsa.Open(t.Context(), samsa.Config{FS: vfs.NewMemFS(), Addr: "a", Transport: network})
		require.NoError(t, err)
		defer broker.Close()
		var logs lockedBuffer
		slog.SetDefault(slog.New(slog.NewTextHandler(&logs, &slog.HandlerOptions{Level: slog.LevelDebug})))
		dialled, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		defer dialled.Close()
		require.NoError(t, consumerWithUncommittedRecord(t.Context(), t, dialled).Close())
		require.Empty(t, logs.String(), "a healthy cluster has only lower levels")

		for topic, client := range map[string]*samsa.Client{"own": broker.Client(), "dialled": dialled} {
			p := ordersProducer(t, client, samsa.ProducerConfig{DeliveryTimeout: time.Second})
			p.SendAsync(t.Context(), samsa.Record{Topic: topic}, nil)
			require.Error(t, p.Close())
			require.Regexp(t, "level=(WARN|ERROR).*"+topic, logs.String())
		}
	})
}
