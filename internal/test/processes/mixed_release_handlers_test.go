package processes

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// Handlers of both releases take over each other's waiting records. No record may be lost or overtake
// another one of its key.
func (p releaseBinaries) testMixedHandlers(t *testing.T) {
	c := startMixedReleaseCluster(t, 1, []string{p.new})
	// The cases mostly wait, so they run at the same time regardless of -parallel.
	done := make(chan struct{})
	cases := map[string]struct {
		perKey int
		kill   bool
	}{"few-stopped": {100, false}, "few-killed": {100, true}, "many-stopped": {1200, false}, "many-killed": {1200, true}}
	for name, tt := range cases {
		go func() {
			defer func() { done <- struct{}{} }()
			t.Run(name, func(t *testing.T) {
				g := newMixedGroup(t, c, name, tt.kill)
				g.alternate(p, tt.perKey)
				if repeats := g.requireAllInOrder(); tt.perKey == 100 && !tt.kill {
					require.Zero(t, repeats, "a clean handover whose commit lists the waiting records repeats none")
				}
			})
		}()
	}
	for range cases {
		<-done
	}
}

// After a rollback, the handlers of the previous release run the waiting jobs whose records a trimmer has
// deleted, each once and in the order of its key.
func (p releaseBinaries) testJobsWithoutRecords(t *testing.T) {
	const perKey = 100
	g := newMixedGroup(t, startMixedReleaseCluster(t, 1, []string{p.old}), "trimmed", false)
	g.release(0)
	g.send(perKey)
	stop := g.startWorker(p.new)
	g.awaitCommits("the first record in the wait topic", func(c window.Commit) bool { return c.Offset == 0 && c.ResumeOffset() > perKey })
	stop()
	for _, commit := range g.info().Partitions {
		if commit.Topic == g.name {
			needed := window.ParseCommit(samsa.Position{Offset: commit.Committed, Metadata: commit.Metadata}).ResumeOffset()
			_, err := g.client.Topic(g.name).Partition(commit.Partition).DeleteBefore(t.Context(), needed)
			require.NoError(t, err)
		}
	}

	g.send(1)
	g.release(perKey + 1)
	stop = g.startWorker(p.old)
	g.awaitCommits("all records", func(c window.Commit) bool { return c.Offset == (heldKeysPerPartition+1)*(perKey+1) })
	stop()
	require.Zero(t, g.requireAllInOrder())
}

const mixedPartitions, heldKeysPerPartition = 2, 4

// A mixedGroup is a group of the probe's workers, and its topic. Each partition has some keys whose
// records the workers postpone, and a free one.
type mixedGroup struct {
	*cluster
	name    string
	kill    bool     // workers are stopped with SIGKILL
	results *os.File // all workers append to it, so it has their successes in order
	sent    map[string]int
	limit   int // the number of records of each held key that may succeed
}

