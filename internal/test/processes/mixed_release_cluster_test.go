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
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/internal/test/overlay"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// The commits that this release must interoperate with.
const (
	latestRelease            = "cd7febd7"
	releaseWithoutKeptTopics = "618462ac" // the last one without KeepUntilHandled
	releaseWithoutKeyHistory = "4e0ae32a" // also without shared requests
	releaseOfLevel13         = "c35e3280" // the last one without stamps on requests, and without late writes
	releaseOfLevel12         = "cca44de4" // the last one without lookups by key
	releaseOfLevel10         = "a5493e40" // the last one without deferred Joins and share groups
	releaseWithoutACLs       = "9a519f60" // also without job control, state per key and repairs of the metadata log
	previousRelease          = "c2f5cd0"  // the last one without transactions
)

// raiseLevelEnv is an environment setting that makes a broker skip the 10-minute delay before it
// raises the metadata level. The broker must be built with raiseLevelEdits.
const raiseLevelEnv = "RAISE_LEVEL_AT_ONCE=1"

// raiseLevelEdits patches the controller to honor raiseLevelEnv.
var raiseLevelEdits = []overlay.Edit{
	{File: "replica/control/level.go", Old: "import (", New: "import (\n\"os\""},
	{
		File: "replica/control/level.go", Old: "const metadataLevelUpgradeDelay = ",
		New: `var metadataLevelUpgradeDelay = map[string]time.Duration{"": usualDelay}[os.Getenv("RAISE_LEVEL_AT_ONCE")]` + "\nconst usualDelay = ",
	},
}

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

// checkOutRelease extracts a release from the git history, and returns its source
// directory and that of the working tree. It skips the test in a short run or if the history is
// missing.
func checkOutRelease(t *testing.T, commit string) (previous, current string) {
	if sample.Of(2) < 2 {
		t.Skip("it builds the previous release: set SAMSA_TESTS=full")
	}
	if exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit).Run() != nil {
		t.Skip("the git history with commit " + commit + " is not available")
	}
	current, err := filepath.Abs("../../..")
	require.NoError(t, err)
	archive := mustRun(t, current, "git", "archive", "--format=zip", "-0", commit)
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	require.NoError(t, err)
	previous = t.TempDir()
	require.NoError(t, os.CopyFS(previous, files))
	return previous, current
}

// releaseBinaries holds the paths of testdata/probe as built against the previous release (old) and
// the working tree (new).
type releaseBinaries struct{ old, new string }

func buildReleaseBinaries(t *testing.T, release string) releaseBinaries {
	previous, current := checkOutRelease(t, release)
	dir := t.TempDir()
	p := releaseBinaries{old: filepath.Join(dir, "old"), new: filepath.Join(dir, "new")}
	require.NoError(t, os.CopyFS(filepath.Join(previous, "probe"), os.DirFS("testdata/probe")))
	mustRun(t, previous, "go", "build", "-buildvcs=false", "-o", p.old, "./probe")
	edits, err := overlay.Write(dir, current, raiseLevelEdits)
	require.NoError(t, err)
	mustRun(t, ".", "go", "build", "-overlay", edits, "-o", p.new, "./testdata/probe")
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

// startMixedReleaseCluster starts one broker for each program, with env added to its environment. Brokers
// 1 to voters form the metadata quorum. One extra address is reserved for a broker that joins
// later.
func startMixedReleaseCluster(t *testing.T, voters int, programs []string, env ...string) *mixedReleaseCluster {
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
		cmd.Env = append(os.Environ(), env...)
	}
	for i, program := range programs {
		c.startBroker(i+1, program)
	}
	link, err := tcp.New(tcp.Config{})
	require.NoError(t, err)
	c.client, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: c.addrs[:len(programs)], Transport: link})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.client.Close() })
	for i := range programs {
		c.awaitRejoin(i+1, 0)
	}
	return c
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
