package tcp

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/transporttest"
)

// loopbackTransport supplies the conformance suite with addresses on the loopback interface.
type loopbackTransport struct{ *TCP }

// FreeAddr implements [transporttest.Addresser]. It picks ports below the ephemeral range, so that
// no outgoing connection takes the port before the suite listens on it.
func (loopbackTransport) FreeAddr() (transport.Addr, error) {
	for range 100 {
		addr := fmt.Sprintf("127.0.0.1:%d", 10_000+rand.N(20_000))
		if ln, err := net.Listen("tcp", addr); err == nil {
			return transport.Addr(addr), ln.Close()
		}
	}
	return "", fmt.Errorf("no free port")
}

func newPlaintextTransport(t *testing.T) transport.Transport {
	tr, err := New(Config{})
	require.NoError(t, err)
	return loopbackTransport{tr}
}

func TestTCPPassesConformanceSuite(t *testing.T) {
	sample.Heavy(t)
	transporttest.Run(t, newPlaintextTransport)
}