func newMixedGroup(t *testing.T, c *mixedReleaseCluster, name string, kill bool) *mixedGroup {
	g := &mixedGroup{cluster: &cluster{T: t, dir: t.TempDir(), addrs: c.addrs[:1], client: c.client}, name: name, kill: kill, sent: make(map[string]int)}
	require.NoError(t, g.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: name, Partitions: mixedPartitions}))
	var err error
	g.results, err = os.OpenFile(filepath.Join(g.dir, "results"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	require.NoError(t, err)
	t.Cleanup(func() { _ = g.results.Close() })
	return g
}

// alternate passes the partitions from release to release. Each owner finishes a few of the waiting
// records, and receives new ones.
func (g *mixedGroup) alternate(p releaseBinaries, perKey int) {
	g.send(perKey)
	for _, program := range []string{p.old, p.new, p.old, p.new} {
		g.send(1)
		g.release(5)
		stop := g.startWorker(program)
		g.awaitReleased()
		g.await("the free keys", func() bool { return g.hasFinished("free", 0) })
		g.awaitCommits("jobs in the wait topic", func(c window.Commit) bool { return c.Checkpoint != nil && c.Checkpoint.Waiting > perKey })
		stop()
	}
	require.Contains(g, unexported.KnownTopics(g.client), topics.WaitTopic(g.name, g.name))

	stopNew, stopOld := g.startWorker(p.new), g.startWorker(p.old)
	g.await("a partition for each release", func() bool {
		members := g.info().Members
		return len(members) == 2 && len(members[0].Assigned) > 0 && len(members[1].Assigned) > 0 && g.info().Status == "stable"
	})
	g.send(1)
	g.release(5)
	g.awaitReleased()
	stopOld()
	stopNew()

	g.release(2 * perKey)
	stop := g.startWorker(p.new)
	g.awaitCommits("all records", func(c window.Commit) bool {
		return c.Offset == samsa.Offset((heldKeysPerPartition+1)*g.sent["free-0"])
	})
	stop()
}

// send appends n records for each key.
func (g *mixedGroup) send(n int) {
	var recs []samsa.Record
	add := func(p samsa.PartitionID, key string) {
		recs = append(recs, samsa.Record{Topic: g.name, Partition: p, Key: []byte(key), Value: fmt.Append(nil, g.sent[key])})
		g.sent[key]++
	}
	for range n {
		for p := range samsa.PartitionID(mixedPartitions) {
			for k := range heldKeysPerPartition {
				add(p, fmt.Sprint("held-", p, "-", k))
			}
			add(p, fmt.Sprint("free-", p))
		}
	}
	producer, err := g.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(g, err)
	_, err = producer.SendAll(g.Context(), recs)
	require.NoError(g, err)
	require.NoError(g, producer.Close())
}

// release lets n more records of each held key succeed.
func (g *mixedGroup) release(n int) {
	g.limit += n
	file := filepath.Join(g.dir, "limit")
	require.NoError(g, os.WriteFile(file+".new", []byte(strconv.Itoa(g.limit)), 0o600))
	require.NoError(g, os.Rename(file+".new", file))
}

// startWorker starts a worker process, and returns a function that ends it.
func (g *mixedGroup) startWorker(program string) (stop func()) {
	var logs bytes.Buffer
	cmd := exec.CommandContext(g.Context(), program, "worker", "-brokers", g.addrs[0], "-group", g.name, "-limit", filepath.Join(g.dir, "limit"))
	cmd.Stdout, cmd.Stderr = g.results, &logs
	require.NoError(g, cmd.Start())
	g.Cleanup(func() { _ = cmd.Wait() })
	return func() {
		if g.kill {
			require.NoError(g, cmd.Process.Kill())
			_ = cmd.Wait()
			g.evictMember(filepath.Base(program))
		} else {
			require.NoError(g, cmd.Process.Signal(syscall.SIGTERM))
			require.NoError(g, cmd.Wait(), "%s", &logs)
		}
		require.NotContains(g, logs.String(), "ERROR")
		require.NotContains(g, logs.String(), "foreign records in a wait topic")
	}
}

// evictMember saves the wait for a killed worker's session to expire.
func (g *mixedGroup) evictMember(client string) {
	for _, m := range g.info().Members {
		if m.Client == client {
			require.NoError(g, g.client.Group(g.name).Evict(g.Context(), m.ID))
		}
	}
}

func (g *mixedGroup) info() samsa.GroupInfo {
	info, _ := g.client.Group(g.name).Info(g.Context()) // the group may not exist yet
	return info
}

// awaitCommits waits until the commit of each partition satisfies ok.
func (g *mixedGroup) awaitCommits(what string, ok func(window.Commit) bool) {
	g.await("commits with "+what, func() bool {
		n := 0
		for _, p := range g.info().Partitions {
			if p.Topic == g.name && ok(window.ParseCommit(samsa.Position{Offset: p.Committed, Metadata: p.Metadata})) {
				n++
			}
		}
		return n == mixedPartitions
	})
}

func (g *mixedGroup) awaitReleased() {
	g.await(fmt.Sprint(g.limit, " records of each held key"), func() bool { return g.hasFinished("held", g.limit) })
}

// hasFinished reports whether the first n records, or all if n is 0, of each key with a prefix have
// succeeded.
func (g *mixedGroup) hasFinished(prefix string, n int) bool {
	next, _ := g.readResults()
	for key, sent := range g.sent {
		if strings.HasPrefix(key, prefix) && next[key] < cmp.Or(n, sent) {
			return false
		}
	}
	return true
}

// readResults returns the sequence number that follows each key's latest success, and the number of
// successes. It fails the test if a record was skipped, even after a repetition.
func (g *mixedGroup) readResults() (next map[string]int, successes int) {
	data, err := os.ReadFile(g.results.Name())
	require.NoError(g, err)
	next = make(map[string]int)
	for line := range strings.Lines(string(data[:bytes.LastIndexByte(data, '\n')+1])) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.Atoi(value)
		if err != nil || n > next[key] {
			g.Fatalf("success %d is %q, but record %d of that key is next", successes, line, next[key])
		}
		next[key], successes = n+1, successes+1
	}
	return next, successes
}

// requireAllInOrder checks that each key has ended with its last record, and returns the number of
// repeated successes.
func (g *mixedGroup) requireAllInOrder() (repeats int) {
	next, repeats := g.readResults()
	require.Equal(g, g.sent, next)
	for _, n := range g.sent {
		repeats -= n
	}
	g.Logf("%d records repeated", repeats)
	return repeats
}
