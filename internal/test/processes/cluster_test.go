package processes

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// A cluster is a set of broker processes, with a client that runs in the test process.
type cluster struct {
	*testing.T
	dir         string
	addrs       []string // advertised addresses, indexed by broker ID - 1
	listenAddrs []string // listen addresses; nil if they equal addrs
	client      *samsa.Client
	running     map[int]*exec.Cmd
	onLogLine   func(line string) // called with each line that a broker logs

	beforeStart func(id int, cmd *exec.Cmd) // if not nil, adjusts a broker's command before it starts
}

// newCluster returns a cluster with no brokers or addresses yet. Broker processes that are still
// running when the test ends are killed.
func newCluster(t *testing.T, onLogLine func(string)) *cluster {
	c := &cluster{T: t, dir: t.TempDir(), running: make(map[int]*exec.Cmd), onLogLine: onLogLine}
	t.Cleanup(func() {
		for _, cmd := range c.running {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
	})
	return c
}

// buildBinary compiles examples/cluster with the given build flags and returns the path of the binary.
func (c *cluster) buildBinary(name string, args ...string) string {
	program := filepath.Join(c.dir, name)
	args = append(append([]string{"build", "-o", program}, args...), "../../../examples/cluster")
	out, err := exec.CommandContext(c.Context(), "go", args...).CombinedOutput()
	require.NoError(c, err, string(out))
	return program
}

// startAll generates TLS certificates, starts three brokers that run program, and connects the
// client.
func (c *cluster) startAll(ctx context.Context, program string) {
	if c.addrs == nil {
		c.addrs = freeAddrs(c.T, 3)
	}
	out, err := exec.CommandContext(ctx, program, "certificates", "-certs", filepath.Join(c.dir, "certs")).CombinedOutput()
	require.NoError(c, err, string(out))
	for id := 1; id <= 3; id++ {
		c.startBroker(id, program)
	}
	file := func(name string) string { return filepath.Join(c.dir, "certs", "service", name) }
	link, err := tcp.New(tcp.Config{TLS: tcp.Files(file("tls.crt"), file("tls.key"), file("ca.crt")), BrokerName: "broker.rides.internal"})
	require.NoError(c, err)
	c.client, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: c.addrs, Transport: link})
	require.NoError(c, err)
	c.Cleanup(func() { _ = c.client.Close() })
}

// brokerArgs returns the command-line arguments for a broker.
func (c *cluster) brokerArgs(id int) []string {
	args := []string{
		"broker", "-id", fmt.Sprint(id), "-brokers", strings.Join(c.addrs, ","),
		"-certs", filepath.Join(c.dir, "certs", "broker"), "-data", filepath.Join(c.dir, fmt.Sprint("data", id)),
	}
	if c.listenAddrs != nil {
		args = append(args, "-listen", c.listenAddrs[id-1])
	}
	return args
}

func (c *cluster) startBroker(id int, program string) {
	cmd := exec.Command(program, c.brokerArgs(id)...)
	if c.beforeStart != nil {
		c.beforeStart(id, cmd)
	}
	stderr, err := cmd.StderrPipe()
	require.NoError(c, err)
	require.NoError(c, cmd.Start())
	go func() {
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			c.onLogLine(lines.Text())
		}
	}()
	c.running[id] = cmd
}

// brokerEpoch returns a broker's epoch, which increases with each restart, or 0 if the broker is
// fenced or unknown.
func (c *cluster) brokerEpoch(id int) int64 {
	for _, b := range c.client.Cluster().Brokers {
		if b.ID == samsa.BrokerID(id) && !b.Fenced {
			return b.Epoch
		}
	}
	return 0
}

// awaitRejoin waits until a broker is unfenced with an epoch above oldEpoch and all replicas in the
// cluster are in sync.
func (c *cluster) awaitRejoin(id int, oldEpoch int64) {
	c.await(fmt.Sprint("broker ", id, " to rejoin"), func() bool {
		return c.brokerEpoch(id) > oldEpoch && len(c.client.Cluster().UnderReplicated) == 0
	})
}

// await polls ready until it returns true, and fails the test after a minute.
func (c *cluster) await(what string, ready func() bool) {
	for began := time.Now(); !ready(); <-time.After(5 * time.Millisecond) {
		require.Less(c, time.Since(began), time.Minute, "waiting for %s", what)
	}
}

// freeAddrs returns n loopback addresses that are currently unused.
func freeAddrs(t *testing.T, n int) []string {
	var all []string
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer l.Close()
		all = append(all, l.Addr().String())
	}
	return all
}
