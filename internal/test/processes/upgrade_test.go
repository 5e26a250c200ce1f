package processes

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/test/overlay"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// nextReleaseEdits turns the working tree into a simulated future release. That release has a
// higher metadata level, and adds an unknown field to every request and response that clients,
// brokers and voters send over the network.
var nextReleaseEdits = []overlay.Edit{
	{File: "partition/level.go", Old: fmt.Sprint("const NewestLevel = ", partition.NewestLevel), New: fmt.Sprint("const NewestLevel = ", partition.NewestLevel+1)},
	{File: "partition/level.go", Old: fmt.Sprint("const MinLevel = ", partition.MinLevel), New: fmt.Sprint("const MinLevel = ", partition.NewestLevel)},
	{File: "internal/base/upgrade/upgrade.go", Old: fmt.Sprint("Release = ", upgrade.Release), New: fmt.Sprint("Release = ", upgrade.Release+1)},
	{File: "internal/base/wire/codec.go", Old: "func Encode(", New: `func AddUnknownField(b []byte) []byte {
	c := Codec{buf: append([]byte(nil), b...)}
	c.Field(60_000, func() { c.String(new("new"), 3) })
	return c.buf
}

func Encode(`},

	// Responses of a broker.
	{File: "internal/broker/server.go", Old: "import (", New: "import (\n\"github.com/samsalog/samsa/internal/base/wire\""},
	{
		File: "internal/broker/server.go",
		Old:  "func (s *Server) Handle(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {",
		New: `func (s *Server) Handle(ctx context.Context, from transport.Addr, f transport.Frame) (response transport.Frame, _ error) {
	defer func() { response.Head = wire.AddUnknownField(response.Head) }()`,
	},

	// Requests of a broker, its quorum member and its own client, and of a remote client.
	{File: "internal/cluster/caller.go", Old: "f.Head = stamp.AppendTo(f.Head)", New: "f.Head = stamp.AppendTo(wire.AddUnknownField(f.Head))"},
}

// Brokers of the current and the next release must work in one cluster, and serve clients of both.
// Under load, the test performs a rolling upgrade, a rolling rollback, and a final upgrade, after which
// an operator raises the metadata level.
func TestRollingUpgradeAndRollback(t *testing.T) {
	if sample.Of(2) < 2 {
		t.Skip("it builds two programs, and runs them for a minute: set SAMSA_TESTS=full")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	root, err := filepath.Abs("../../..")
	require.NoError(t, err)
	raised := make(chan struct{}, 3)
	c := newCluster(t, func(line string) {
		if strings.Contains(line, "metadata level raised") && strings.Contains(line, fmt.Sprint("level=", partition.NewestLevel+1)) {
			raised <- struct{}{}
		}
	})
	overlayFile, err := overlay.Write(c.dir, root, nextReleaseEdits)
	require.NoError(t, err)
	current, next := c.buildBinary("this"), c.buildBinary("next", "-overlay", overlayFile)
	c.startAll(ctx, current)
	require.NoError(t, c.client.CreateTopic(ctx, samsa.TopicConfig{Name: "ride_requested", Partitions: 6, Replicas: 3}))
	stop, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- c.runServices(ctx, []string{current, next}, stop) }()

	// awaitTraffic waits until the services have written more records to partition 0.
	awaitTraffic := func() {
		end := func() samsa.Offset {
			info, err := c.client.Topic("ride_requested").Partition(0).Info(ctx)
			require.NoError(t, err)
			return info.End
		}
		before := end()
		c.await("rides", func() bool { return end() > before+1000 })
	}
	for _, program := range []string{next, current, next} {
		for id := 1; id <= 3; id++ {
			awaitTraffic()
			if id == 3 {
				require.ErrorIs(t, c.client.FinalizeUpgrade(ctx), samsa.ErrUnsupported, "the releases differ")
			}
			before := c.brokerEpoch(id)
			c.shutDownBroker(id)
			c.startBroker(id, program)
			c.awaitRejoin(id, before)
		}
	}
	require.Empty(t, raised)
	require.NoError(t, c.client.FinalizeUpgrade(ctx))
	select {
	case <-raised:
	case <-ctx.Done():
		require.Fail(t, "the metadata level was not raised")
	}
	awaitTraffic()
	close(stop)
	require.NoError(t, <-ended)

	// After the level has risen, a rollback must fail with an error that gives the remedy.
	c.shutDownBroker(3)
	out, err := exec.CommandContext(ctx, current, c.brokerArgs(3)...).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "start a newer release of Samsa")
}

func TestNextReleaseLeavesAWeekForARollback(t *testing.T) {
	if sample.Of(2) < 2 {
		t.Skip("it builds another release: set SAMSA_TESTS=full")
	}
	dir, network := t.TempDir(), transport.NewNetwork()
	voters := []samsa.Voter{{ID: 1, Addr: "1"}, {ID: 2, Addr: "2"}, {ID: 3, Addr: "3"}}
	var brokers []*samsa.Broker
	for _, v := range voters {
		b, err := samsa.Open(t.Context(), samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: network, Dir: filepath.Join(dir, v.Addr)})
		require.NoError(t, err)
		brokers = append(brokers, b)
	}
	for _, b := range brokers {
		require.NoError(t, b.Ready(t.Context()))
	}
	for _, b := range brokers {
		require.NoError(t, b.Close())
	}

	root, err := filepath.Abs("../../..")
	require.NoError(t, err)
	overlayFile, err := overlay.Write(t.TempDir(), root, nextReleaseEdits)
	require.NoError(t, err)
	t.Setenv("PREVIOUS_CLUSTER", dir)
	out, err := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-overlay", overlayFile, "./testdata/nextlevel").CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// runServices runs the example's client service repeatedly, alternating between programs, until
// stop is closed. Each run sends 20,000 ride records and fails if any is lost.
func (c *cluster) runServices(ctx context.Context, programs []string, stop <-chan struct{}) error {
	for n := 0; ; n++ {
		service := exec.CommandContext(ctx, programs[n%len(programs)], "service", "-brokers", strings.Join(c.addrs, ","), "-certs", filepath.Join(c.dir, "certs", "service"), "-rides", "20000")
		out, err := service.CombinedOutput()
		if err != nil {
			return fmt.Errorf("service %d: %w\n%s", n, err, out)
		}
		select {
		case <-stop:
			c.Logf("%d services have run; output of the last one:\n%s", n+1, out)
			return nil
		default:
		}
	}
}

// shutDownBroker stops a broker gracefully with SIGTERM and waits for it to exit.
func (c *cluster) shutDownBroker(id int) {
	require.NoError(c, c.running[id].Process.Signal(syscall.SIGTERM))
	require.NoError(c, c.running[id].Wait(), "broker %d", id)
	delete(c.running, id)
}
