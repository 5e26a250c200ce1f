package processes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/overlay"
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// nextRelease adds a field to every message between processes: requests and answers, of clients,
// brokers and voters. It also has a higher metadata level.
var nextRelease = []overlay.Edit{
	{File: "partition/level.go", Old: "const NewestLevel = 4", New: "const NewestLevel = 5"},
	{File: "transport/wire/encode.go", Old: "// NewWriter returns", New: `// Later returns a message as the next release sends it.
func Later(b []byte) []byte {
	w := NewWriter(slices.Clone(b))
	w.Field(60_000, func(w *Writer) { w.String("new") })
	return w.Bytes()
}

// NewWriter returns`},
	{
		File: "handlers.go",
		Old:  "func (b *Broker) handle(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {",
		New: `func (b *Broker) handle(ctx context.Context, from transport.Addr, f transport.Frame) (answer transport.Frame, err error) {
	defer func() { answer.Head = wire.Later(answer.Head) }()`,
	},
	{File: "handlers.go", Old: "	got, err := b.link.Call(", New: "	f.Head = wire.Later(f.Head)\n	got, err := b.link.Call("},
	{File: "internal/cluster/follow.go", Old: "		return l.Call(", New: "		f.Head = wire.Later(f.Head)\n		return l.Call("},
	{
		File: "internal/cluster/follow.go",
		Old:  "	got, err := v.link.Call(asking, transport.Addr(addr), encoded(KindMetadata, req.Encode))",
		New: `	asked := encoded(KindMetadata, req.Encode)
	asked.Head = wire.Later(asked.Head)
	got, err := v.link.Call(asking, transport.Addr(addr), asked)`,
	},
	{File: "internal/cluster/follow.go", Old: `	"github.com/samsalog/samsa/transport"
`, New: `	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
`},
}

// Brokers of this release and of the next work in one cluster, and clients of each with both. All
// brokers are upgraded one after another while rides are sent, go back, and are upgraded for good.
func TestARollingUpgrade(t *testing.T) {
	if sample.Of(2) < 2 {
		t.Skip("it builds two programs, and runs them for a minute: set SAMSA_TESTS=full")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	raised := make(chan struct{}, 3)
	c := prepare(t, func(line string) {
		if strings.Contains(line, "metadata level raised") && strings.Contains(line, fmt.Sprint("level=", partition.NewestLevel+1)) {
			raised <- struct{}{}
		}
	})
	list, err := overlay.Write(c.dir, root, slices.Concat(nextRelease, raiseOnRequest))
	require.NoError(t, err)
	this, next := c.build("this"), c.build("next", "-overlay", list)
	c.startAll(ctx, this)
	require.NoError(t, c.client.CreateTopic(ctx, samsa.TopicConfig{Name: "ride_requested", Partitions: 6, Replicas: 3}))
	stop, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- c.serve(ctx, []string{this, next}, stop) }()

	// sent waits until the services have sent more to the first partition.
	sent := func() {
		end := func() samsa.Offset {
			info, err := c.client.Topic("ride_requested").Partition(0).Info(ctx)
			require.NoError(t, err)
			return info.End
		}
		before := end()
		c.await("rides", func() bool { return end() > before+1000 })
	}
	for pass, program := range []string{next, this, next} {
		if pass == 2 {
			c.prepared = func(_ int, cmd *exec.Cmd) { cmd.Env = append(os.Environ(), raiseAtOnce) }
		}
		for id := 1; id <= 3; id++ {
			sent()
			before := c.life(id)
			c.shutdown(id)
			c.start(id, program)
			c.back(id, before)
		}
	}
	select {
	case <-raised:
	case <-ctx.Done():
		require.Fail(t, "the metadata has its old level")
	}
	sent()
	close(stop)
	require.NoError(t, <-ended)

	// There is no way back now, and the broker says so.
	c.shutdown(3)
	out, err := exec.CommandContext(ctx, this, c.broker(3)...).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "start a newer release of Samsa")
}

// serve runs services of one program after another until stop is closed. Each sends 20,000 rides,
// and fails if one is lost.
func (c *cluster) serve(ctx context.Context, programs []string, stop <-chan struct{}) error {
	for n := 0; ; n++ {
		service := exec.CommandContext(ctx, programs[n%len(programs)], "service", "-brokers", strings.Join(c.addrs, ","), "-certs", filepath.Join(c.dir, "certs", "service"), "-rides", "20000")
		out, err := service.CombinedOutput()
		if err != nil {
			return fmt.Errorf("service %d: %w\n%s", n, err, out)
		}
		select {
		case <-stop:
			c.Logf("%d services have run; the last said:\n%s", n+1, out)
			return nil
		default:
		}
	}
}

// shutdown ends a broker in good order.
func (c *cluster) shutdown(id int) {
	require.NoError(c, c.running[id].Process.Signal(syscall.SIGTERM))
	require.NoError(c, c.running[id].Wait(), "broker %d", id)
	delete(c.running, id)
}
