package remote

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	listener "github.com/samsalog/samsa/internal/kafka"
)

// An idleListener has no address, and accepts nothing.
type idleListener struct{ net.Listener }

func (idleListener) Close() error { return nil }

func TestKafkaListenerRefusesAClientOfKafka(t *testing.T) {
	inVirtualTime(t, 1, func(_ context.Context, t *testing.T, kafka *virtualKafka) {
		_, err := listener.Listen(listener.Config{Client: kafka.dial(), Listener: idleListener{}})
		require.ErrorIs(t, err, samsa.ErrUnsupported)
	})
}
