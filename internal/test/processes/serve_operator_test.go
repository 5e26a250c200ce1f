package processes

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// An operator runs the shell commands of the documentation, with the real samsa command. It changes
// only their ports, and runs them in a temporary directory.
type operator struct {
	*cluster
	ctx   context.Context
	env   []string // the shell's exported variables; later entries override earlier ones
	ports []string // the replacement of the documented port 707N, at index N
}

// newOperator builds the samsa command. If the test fails, the ends of the brokers' logs are
// printed.
func newOperator(t *testing.T) *operator {
	if sample.Of(2) < 2 {
		t.Skip("it builds the samsa command, and runs a cluster: set SAMSA_TESTS=full")
	}
	o := &operator{cluster: newCluster(t, nil), ports: stablePorts(t, 10)}
	out, err := exec.CommandContext(t.Context(), "go", "build", "-o", filepath.Join(o.dir, "bin", "samsa"), "../../../cmd/samsa").CombinedOutput()
	require.NoError(t, err, "%s", out)
	o.env = []string{
		"PATH=" + filepath.Join(o.dir, "bin") + string(os.PathListSeparator) + os.Getenv("PATH"),
		"SAMSA_ADDR=127.0.0.1:" + o.ports[1], "SAMSA_KAFKA=0", "SAMSA_PAGE=0", // in place of the default ports
	}
	var cancel context.CancelFunc
	o.ctx, cancel = context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	t.Cleanup(func() {
		if t.Failed() {
			o.printLogs()
		}
	})
	return o
}

// stablePorts returns n unused ports. They are below the ephemeral range, so that no outgoing
// connection takes one while its broker is down.
func stablePorts(t *testing.T, n int) (ports []string) {
	for attempts := 0; len(ports) < n; attempts++ {
		require.Less(t, attempts, 1000, "too few ports are free")
		port := strconv.Itoa(20_000 + rand.IntN(12_000))
		if l, err := net.Listen("tcp", "127.0.0.1:"+port); err == nil {
			defer l.Close()
			ports = append(ports, port)
		}
	}
	return ports
}

var (
	shellBlock      = regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$")
	shellComment    = regexp.MustCompile(`(^|\s)#.*`)
	shellAssignment = regexp.MustCompile(`^export (\w+=\S+)$`)
	documentedPort  = regexp.MustCompile(`\b707\d\b`)
	brokerIDFlag    = regexp.MustCompile(`^samsa serve -id (\S+) `)
)

// documentedCommands returns the commands of each shell block in one section of a page.
func (o *operator) documentedCommands(page, heading string, wantBlocks int) (blocks [][]string) {
	o.Helper()
	text, err := os.ReadFile(filepath.Join("../../../docs", page))
	require.NoError(o, err)
	_, section, found := strings.Cut(string(text), "# "+heading+"\n")
	require.True(o, found, "docs/%s has no section %q", page, heading)
	section, _, _ = strings.Cut(section, "\n##")
	for _, m := range shellBlock.FindAllStringSubmatch(section, -1) {
		var commands []string
		for line := range strings.Lines(m[1]) {
			if line = strings.TrimSpace(shellComment.ReplaceAllString(line, "")); line != "" {
				commands = append(commands, line)
			}
		}
		blocks = append(blocks, commands)
	}
	require.Len(o, blocks, wantBlocks, "the shell blocks under %q in docs/%s", heading, page)
	return blocks
}

// run runs commands in turn, as one shell would, and returns their output. Each must succeed.
func (o *operator) run(commands ...string) (output string) {
	o.Helper()
	for _, line := range commands {
		o.Logf("%s  %s", time.Now().Format("15:04:05.000"), line) // for comparison with the brokers' logs
		script := documentedPort.ReplaceAllStringFunc(line, func(port string) string { return o.ports[port[3]-'0'] })
		if m := shellAssignment.FindStringSubmatch(script); m != nil {
			o.env = append(o.env, m[1])
		} else if script, background := strings.CutSuffix(script, " &"); background {
			o.startServe(script)
		} else {
			output += o.runInShell(script)
		}
	}
	return output
}

