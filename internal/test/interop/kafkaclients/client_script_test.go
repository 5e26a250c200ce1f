package kafkaclients

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The Python and Node.js clients are scripts in testdata.
var (
	librdkafkaClient  = scriptClient("librdkafka", allCodecs, "python3", "librdkafka.py", "PYTHONPATH", &pythonDeps)
	kafkaPythonClient = scriptClient("kafka-python", allCodecs, "python3", "kafkapython.py", "PYTHONPATH", &pythonDeps)
	kafkaJSClient     = scriptClient("kafkajs", []string{"none", "gzip"}, "node", "kafkajs.js", "NODE_PATH", &nodeDeps)
)

var (
	pythonDeps = scriptDeps{command: []string{"python3", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", "-r", "testdata/requirements.txt", "--target"}}
	nodeDeps   = scriptDeps{command: []string{"npm", "install", "--silent", "--no-audit", "--no-fund", "kafkajs@2.2.4", "--prefix"}, subdir: "node_modules", optional: true}
)

// scriptDeps describes the pinned packages for one scripting language. They are installed on first
// use.
type scriptDeps struct {
	command  []string // install command; the target directory is appended
	subdir   string   // subdirectory of the target that receives the packages
	optional bool     // if the installation fails, skip the tests even in CI

	once         sync.Once
	dir          string
	installError string // why the installation failed; empty on success
}

func (d *scriptDeps) install() {
	d.once.Do(func() {
		dir, err := os.MkdirTemp("", "samsa-interop")
		if err != nil {
			d.installError = err.Error()
			return
		}
		tempDirs = append(tempDirs, dir)
		d.dir = filepath.Join(dir, d.subdir)
		c := exec.Command(d.command[0], append(d.command[1:], dir)...)
		if out, err := c.CombinedOutput(); err != nil {
			d.installError = c.String() + ": " + err.Error() + "\n" + string(out)
		}
	})
}

var tempDirs []string

func TestMain(m *testing.M) {
	code := m.Run()
	for _, dir := range tempDirs {
		_ = os.RemoveAll(dir)
	}
	os.Exit(code)
}

// scriptClient returns a client that runs a script in testdata. pathVar names the environment
// variable through which the interpreter finds the installed packages.
func scriptClient(name string, codecs []string, interpreter, file, pathVar string, deps *scriptDeps) clientLibrary {
	command := func(ctx context.Context, args ...string) *exec.Cmd {
		deps.install()
		c := exec.CommandContext(ctx, interpreter, append([]string{filepath.Join("testdata", file)}, args...)...)
		c.Env = append(os.Environ(), pathVar+"="+deps.dir, "PYTHONPYCACHEPREFIX="+filepath.Join(deps.dir, "cache"))
		return c
	}
	run := func(t *testing.T, args ...string) string {
		t.Helper()
		var out, stderr bytes.Buffer
		c := command(t.Context(), args...)
		c.Stdout, c.Stderr = &out, &stderr
		require.NoError(t, c.Run(), "%s", &stderr)
		return strings.TrimSpace(out.String())
	}
	return clientLibrary{name: name, codecs: codecs, optional: deps.optional,
		unavailableReason: func() string {
			deps.install()
			return deps.installError
		},
		produce: func(t *testing.T, addr, topic, codec string, from, to int) {
			run(t, "produce", addr, topic, codec, strconv.Itoa(from), strconv.Itoa(to))
		},
		produceWithAllCodecs: func(t *testing.T, addr, topic string, codecs []string, records int) {
			args := []string{"produce", addr, topic}
			for i, codec := range codecs {
				from, to := recordRangeForCodec(i, len(codecs), records)
				args = append(args, codec, strconv.Itoa(from), strconv.Itoa(to))
			}
			run(t, args...)
		},
		consume: func(ctx context.Context, t *testing.T, addr, topic, group string, onRecord func(record)) {
			c := command(context.WithoutCancel(ctx), "consume", addr, topic, group)
			var stderr bytes.Buffer
			c.Stderr = &stderr
			in, err := c.StdinPipe()
			require.NoError(t, err)
			out, err := c.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, c.Start())
			defer context.AfterFunc(ctx, func() { _ = in.Close() })()
			for lines := bufio.NewScanner(out); lines.Scan(); {
				var r record
				if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
					t.Errorf("%s: %v", lines.Bytes(), err)
				}
				onRecord(r)
			}
			if err := c.Wait(); err != nil {
				t.Errorf("%v: %s", err, &stderr)
			}
		},
		transact: func(t *testing.T, addr string) { run(t, "transact", addr, "in", strconv.Itoa(transactionInputs)) },
		offsetAt: func(t *testing.T, addr, topic string, at time.Time) int64 {
			n, err := strconv.ParseInt(run(t, "offset", addr, topic, strconv.FormatInt(at.UnixMilli(), 10)), 10, 64)
			require.NoError(t, err)
			return n
		},
	}
}
