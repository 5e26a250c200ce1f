package processes

import (
	"context"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// These tests run a real build of the previous release, made from the git history.
func TestPreviousRelease(t *testing.T) {
	p := buildProbes(t)
	t.Run("SharesADirectoryUntilTheLevelRises", p.shareDirectory)
	t.Run("RefusesANewCluster", p.refuseNewCluster)
	t.Run("HoldsBackANewController", p.holdBackController)
	t.Run("ReplicatesInAMixedCluster", p.replicateMixed)
}

// A user may upgrade the root module and keep the released versions of the others.
func TestPreviousNestedModulesCompile(t *testing.T) {
	previous, current := checkOutPrevious(t)
	for _, module := range []string{"offsets/sqloffsets", "service/otel", "service/watermill", "transport/kafka", "transport/kafka/remote"} {
		dir := filepath.Join(previous, module)
		output(t, dir, "go", "mod", "edit", "-replace", "github.com/samsalog/samsa="+current)
		// Programs cannot be imported, and would pull in database drivers.
		libraries := output(t, dir, "go", "list", "-mod=mod", "-find", "-f", `{{if ne .Name "main"}}{{.ImportPath}}{{end}}`, "./...")
		output(t, dir, "go", append([]string{"build", "-mod=mod"}, strings.Fields(string(libraries))...)...)
	}
}

var levelRaised = fmt.Sprint("level=", partition.LevelOfLifecycle)

func (p probes) shareDirectory(t *testing.T) {
	c := startProbes(t, 1, []string{p.old})
	c.run(p.old, p.new)
	c.refusesNewSettings("the controller runs an earlier release")
	trimmed := c.newTrimmed(1)
	for _, stop := range []func(int){c.shutdown, c.kill} {
		c.restart(1, p.new, stop)
		c.run(p.old, p.new)
		trimmed.appendAndDelete()
		c.restart(1, p.old, stop)
		c.run(p.old)
		trimmed.check()
	}
	require.Empty(t, c.logs(levelRaised))

	c.restart(1, p.new, c.shutdown)
	require.NoError(t, c.client.AlterTopic(c.ctx, samsa.TopicConfig{Name: "events", SegmentAge: time.Hour}))
	trimmed.exact = true
	for _, stop := range []func(int){c.kill, c.shutdown} {
		trimmed.appendAndDelete()
		c.restart(1, p.new, func(id int) { stop(id); c.refusesUnchanged(id, p.old) })
		c.run(p.old, p.new)
		trimmed.check()
	}
	info, err := c.client.Topic("events").Info(c.ctx)
	require.NoError(t, err)
	require.Equal(t, time.Hour, info.Config.SegmentAge, "an old client's AlterTopic keeps the settings that it does not know")
	require.Empty(t, c.logs(" ERROR "))
}

func (p probes) refuseNewCluster(t *testing.T) {
	c := startProbes(t, 3, []string{p.new, p.new, p.new})
	c.awaitLevel()
	c.run(p.old, p.new)
	c.restart(3, p.new, func(id int) { c.shutdown(id); c.refusesUnchanged(id, p.old) })
	c.refuses(4, p.old) // with an empty directory
	c.run(p.old)
}

// Broker 1 is the only voter, so the controller is certain to be of this release.
func (p probes) holdBackController(t *testing.T) {
	c := startProbes(t, 1, []string{p.old, p.old}, raiseAtOnce)
	c.restart(1, p.new, c.shutdown)
	c.run(p.new, p.old)
	c.refusesNewSettings("broker 2 runs an earlier release")
	require.Empty(t, c.logs(levelRaised))
	c.restart(2, p.new, c.shutdown)
	c.awaitLevel()
	c.run(p.new)
	c.restart(2, p.new, func(id int) { c.shutdown(id); c.refusesUnchanged(id, p.old) })
	c.run(p.old)
}

func (p probes) replicateMixed(t *testing.T) {
	programs := []string{p.new, p.old, p.new}
	c := startProbes(t, 3, programs)
	require.NoError(t, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "t", Partitions: 6, Replicas: 3}))
	ctx, cancel := context.WithCancel(c.ctx)
	w := &work{cluster: c.cluster, stop: make(chan struct{})}
	defer func() { cancel(); w.sending.Wait(); w.reading.Wait() }()
	w.begin(ctx)
	trimmed := c.newTrimmed(3)
	for leader := 1; leader <= 2; leader++ {
		other := 3 - leader // runs the other release
		c.lead(leader)
		w.progress()
		c.run(p.old, p.new)
		c.refusesNewSettings("runs an earlier release")

		// The other release learns of a deletion as a follower, and then leads.
		trimmed.appendAndDelete()
		c.lead(other)
		trimmed.check()

		// It dies as the leader, and returns with a log that ends before the new start.
		c.restart(other, programs[other-1], func(id int) {
			c.kill(id)
			w.progress()
			c.lead(leader)
			trimmed.appendAndDelete()
			trimmed.appendAndDelete()
		})
		c.lead(other)
		trimmed.check()
		w.progress()
	}
	c.run(p.old, p.new)
	w.finish(cancel)
	for id := 1; id <= 2; id++ { // Both releases have stored every acknowledged record.
		c.lead(id)
		var stored int64
		for _, part := range c.client.Topic("t").Partitions() {
			for _, err := range part.Range(c.ctx, 0, -1) {
				require.NoError(t, err)
				stored++
			}
		}
		require.Equal(t, w.acked.Load(), stored, "broker %d", id)
	}
	require.Empty(t, c.logs(levelRaised))
	require.Empty(t, c.logs("damage"))
	t.Logf("%d records acknowledged, 0 lost", w.acked.Load())
}

