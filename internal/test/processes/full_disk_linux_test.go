package processes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
)

// mountTmpfs changes cmd so that it first mounts an empty tmpfs of the given size at dir. The mount
// is private to the process.
func mountTmpfs(cmd *exec.Cmd, dir string, bytes int) {
	script := fmt.Sprintf(`mount -t tmpfs -o size=%d samsa "$0" && exec "$@"`, bytes)
	cmd.Args = append([]string{"sh", "-c", script, dir, cmd.Path}, cmd.Args[1:]...)
	cmd.Path = "/bin/sh"
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
}

// An unrelated file completely fills the disk of one of three brokers while producers and a
// consumer group are running. The workload must continue. Only a partition with no other replica
// rejects records, with an error that names the cause. Once space is freed, the broker recovers
// without a restart.
func TestFullDiskLosesNoRecords(t *testing.T) {
	if sample.Of(2) < 2 {
		t.Skip("it builds a program: set SAMSA_TESTS=full")
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := newCluster(t, func(string) {})
	data := func(id int) string { return filepath.Join(c.dir, fmt.Sprint("data", id)) }
	for id := 1; id <= 3; id++ {
		require.NoError(t, os.Mkdir(data(id), 0o700))
	}
	mountCheck := exec.Command("true")
	mountTmpfs(mountCheck, data(1), 1<<20)
	if out, err := mountCheck.CombinedOutput(); err != nil {
		t.Skipf("this system does not let a process mount a private file system: %v %s", err, out)
	}
	// The disk must hold everything that the producers send, plus the 48 MiB of free space that a
	// broker needs to recover.
	c.beforeStart = func(id int, cmd *exec.Cmd) { mountTmpfs(cmd, data(id), 1<<30) }
	c.startAll(ctx, c.buildBinary("cluster"))
	require.NoError(t, c.client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 6, Replicas: 3}))
	require.NoError(t, c.client.CreateTopic(ctx, samsa.TopicConfig{Name: "single", Replicas: 1}))
	single, err := c.client.Topic("single").Partition(0).Info(ctx)
	require.NoError(t, err)
	full := single.Leader
	w := &workload{cluster: c, stop: make(chan struct{}), padding: make([]byte, 4<<10)}
	w.startClients(ctx)
	w.awaitProgress()
	broker := func() samsa.BrokerInfo { return c.client.Cluster().Brokers[full-1] }
	before := broker()
	require.False(t, before.Full)

	filler := filepath.Join("/proc", fmt.Sprint(c.running[int(full)].Process.Pid), "root", data(int(full)), "other")
	f, err := os.Create(filler)
	require.NoError(t, err)
	for err == nil {
		_, err = f.Write(make([]byte, 64<<10)) // the last write is partial, so no byte stays free
	}
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.NoError(t, f.Close())
	c.await("the disk to be reported as full and leadership to move", func() bool { return broker().Full && broker().Leading == 1 })
	for range 5 {
		w.awaitProgress()
	}
	producer, err := c.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	send := func(wait time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		_, err := producer.Send(ctx, samsa.Record{Topic: "single", Value: []byte("x")})
		return err
	}
	c.await("an error that names the full disk", func() bool { // a busy broker may not respond in time
		err := send(time.Second / 2)
		require.Error(t, err)
		return strings.Contains(err.Error(), "disk full")
	})

	require.NoError(t, os.Remove(filler))
	c.await("the broker to recover", func() bool { return !broker().Full && len(c.client.Cluster().UnderReplicated) == 0 })
	require.NoError(t, send(time.Minute))
	w.awaitProgress()
	require.Equal(t, before.Epoch, broker().Epoch, "the broker must not have restarted")
	w.stopAndVerify(cancel)
	t.Logf("%d records acknowledged, 0 lost or stored twice, %d delivered again; longest time without an acknowledgement: %v",
		w.acked.Load(), w.redelivered, time.Duration(w.maxAckGap.Load()))
}
