package requests

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/transport"
)

// A transportWithoutACLs makes its broker reject changes of the ACLs, as an earlier release does.
type transportWithoutACLs struct {
	transport.Transport
	rejections atomic.Int32
}

func (w *transportWithoutACLs) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	return w.Transport.Join(addr, func(ctx context.Context, from transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == protocol.ChangeACLs.Kind {
			w.rejections.Add(1)
			return transport.Frame{}, transport.ErrUnknownKind
		}
		return handler(ctx, from, req)
	})
}

// A lineCounter counts the log lines that contain a text.
type lineCounter struct {
	text  string
	lines atomic.Int32
}

func (c *lineCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.lines.Add(1)
	}
	return len(line), nil
}

func TestRequireACLsLogsARepeatedRefusalOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, logged := transport.NewNetwork(), &lineCounter{text: "ACLs are not enforced"}
		controller := &transportWithoutACLs{Transport: network}
		for _, cfg := range []samsa.Config{
			{ID: 1, Addr: "a", Transport: controller},
			{ID: 2, Addr: "b", Transport: network, RequireACLs: true, Logger: slog.New(slog.NewTextHandler(logged, nil))},
		} {
			cfg.FS, cfg.Voters = vfs.NewMemFS(), []samsa.Voter{{ID: 1, Addr: "a"}}
			b, err := samsa.Open(t.Context(), cfg)
			require.NoError(t, err)
			t.Cleanup(func() { _ = b.Close() })
		}
		synctest.Sleep(time.Minute)
		require.Greater(t, controller.rejections.Load(), int32(1))
		require.EqualValues(t, 1, logged.lines.Load())
	})
}