// lead makes a broker the leader of every partition, and so the coordinator of every group.
func (c *probeCluster) lead(id int) {
	for _, topic := range append(c.client.Topics(), "__consumer_offsets") {
		for _, p := range c.client.Topic(topic).Partitions() {
			c.await(fmt.Sprintf("broker %d to lead %s/%d", id, topic, p.ID()), func() bool {
				return c.client.TransferLeader(c.ctx, topic, p.ID(), samsa.BrokerID(id)) == nil // It may have to catch up first.
			})
		}
	}
}

func (c *probeCluster) awaitLevel() {
	c.await("the level to rise", func() bool { return len(c.logs(levelRaised)) > 0 })
}

// refusesNewSettings checks that no new setting is accepted, or dropped from a request.
func (c *probeCluster) refusesNewSettings(why string) {
	for _, cfg := range []samsa.TopicConfig{
		{SegmentAge: time.Hour}, {MinCompactionLag: time.Hour}, {MaxCompactionLag: time.Hour}, {TombstoneRetention: time.Hour}, {CompactAndDelete: true},
	} {
		cfg.Name, cfg.Compact = "refused", true
		require.ErrorContains(c, c.client.CreateTopic(c.ctx, cfg), why)
		require.ErrorContains(c, c.client.EnsureTopic(c.ctx, cfg), why)
		cfg.Name = "table"
		require.ErrorContains(c, c.client.AlterTopic(c.ctx, cfg), why)
	}
	require.NotContains(c, c.client.Topics(), "refused")
}

// refuses checks that a broker exits by itself, with an error that gives the remedy.
func (c *probeCluster) refuses(id int, program string) {
	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, c.broker(id)...)
	c.prepared(id, cmd)
	began := time.Now()
	out, _ := cmd.CombinedOutput()
	require.Equal(c, 1, cmd.ProcessState.ExitCode(), "%s", out)
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	require.Contains(c, lines[len(lines)-1], "newer release", "%s", out)
	c.Logf("broker %d refused after %v: %s", id, time.Since(began).Round(time.Millisecond), lines[len(lines)-1])
}

// refusesUnchanged also checks that the attempt leaves the partitions' files as they were.
func (c *probeCluster) refusesUnchanged(id int, program string) {
	checksums := func() map[string]uint32 {
		dir := os.DirFS(filepath.Join(c.dir, fmt.Sprint("data", id)))
		names, err := fs.Glob(dir, "*-[0-9]*/*")
		require.NoError(c, err)
		require.NotEmpty(c, names)
		sums := make(map[string]uint32)
		for _, name := range names {
			data, err := fs.ReadFile(dir, name)
			require.NoError(c, err)
			sums[name] = crc32.ChecksumIEEE(data)
		}
		return sums
	}
	before := checksums()
	c.refuses(id, program)
	require.Equal(c, before, checksums())
}

// A trimmedTopic has one partition whose start is moved into the middle of a batch.
type trimmedTopic struct {
	*probeCluster
	producer *samsa.Producer
	end      samsa.Offset
	exact    bool // the level has risen
}

func (c *probeCluster) newTrimmed(replicas int) *trimmedTopic {
	require.NoError(c, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "trimmed", Replicas: replicas}))
	producer, err := c.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(c, err)
	return &trimmedTopic{probeCluster: c, producer: producer}
}

// appendAndDelete appends a batch of 10 records, and deletes all but the last 5.
func (t *trimmedTopic) appendAndDelete() {
	batch := make([]samsa.Record, 10)
	for i := range batch {
		batch[i] = samsa.Record{Topic: "trimmed", Key: []byte("k"), Value: fmt.Append(nil, t.end)}
		t.end++
	}
	_, err := t.producer.SendTogether(t.ctx, batch)
	require.NoError(t, err)
	_, err = t.client.Topic("trimmed").Partition(0).DeleteBefore(t.ctx, t.end-5)
	require.NoError(t, err)
	t.check()
}

// check reads the partition. The previous release deletes whole batches, so the start may be at
// the beginning of the last batch.
func (t *trimmedTopic) check() {
	p := t.client.Topic("trimmed").Partition(0)
	info, err := p.Info(t.ctx)
	require.NoError(t, err)
	require.Contains(t, []samsa.Offset{t.end - 10, t.end - 5}, info.Start)
	if t.exact {
		require.Equal(t, t.end-5, info.Start)
	}
	require.Empty(t, info.Damage)
	next := info.Start
	for rec, err := range p.Range(t.ctx, next, -1) {
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(next, next), fmt.Sprintf("%d %s", rec.Offset, rec.Value))
		next++
	}
	require.Equal(t, t.end, next)
}