func (o *operator) runInShell(script string) (output string) {
	o.Helper()
	ctx, cancel := context.WithTimeout(o.ctx, 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = o.dir, o.env, time.Minute
	out, err := cmd.CombinedOutput()
	require.NoError(o, err, "%s\n%s", script, lastLines(string(out), 40))
	return string(out)
}

// startServe starts a samsa serve command in the background.
func (o *operator) startServe(script string) {
	o.Helper()
	m := brokerIDFlag.FindStringSubmatch(script)
	require.NotNil(o, m, "only samsa serve -id runs in the background: %s", script)
	id, err := strconv.Atoi(o.runInShell("printf %s " + m[1]))
	require.NoError(o, err)
	require.NotContains(o, o.running, id, "the broker is still running")
	cmd := exec.Command("sh", "-c", fmt.Sprintf("exec %s >>broker%d.log 2>&1", script, id))
	cmd.Dir, cmd.Env = o.dir, o.env
	require.NoError(o, cmd.Start())
	o.running[id] = cmd
}

// signal sends SIGTERM or SIGKILL to brokers, and waits until they have exited. After SIGTERM, their
// exit code must be 0.
func (o *operator) signal(sig syscall.Signal, ids ...int) {
	o.Helper()
	for _, id := range ids {
		require.NoError(o, o.running[id].Process.Signal(sig))
	}
	for _, id := range ids {
		err := o.running[id].Wait()
		delete(o.running, id)
		if sig == syscall.SIGTERM {
			require.NoError(o, err, "broker %d", id)
		} else {
			require.ErrorContains(o, err, "signal: killed", "broker %d had exited by itself", id)
		}
	}
}

func (o *operator) printLogs() {
	files, _ := filepath.Glob(filepath.Join(o.dir, "broker*.log"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		o.Logf("%s:\n%s", filepath.Base(file), lastLines(string(text), 40))
	}
}

func lastLines(text string, n int) string {
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[max(len(lines)-n, 0):], "")
}

// dial returns a new client that starts at the given broker.
func (o *operator) dial(id int) *samsa.Client {
	o.Helper()
	link, err := tcp.New(tcp.Config{})
	require.NoError(o, err)
	client, err := samsa.Dial(o.ctx, samsa.DialConfig{Addrs: []string{"127.0.0.1:" + o.ports[id]}, Transport: link})
	require.NoError(o, err)
	o.Cleanup(func() { _ = client.Close() })
	return client
}

// startWorkload creates the workload's topic, and starts its producers and its group. finish stops
// them, once the group has received every acknowledged record.
func (o *operator) startWorkload(topic samsa.TopicConfig) (w *workload, finish func()) {
	o.client = o.dial(1)
	topic.Name = "t"
	require.NoError(o, o.client.CreateTopic(o.ctx, topic))
	ctx, cancel := context.WithCancel(o.ctx)
	w = &workload{cluster: o.cluster, stop: make(chan struct{}), padding: make([]byte, 200)}
	w.startClients(ctx)
	o.Cleanup(func() { // after a failure, the clients must not outlive the test
		cancel()
		w.senders.Wait()
		w.consumer.Wait()
	})
	w.awaitProgress()
	return w, func() { w.stopAndVerify(cancel) }
}

// awaitCluster waits until exactly these brokers are registered, live and in sync, with the given
// numbers of voters and of replicas of the workload's partitions.
func (o *operator) awaitCluster(brokers []samsa.BrokerID, voters, replicas int) {
	o.Helper()
	o.await(fmt.Sprintf("brokers %v with %d voters and %d replicas", brokers, voters, replicas), func() bool {
		info := o.client.Cluster()
		topic, err := o.client.Topic("t").Info(o.ctx)
		return err == nil && len(info.Voters) == voters && len(info.UnderReplicated) == 0 &&
			slices.EqualFunc(info.Brokers, brokers, func(b samsa.BrokerInfo, id samsa.BrokerID) bool { return b.ID == id && !b.Fenced }) &&
			!slices.ContainsFunc(topic.Partitions, func(p samsa.PartitionInfo) bool { return len(p.ISR) != replicas })
	})
}

// ackedCounts returns the number of acknowledged records of each sender.
func (w *workload) ackedCounts() [maxSenders]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ackedBySender
}

// storedCounts reads the workload's topic from its start, and returns the number of records of each
// sender. They must be in order, without gaps or duplicates.
func (o *operator) storedCounts(client *samsa.Client) (counts [maxSenders]int) {
	o.Helper()
	for _, p := range unexported.KnownPartitions(client, "t") {
		var info samsa.PartitionInfo
		o.await("the end of a partition", func() bool {
			var err error
			info, err = p.Info(o.ctx)
			return err == nil && info.HighWatermark >= 0
		})
		for rec, err := range p.Range(o.ctx, 0, info.HighWatermark) {
			require.NoError(o, err)
			sender := rec.Value[0]
			require.EqualValues(o, counts[sender], binary.BigEndian.Uint32(rec.Value[1:]), "sender %d, at offset %d", sender, rec.Offset)
			counts[sender]++
		}
	}
	return counts
}

// committedOffsets returns a group's offsets in the workload's topic.
func (o *operator) committedOffsets(client *samsa.Client, group string) map[samsa.PartitionID]samsa.Offset {
	o.Helper()
	var info samsa.GroupInfo
	o.await("group "+group, func() bool {
		var err error
		info, err = client.Group(group).Info(o.ctx)
		return err == nil
	})
	offsets := make(map[samsa.PartitionID]samsa.Offset)
	for _, p := range info.Partitions {
		offsets[p.Partition] = p.Committed
	}
	return offsets
}

// commitIdleGroup commits the current ends of the workload's partitions for a group without members,
// whose offsets must never change afterwards. It returns those offsets.
func (o *operator) commitIdleGroup(group string) map[samsa.PartitionID]samsa.Offset {
	o.Helper()
	require.NoError(o, o.client.Group(group).Reset(o.ctx, samsa.StartLatest, "t"))
	offsets := o.committedOffsets(o.client, group)
	require.Positive(o, slices.Max(slices.Collect(maps.Values(offsets))))
	return offsets
}
