package kafkaclients

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
)

// downloadJars downloads Kafka's tools on the first call. It returns their directory, or the reason
// why they are unavailable.
var downloadJars = sync.OnceValues(func() (dir, problem string) {
	dir, err := os.MkdirTemp("", "samsa-interop")
	if err != nil {
		return "", err.Error()
	}
	tempDirs = append(tempDirs, dir)
	fetch := exec.Command("mvn", "-q", "-f", "testdata/pom.xml", "dependency:copy-dependencies", "-DoutputDirectory="+dir)
	fetch.Env = append(os.Environ(), "MAVEN_OPTS="+strings.Join(jvmFastStartFlags, " "))
	if out, err := fetch.CombinedOutput(); err != nil {
		return "", fetch.String() + ": " + err.Error() + "\n" + string(out)
	}
	return dir, createJVMClassArchive(dir)
})

// createJVMClassArchive runs one tool to create a JVM class data sharing archive, which halves the
// startup time of all tools. It returns a description of the failure, or "" on success.
func createJVMClassArchive(dir string) string {
	cluster, err := kafkatest.New(context.Background(), samsatest.Config{Brokers: 1})
	if err != nil {
		return err.Error()
	}
	defer cluster.Close()
	if err := cluster.Client().CreateTopic(context.Background(), samsa.TopicConfig{Name: "a"}); err != nil {
		return err.Error()
	}
	first := exec.Command("java", slices.Concat(jvmFastStartFlags, []string{"-XX:ArchiveClassesAtExit=" + classArchivePath(dir), "-cp", filepath.Join(dir, "*"),
		"org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", cluster.Addr(), "--topic", "a"})...)
	first.Stdin = strings.NewReader("x\n")
	if out, err := first.CombinedOutput(); err != nil {
		return first.String() + ": " + err.Error() + "\n" + string(out)
	}
	return ""
}

// jvmFastStartFlags tune the JVM for short-lived processes.
var jvmFastStartFlags = []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"}

func classArchivePath(dir string) string { return filepath.Join(dir, "classes.jsa") }

// kafkaToolCommand returns a command that runs one of Kafka's command-line tools against addr.
func kafkaToolCommand(ctx context.Context, class, addr string, args ...string) *exec.Cmd {
	dir, _ := downloadJars()
	args = slices.Concat(jvmFastStartFlags, []string{"-XX:SharedArchiveFile=" + classArchivePath(dir), "-Xlog:cds=off", "-Xlog:cds+dynamic=off", "-cp", filepath.Join(dir, "*"), "org.apache.kafka.tools." + class, "--bootstrap-server", addr}, args)
	return exec.CommandContext(ctx, "java", args...)
}

// javaProgramCommand returns a command that runs a source file in testdata.
func javaProgramCommand(ctx context.Context, file string, args ...string) *exec.Cmd {
	dir, _ := downloadJars()
	return exec.CommandContext(ctx, "java", slices.Concat(jvmFastStartFlags, []string{"-cp", filepath.Join(dir, "*"), filepath.Join("testdata", file)}, args)...)
}

// javaClient drives the Java client through Kafka's console tools, which are configured to write
// null as NULL.
var javaClient = clientLibrary{name: "java", codecs: []string{"lz4", "zstd"}, optional: true,
	unavailableReason: func() string {
		_, problem := downloadJars()
		return problem
	},
	produce: func(t *testing.T, addr, topic, codec string, from, to int) {
		var lines, stderr bytes.Buffer
		show := func(s *string) string {
			if s == nil {
				return "NULL"
			}
			return *s
		}
		for n := from; n < to; n++ {
			r := numberedRecord(n)
			fmt.Fprintf(&lines, "%s:%s,%s:\t%s\t%s\n", r.Headers[0][0], r.Headers[0][1], r.Headers[1][0], show(r.Key), show(r.Value))
		}
		c := kafkaToolCommand(t.Context(), "ConsoleProducer", addr, "--topic", topic, "--compression-codec", codec, "--request-required-acks", "all",
			"--reader-property", "parse.headers=true", "--reader-property", "parse.key=true", "--reader-property", "null.marker=NULL")
		c.Stdin, c.Stderr = &lines, &stderr
		require.NoError(t, c.Run(), "%s", &stderr)
		require.NotContains(t, stderr.String(), "ERROR")
	},
	consume: func(ctx context.Context, t *testing.T, addr, topic, group string, onRecord func(record)) {
		c := kafkaToolCommand(context.WithoutCancel(ctx), "consumer.ConsoleConsumer", addr, "--topic", topic, "--group", group, "--from-beginning",
			"--command-property", "heartbeat.interval.ms=500", "--command-property", "session.timeout.ms=6000", "--command-property", "auto.commit.interval.ms=100",
			"--formatter-property", "print.partition=true", "--formatter-property", "print.offset=true", "--formatter-property", "print.headers=true",
			"--formatter-property", "print.key=true", "--formatter-property", "null.literal=NULL")
		out, err := c.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, c.Start())
		defer context.AfterFunc(ctx, func() { _ = c.Process.Signal(syscall.SIGTERM) })()
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if r, ok := parseConsoleLine(lines.Text()); ok {
				onRecord(r)
			}
		}
		_ = c.Wait() // the exit status only reflects the signal
	},
	transact: func(t *testing.T, addr string) {
		out, err := javaProgramCommand(t.Context(), "Transactions.java", addr, strconv.Itoa(transactionInputs)).CombinedOutput()
		require.NoError(t, err, "%s", out)
	},
	offsetAt: func(t *testing.T, addr, topic string, at time.Time) int64 {
		out, err := kafkaToolCommand(t.Context(), "GetOffsetShell", addr, "--topic", topic, "--time", strconv.FormatInt(at.UnixMilli(), 10)).Output()
		require.NoError(t, err)
		fields := strings.Split(strings.TrimSpace(string(out)), ":") // topic:partition:offset
		require.Len(t, fields, 3)
		n, err := strconv.ParseInt(fields[2], 10, 64)
		require.NoError(t, err)
		return n
	},
}

// parseConsoleLine parses a line of console consumer output. It returns false if the line is not a
// record.
func parseConsoleLine(line string) (r record, ok bool) {
	fields := strings.Split(line, "\t")
	if len(fields) != 5 {
		return r, false
	}
	if _, err := fmt.Sscanf(fields[0]+" "+fields[1], "Partition:%d Offset:%d", &r.Partition, &r.Offset); err != nil {
		return r, false
	}
	for h := range strings.SplitSeq(fields[2], ",") {
		name, value, _ := strings.Cut(h, ":")
		r.Headers = append(r.Headers, [2]string{name, value})
	}
	if fields[3] != "NULL" {
		r.Key = &fields[3]
	}
	if fields[4] != "NULL" {
		r.Value = &fields[4]
	}
	return r, true
}
