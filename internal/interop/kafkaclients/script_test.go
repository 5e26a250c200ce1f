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

// The clients for Python and Node are scripts in testdata.
var (
	librdkafka  = script("librdkafka", all, "python3", "librdkafka.py", "PYTHONPATH", &python)
	kafkaPython = script("kafka-python", all, "python3", "kafkapython.py", "PYTHONPATH", &python)
	kafkaJS     = script("kafkajs", []string{"none", "gzip"}, "node", "kafkajs.js", "NODE_PATH", &node)
)

var (
	python = libraries{command: []string{"python3", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", "-r", "testdata/requirements.txt", "--target"}}
	node   = libraries{command: []string{"npm", "install", "--silent", "--no-audit", "--no-fund", "kafkajs@2.2.4", "--prefix"}, inside: "node_modules", optional: true}
)

// Libraries are the pinned packages of a language. They are installed once, at the first use.
type libraries struct {
	command  []string // the folder is its last argument
	inside   string   // where in the folder they are then
	optional bool     // in CI

	once    sync.Once
	dir     string
	problem string // why they are not there
}

func (l *libraries) install() {
	l.once.Do(func() {
		dir, err := os.MkdirTemp("", "samsa-interop")
		if err != nil {
			l.problem = err.Error()
			return
		}
		removeLater = append(removeLater, dir)
		l.dir = filepath.Join(dir, l.inside)
		c := exec.Command(l.command[0], append(l.command[1:], dir)...)
		if out, err := c.CombinedOutput(); err != nil {
			l.problem = c.String() + ": " + err.Error() + "\n" + string(out)
		}
	})
}

var removeLater []string

func TestMain(m *testing.M) {
	code := m.Run()
	for _, dir := range removeLater {
		_ = os.RemoveAll(dir)
	}
	os.Exit(code)
}

// script returns a client that is a script in testdata.
func script(name string, codecs []string, interpreter, file, path string, libs *libraries) client {
	command := func(ctx context.Context, args ...string) *exec.Cmd {
		libs.install()
		c := exec.CommandContext(ctx, interpreter, append([]string{filepath.Join("testdata", file)}, args...)...)
		c.Env = append(os.Environ(), path+"="+libs.dir, "PYTHONPYCACHEPREFIX="+filepath.Join(libs.dir, "cache"))
		return c
	}
	run := func(t *testing.T, args ...string) string {
		t.Helper()
		var out, problems bytes.Buffer
		c := command(t.Context(), args...)
		c.Stdout, c.Stderr = &out, &problems
		require.NoError(t, c.Run(), "%s", &problems)
		return strings.TrimSpace(out.String())
	}
	return client{name: name, codecs: codecs, optional: libs.optional,
		missing: func() string {
			libs.install()
			return libs.problem
		},
		produce: func(t *testing.T, addr, topic, codec string, from, to int) {
			run(t, "produce", addr, topic, codec, strconv.Itoa(from), strconv.Itoa(to))
		},
		produceAll: func(t *testing.T, addr, topic string, codecs []string, records int) {
			args := []string{"produce", addr, topic}
			for i, codec := range codecs {
				from, to := part(i, len(codecs), records)
				args = append(args, codec, strconv.Itoa(from), strconv.Itoa(to))
			}
			run(t, args...)
		},
		consume: func(ctx context.Context, t *testing.T, addr, topic, group string, got func(record)) {
			c := command(context.WithoutCancel(ctx), "consume", addr, topic, group)
			var problems bytes.Buffer
			c.Stderr = &problems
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
				got(r)
			}
			if err := c.Wait(); err != nil {
				t.Errorf("%v: %s", err, &problems)
			}
		},
		offsetAt: func(t *testing.T, addr, topic string, at time.Time) int64 {
			n, err := strconv.ParseInt(run(t, "offset", addr, topic, strconv.FormatInt(at.UnixMilli(), 10)), 10, 64)
			require.NoError(t, err)
			return n
		},
	}
}
