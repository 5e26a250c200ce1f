package processes

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport/tcp"
)

const (
	previousRelease = "d60351f9" // 0.10.0, the only one that may run beside this release
	olderRelease    = "cd7febd7" // 0.9.0, whose newest metadata level is 14
)

// mustRun runs a program in dir and returns its standard output. It fails the test if the program
// fails.
func mustRun(t *testing.T, dir, program string, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s\n%s%s", cmd, out, &stderr)
	return out
}

// buildWithRelease builds a program of testdata against a commit, and returns its path. It skips the test in a
// short run, or if the history is missing.
func buildWithRelease(t *testing.T, commit, name string) string {
	if sample.Of(2) < 2 {
		t.Skip("it builds the previous release: set SAMSA_TESTS=full")
	}
	if exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit).Run() != nil {
		t.Skip("the git history with commit " + commit + " is not available")
	}
	archive := mustRun(t, "../../..", "git", "archive", "--format=zip", "-0", commit)
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	require.NoError(t, err)
	source, program := t.TempDir(), filepath.Join(t.TempDir(), "old")
	require.NoError(t, os.CopyFS(source, files))
	require.NoError(t, os.CopyFS(filepath.Join(source, name), os.DirFS(filepath.Join("testdata", name))))
	mustRun(t, source, "go", "build", "-buildvcs=false", "-o", program, "./"+name)
	return program
}

// releaseBinaries holds the paths of a program as built against the previous release (old) and the working
// tree (new).
type releaseBinaries struct{ old, new string }

func buildReleaseBinaries(t *testing.T, name string) releaseBinaries {
	p := releaseBinaries{old: buildWithRelease(t, previousRelease, name), new: filepath.Join(t.TempDir(), "new")}
	mustRun(t, ".", "go", "build", "-o", p.new, "./testdata/"+name)
	return p
}

// A mixedReleaseCluster is a cluster whose brokers run testdata/probe. Its client always uses the current
// release.
type mixedReleaseCluster struct {
	*cluster
	ctx             context.Context
	applicationRuns int

	mu       sync.Mutex
	logLines []string
}

// startMixedReleaseCluster starts one broker for each program. Brokers 1 to voters form the metadata quorum.
// One extra address is reserved for a broker that joins later.
func startMixedReleaseCluster(t *testing.T, voters int, programs []string) *mixedReleaseCluster {
	c := startBrokers(t, voters, programs)
	c.dial()
	return c
}

// startOlderCluster starts three brokers of olderRelease. It has no client, because this release refuses them.
func startOlderCluster(t *testing.T, voters int) (_ *mixedReleaseCluster, program string) {
	program = buildWithRelease(t, olderRelease, "probe")
	c := startBrokers(t, voters, []string{program, program, program})
	for _, event := range []string{"level raised level=14", "unfenced broker=1", "unfenced broker=2", "unfenced broker=3"} {
		c.await(event, func() bool { return len(c.logsContaining(event)) > 0 })
	}
	return c, program
}

// startClusterBelowMinLevel returns a cluster of olderRelease that has just been rolled to program.
func startClusterBelowMinLevel(t *testing.T, voters int, program string) *mixedReleaseCluster {
	c, _ := startOlderCluster(t, voters)
	for id := 1; id <= 3; id++ {
		c.shutDownBroker(id)
		c.startBroker(id, program)
		c.await("the broker to return", func() bool { return len(c.logsContaining(fmt.Sprint("unfenced broker=", id))) > 1 })
	}
	c.dial()
	return c
}

func startBrokers(t *testing.T, voters int, programs []string) *mixedReleaseCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	c := &mixedReleaseCluster{ctx: ctx}
	c.cluster = newCluster(t, func(line string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.logLines = append(c.logLines, line)
	})
	t.Cleanup(func() {
		if cancel(); t.Failed() {
			t.Logf("the brokers logged:\n%s", strings.Join(c.logsContaining(""), "\n"))
		}
	})
	c.addrs = freeAddrs(t, len(programs)+1)
	c.beforeStart = func(_ int, cmd *exec.Cmd) {
		cmd.Args = append(cmd.Args, "-voters", fmt.Sprint(voters))
	}
	for i, program := range programs {
		c.startBroker(i+1, program)
	}
	return c
}

// dial connects the client, and waits for all running brokers.
func (c *mixedReleaseCluster) dial() {
	link, err := tcp.New(tcp.Config{})
	require.NoError(c, err)
	c.client, err = samsa.Dial(c.ctx, samsa.DialConfig{Addrs: c.addrs[:len(c.running)], Transport: link})
	require.NoError(c, err)
	c.Cleanup(func() { _ = c.client.Close() })
	for id := range c.running {
		c.awaitRejoin(id, 0)
	}
}

// logsContaining returns the brokers' log lines that contain text.
func (c *mixedReleaseCluster) logsContaining(text string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.logLines), func(line string) bool { return !strings.Contains(line, text) })
}

// runApplication runs one round of the probe's client application with each program in turn. A
// round verifies the data of all earlier rounds and adds its own.
func (c *mixedReleaseCluster) runApplication(programs ...string) {
	c.Helper()
	for _, program := range programs {
		mustRun(c.T, ".", program, "application", "-brokers", strings.Join(c.addrs[:len(c.addrs)-1], ","), "-round", fmt.Sprint(c.applicationRuns))
		c.applicationRuns++
	}
}

// restart stops a broker by calling stop, starts program on the same data directory, and waits
// until all replicas are in sync.
func (c *mixedReleaseCluster) restart(id int, program string, stop func(id int)) {
	var before int64
	c.await(fmt.Sprint("broker ", id), func() bool { before = c.brokerEpoch(id); return before > 0 })
	stop(id)
	c.startBroker(id, program)
	c.awaitRejoin(id, before)
}

func (c *mixedReleaseCluster) kill(id int) {
	require.NoError(c, c.running[id].Process.Kill())
	_ = c.running[id].Wait()
	delete(c.running, id)
}
