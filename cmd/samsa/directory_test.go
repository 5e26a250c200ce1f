package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestCorruptSegmentIsDumpedReportedAndRepaired(t *testing.T) {
	sample.Heavy(t)
	dir := t.TempDir()
	broker, addr := startBroker(t, samsa.Config{Dir: dir}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	for _, value := range []string{"one", "two", "three"} { // one batch each
		s.stdin = value
		s.mustRun("produce orders -key ann")
	}
	orders := filepath.Join(dir, "orders-0")
	require.Equal(t, "two\nthree\n", s.mustRun("dump -raw -from 1", orders), "dump works while the broker is running")
	require.Regexp(t, `^orders/0@0  .*  ann  one\n$`, s.mustRun("dump -n 1", orders))
	s.requireExit(1, "is locked by process", "verify", dir)
	s.requireExit(1, "is locked by process", "repair", orders)
	require.NoError(t, broker.Close())

	whole := s.mustRun("verify", dir)
	require.Contains(t, whole, orders+": offsets 0 to 3, 3 batches")
	require.Contains(t, whole, filepath.Join("__cluster", "quorum-log")+": ")
	require.Contains(t, s.mustRun("repair", orders), "is not damaged")
	s.requireExit(1, "holds no log", "verify", t.TempDir())
	s.requireExit(1, "is not the directory of a partition; name one in it, such as "+orders, "dump", dir)
	s.requireExit(1, "no such file", "verify", filepath.Join(dir, "none"))
	s.requireExit(1, "the metadata of a voter", "repair", filepath.Join(dir, "__cluster", "quorum-log"))

	segment := filepath.Join(orders, "00000000000000000000.log")
	data, err := os.ReadFile(segment)
	require.NoError(t, err)
	data[bytes.Index(data, []byte("two"))] ^= 1
	require.NoError(t, os.WriteFile(segment, data, 0o600))
	broker, s.addr = startBroker(t, samsa.Config{Dir: dir}, tcp.Config{})
	s.requireExit(1, "corrupt", "consume orders -from start -until now")
	require.Contains(t, s.mustRun("topic show orders"), "broker 1: ")
	require.NoError(t, broker.Close())
	s.requireExit(3, "damaged: "+orders, "verify", dir)
	s.requireExit(2, "samsa backup restore ARCHIVE -dir DIR -adopt", "repair", orders)
	s.requireExit(2, "since a reset. The repair will give up all records from offset 1 on", "repair", orders)
	require.Contains(t, s.mustRun("repair -yes", orders), "ends at offset 1 now. The rest is kept in 0")
	s.mustRun("verify", dir)

	_, s.addr = startBroker(t, samsa.Config{Dir: dir}, tcp.Config{})
	s.stdin = "four"
	s.mustRun("produce orders")
	require.Equal(t, []string{"one", "four", ""}, strings.Split(s.mustRun("consume orders -from start -until now -raw"), "\n"))
}

const firstSegmentFile = "00000000000000000000.log"

// createStoppedBrokerDir returns the directory of a broker with two records in orders-0.
func createStoppedBrokerDir(t *testing.T) (dir, orders string) {
	dir = t.TempDir()
	b := openLocalBroker(t, dir)
	b.mustRun("topic create orders", "")
	b.mustRun("produce orders", "one\ntwo\n")
	require.NoError(t, b.Close())
	return dir, filepath.Join(dir, "orders-0")
}

func corruptFile(t *testing.T, path string) {
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	data[8] ^= 0xff
	require.NoError(t, os.WriteFile(path, data, 0o600))
}

func TestRepairRestoresDamagedSoleReplica(t *testing.T) {
	sample.SkipInPlainRun(t)
	for name, tt := range map[string]struct {
		corrupt         string
		remove          []string
		recreate        bool
		report, records string
		end             string
	}{
		"corrupt label":             {corrupt: partitionIdentityFile, report: "partition at byte 0", records: "one\ntwo\n", end: "2"},
		"missing label":             {remove: []string{partitionIdentityFile}, report: "partition at byte 0: missing", records: "one\ntwo\n", end: "2"},
		"corrupt epochs":            {corrupt: "leader-epoch-checkpoint", report: "leader-epoch-checkpoint", records: "one\ntwo\n", end: "2"},
		"missing segment":           {remove: []string{firstSegmentFile}, report: "the segments are missing", end: "2"},
		"missing segment and label": {remove: []string{firstSegmentFile, partitionIdentityFile}, report: "the segments are missing", end: "2"},
		"missing directory":         {remove: []string{""}, report: "the whole directory is missing", end: "0"},
		"emptied directory":         {remove: []string{""}, recreate: true, report: "partition at byte 0: missing", end: "0"},
	} {
		for when, startFirst := range map[string]bool{"at once": false, "after a start": true} {
			t.Run(name+"/"+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					dir, orders := createStoppedBrokerDir(t)
					if tt.corrupt != "" {
						corruptFile(t, filepath.Join(orders, tt.corrupt))
					}
					for _, name := range tt.remove {
						require.NoError(t, os.RemoveAll(filepath.Join(orders, name)))
					}
					if tt.recreate {
						require.NoError(t, os.Mkdir(orders, 0o700))
					}
					if startFirst {
						b := openLocalBroker(t, dir)
						code, _, stderr := b.run("consume orders -from start -until now", "")
						require.Equal(t, 1, code)
						require.Contains(t, stderr, "the only replica is corrupt")
						require.NoError(t, b.Close())
					}

					s := &cliRunner{t: t}
					for _, target := range []string{dir, orders} {
						code, out, stderr := s.run("verify", target)
						require.Equal(t, 3, code, stderr)
						require.Contains(t, out, tt.report)
						require.Contains(t, stderr, "damaged: "+orders+"\n")
					}
					repair := "repair"
					if slices.Contains(tt.remove, firstSegmentFile) { // A repair could advance the log start of other replicas.
						s.requireExit(1, "if it is the only replica, add -force", "repair -yes", orders)
						repair += " -force"
					}
					s.requireExit(2, "Add -yes", repair, orders)
					s.requireExit(3, "damaged", "verify", dir)
					code, out, warning := s.run(repair+" -yes", orders)
					require.Equal(t, 0, code, warning)
					require.True(t, strings.HasSuffix(out, " ends at offset "+tt.end+" now\n"), out)
					require.Equal(t, tt.end == "0", strings.Contains(warning, "offsets start again at 0"), warning)
					s.mustRun("verify", dir)

					b := openLocalBroker(t, dir)
					b.mustRun("status", "")
					b.mustRun("produce orders", "new\n")
					require.Equal(t, tt.records+"new\n", b.mustRun("consume orders -from start -until now -raw", ""))
					require.Regexp(t, `orders/0@`+tt.end+` .* new\n$`, b.mustRun("consume orders -from start -until now", ""))
				})
			})
		}
	}
}

func TestRepairRecreatesPartitionIdentityFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		b := openLocalBroker(t, dir)
		require.NoError(t, b.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a-b", Partitions: 2, SegmentBytes: 4 << 20}))
		synctest.Wait() // Let the broker add the new partitions to its replica list.
		require.NoError(t, b.Close())
		first, second := filepath.Join(dir, "a-b-0"), filepath.Join(dir, "a-b-1")
		want, err := datadir.ReadLabel(log.OS(), second)
		require.NoError(t, err)
		repaired := func() datadir.Label {
			require.NoError(t, os.RemoveAll(second))
			(&cliRunner{t: t}).requireExit(0, "offsets start again", "repair -yes", second)
			l, recovery, err := log.Open(log.OS(), second, log.Config{})
			require.NoError(t, err)
			require.NoError(t, l.Close())
			require.True(t, recovery.Lost, "an empty replica must not stay in the ISR")
			got, err := datadir.ReadLabel(log.OS(), second)
			require.NoError(t, err)
			return got
		}
		require.Equal(t, want, repaired(), "the settings come from the other partition")

		require.NoError(t, os.RemoveAll(first))
		want.Topic = partition.TopicConfig{Name: "a-b", Durability: partition.Unsynced}
		require.Equal(t, want, repaired())
	})
}

func TestVerifyAcceptsEmptyDeletedAndRenamedPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, orders := createStoppedBrokerDir(t)
		b := openLocalBroker(t, dir)
		for _, topic := range []string{"empty", "deleted", "deleting"} {
			b.mustRun("topic create "+topic, "")
		}
		b.mustRun("produce deleting", "one\n")
		b.mustRun("topic delete deleted -yes", "")
		synctest.Wait()
		require.NoError(t, b.Close())
		deleting := filepath.Join(dir, "deleting-0")
		require.NoError(t, os.Rename(filepath.Join(deleting, partitionIdentityFile), filepath.Join(deleting, "partition.removed")))
		require.NoError(t, os.Remove(filepath.Join(deleting, firstSegmentFile)))
		require.NoError(t, os.Rename(orders, orders+"-moved"))

		s := &cliRunner{t: t}
		require.Equal(t, 2, strings.Count(s.mustRun("verify", dir), "\n"), "the metadata log and the renamed partition")
		s.requireExit(1, "no such file", "repair -yes", orders)
		s.requireExit(1, "no such file", "repair -yes", filepath.Join(dir, "oders-0"))
	})
}

func TestRepairRefusesDirectoryOfUnknownPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, orders := createStoppedBrokerDir(t)
		corruptFile(t, filepath.Join(orders, partitionIdentityFile))
		corruptFile(t, filepath.Join(dir, "copies"))
		s := &cliRunner{t: t}
		s.requireExit(3, "damaged: "+orders, "verify", dir)
		s.requireExit(1, "read its records with samsa dump", "repair -yes", orders)
		require.Equal(t, "one\ntwo\n", s.mustRun("dump -raw", orders))
	})
}

// Starting the only voter with an empty directory would lose all its data, so the error must limit
// that advice. The test also follows the remedy that the error gives for the only voter.
func TestRepairOfMetadataLogGivesSafeAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, _ := createStoppedBrokerDir(t)
		backup := t.TempDir()
		require.NoError(t, os.CopyFS(backup, os.DirFS(dir)))
		b := openLocalBroker(t, dir)
		b.mustRun("produce orders", "three\n")
		require.NoError(t, b.Close())
		metadata := filepath.Join(dir, "__cluster", "quorum-log")
		segments, err := filepath.Glob(filepath.Join(metadata, "*.log"))
		require.NoError(t, err)
		require.NotEmpty(t, segments)
		corruptFile(t, segments[0])

		s := &cliRunner{t: t}
		code, out, stderr := s.run("repair -yes -force", metadata)
		require.Equal(t, 1, code)
		require.Empty(t, out)
		require.NotContains(t, stderr, "other brokers have too")
		require.Contains(t, stderr, "move the broker's directory aside and keep it, since it may hold the only replica of a partition")
		require.Regexp(t, `only if a majority of the other voters is running.* empty directory.* samsa voter add`, stderr)
		require.Regexp(t, `the only voter of a cluster must not .* restore .* from a backup.* samsa dump`, stderr)

		require.Equal(t, "one\ntwo\n", openLocalBroker(t, backup).mustRun("consume orders -from start -until now -raw", ""))
		require.Equal(t, "three\n", s.mustRun("dump -raw -from 2", filepath.Join(dir, "orders-0")))
	})
}
