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

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/overlay"
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// previousRelease is the commit that this release must interoperate with.
const previousRelease = "c2f5cd0"

// raiseAtOnce, in a broker's environment, skips the 10 minutes before the metadata level rises.
// The broker must be built with raiseOnRequest.
const raiseAtOnce = "RAISE_LEVEL_AT_ONCE=1"

var raiseOnRequest = []overlay.Edit{
	{File: "replica/control/level.go", Old: "import (", New: "import (\n\"os\""},
	{
		File: "replica/control/level.go", Old: "const raiseAfter = ",
		New: `var raiseAfter = map[string]time.Duration{"": usualDelay}[os.Getenv("RAISE_LEVEL_AT_ONCE")]` + "\nconst usualDelay = ",
	},
}

// output runs a program that must succeed in a directory.
func output(t *testing.T, dir, program string, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s\n%s%s", cmd, out, &stderr)
	return out
}

// checkOutPrevious returns the source directories of the previous release and of this one.
func checkOutPrevious(t *testing.T) (previous, current string) {
	if sample.Of(2) < 2 {
		t.Skip("it builds the previous release: set SAMSA_TESTS=full")
	}
	if exec.CommandContext(t.Context(), "git", "cat-file", "-e", previousRelease).Run() != nil {
		t.Skip("the git history with commit " + previousRelease + " is not available")
	}
	current, err := filepath.Abs("../..")
	require.NoError(t, err)
	archive := output(t, current, "git", "archive", "--format=zip", "-0", previousRelease)
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	require.NoError(t, err)
	previous = t.TempDir()
	require.NoError(t, os.CopyFS(previous, files))
	return previous, current
}

// probes are the builds of testdata/probe with the two releases.
type probes struct{ old, new string }

func buildProbes(t *testing.T) probes {
	previous, current := checkOutPrevious(t)
	dir := t.TempDir()
	p := probes{old: filepath.Join(dir, "old"), new: filepath.Join(dir, "new")}
	require.NoError(t, os.CopyFS(filepath.Join(previous, "probe"), os.DirFS("testdata/probe")))
	output(t, previous, "go", "build", "-buildvcs=false", "-o", p.old, "./probe")
	edits, err := overlay.Write(dir, current, raiseOnRequest)
	require.NoError(t, err)
	output(t, ".", "go", "build", "-overlay", edits, "-o", p.new, "./testdata/probe")
	return p
}

// A probeCluster is a cluster whose brokers are probes. Its client is of this release.
type probeCluster struct {
	*cluster
	ctx    context.Context
	rounds int

	mu     sync.Mutex
	logged []string
}

// startProbes starts one broker for each program. The first ones are voters. One more address is
// reserved for a broker that joins later.
func startProbes(t *testing.T, voters int, programs []string, env ...string) *probeCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	c := &probeCluster{ctx: ctx}
	c.cluster = prepare(t, func(line string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.logged = append(c.logged, line)
	})
	t.Cleanup(func() {
		if cancel(); t.Failed() {
			t.Logf("the brokers logged:\n%s", strings.Join(c.logs(""), "\n"))
		}
	})
	c.addrs = freePorts(t, len(programs)+1)
	c.prepared = func(_ int, cmd *exec.Cmd) {
		cmd.Args = append(cmd.Args, "-voters", fmt.Sprint(voters))
		cmd.Env = append(os.Environ(), env...)
	}
	for i, program := range programs {
		c.start(i+1, program)
	}
	link, err := tcp.New(tcp.Config{})
	require.NoError(t, err)
	c.client, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: c.addrs[:len(programs)], Transport: link})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.client.Close() })
	for i := range programs {
		c.back(i+1, 0)
	}
	return c
}

// logs returns the brokers' log lines that contain text.
func (c *probeCluster) logs(text string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.logged), func(line string) bool { return !strings.Contains(line, text) })
}

// run runs one round of the probe's application with each program.
func (c *probeCluster) run(programs ...string) {
	c.Helper()
	for _, program := range programs {
		output(c.T, ".", program, "application", "-brokers", strings.Join(c.addrs[:len(c.addrs)-1], ","), "-round", fmt.Sprint(c.rounds))
		c.rounds++
	}
}

// restart stops a broker with stop, starts program on its directory and waits until it is in sync.
func (c *probeCluster) restart(id int, program string, stop func(id int)) {
	var before int64
	c.await(fmt.Sprint("broker ", id), func() bool { before = c.life(id); return before > 0 })
	stop(id)
	c.start(id, program)
	c.back(id, before)
}

func (c *probeCluster) kill(id int) {
	require.NoError(c, c.running[id].Process.Kill())
	_ = c.running[id].Wait()
	delete(c.running, id)
}
