package log

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// testdata/golden/log-1 is a complete log directory that every release must be able to read, and
// log-1.txt describes its contents. A release that changes a format or the directory layout adds a
// new golden log next to it. To write one, run: go test ./log -log.golden DIR
var goldenOutputDirFlag = flag.String("log.golden", "", "write the golden log, and what is in it, into this directory")

const goldenLogName = "log-1"

var goldenConfig = Config{SegmentBytes: 1_500, IndexInterval: 200, ZerosAhead: -1, Memory: NewMemory(0)}

// A goldenLogWriter writes the golden log.
type goldenLogWriter struct {
	t             *testing.T
	log           *Log
	lastTimestamp int64
	nextSequence  map[int64]int32
}

func (g *goldenLogWriter) append(epoch Epoch, b Batch) {
	_, err := g.log.Append(epoch, b)
	require.NoError(g.t, err)
}

// appendKeys appends a batch with one record per key. A key with the prefix "-" yields a tombstone.
func (g *goldenLogWriter) appendKeys(epoch Epoch, producer int64, producerEpoch int16, keys ...string) {
	var b Builder
	if producer >= 0 {
		b.Identify(producer, producerEpoch, g.nextSequence[producer])
		g.nextSequence[producer] += int32(len(keys))
	}
	for _, k := range keys {
		g.lastTimestamp += 10
		key, deleted := strings.CutPrefix(k, "-")
		value := []byte(nil)
		if !deleted {
			value = fmt.Appendf(nil, "%s at %d", key, g.lastTimestamp)
		}
		b.Append(g.lastTimestamp, []byte(key), value, []Header{{"from", []byte("golden")}})
	}
	g.append(epoch, b.Build())
}

func (g *goldenLogWriter) compact(now int64) Compaction {
	c, err := g.log.Compact(context.Background(), time.UnixMilli(now), CompactConfig{UpTo: g.log.End(), TombstoneAge: time.Second, MinDirty: 0.01})
	require.NoError(g.t, err)
	require.True(g.t, c.Ran)
	return c
}

// writeGoldenLog writes a log that uses every feature: deleted segments, compacted segments with
// fillers and a delete horizon, several epochs including one without batches, a compressed batch
// taken from a golden file, and idempotent producers.
func writeGoldenLog(t *testing.T, fsys FS, dir string) {
	clock := time.UnixMilli(1_700_000_000_000)
	cfg := goldenConfig
	cfg.Now = func() time.Time { return clock }
	l, _, err := Open(fsys, dir, cfg)
	require.NoError(t, err)
	g := &goldenLogWriter{t: t, log: l, lastTimestamp: clock.UnixMilli(), nextSequence: map[int64]int32{}}
	for i := range 8 {
		g.appendKeys(0, -1, -1, fmt.Sprint("early-", i), "gone")
	}
	require.NoError(t, l.Roll())
	for i := range 12 {
		g.appendKeys(2+Epoch(i/5), int64(7+i%2), 0, fmt.Sprint("key-", i%3), "-gone", "key-0")
	}
	g.appendKeys(4, -1, -1, "alone")
	require.NoError(t, l.Roll())
	require.Positive(t, g.compact(g.lastTimestamp).RecordsIn)
	require.Positive(t, g.compact(g.lastTimestamp+2_000).Tombstones)
	g.appendKeys(4, -1, -1, "-key-1", "alone", "last")
	require.NoError(t, l.Roll())
	g.compact(g.lastTimestamp + 2_500)

	g.appendKeys(5, 9, 3, "a", "b")
	g.append(5, readGoldenFile(t, "zstd.batch"))
	require.NoError(t, l.DeleteBefore(l.Start()+9))
	require.NoError(t, l.BeginEpoch(6))
	for i := range 7 {
		g.appendKeys(7, 8, 0, fmt.Sprint("late-", i))
	}
	require.NoError(t, l.Close())
}

// describeLog returns a text description of everything that a caller can observe about a log.
func describeLog(t *testing.T, l *Log) string {
	var out strings.Builder
	printLine := func(format string, args ...any) { fmt.Fprintf(&out, format+"\n", args...) }
	printLine("log from %d to %d, tombstones removed below %d", l.Start(), l.End(), l.RemovedBelow())
	for e := NoEpoch; e <= l.LastEpoch()+1; e++ {
		found, end, ok := l.EndOf(e)
		printLine("epoch %d: %d ends at %d, %v", e, found, end, ok)
	}
	times := map[int64]bool{}
	for _, b := range readAllBatches(t, l) {
		epoch, ok := l.EpochAt(b.First())
		require.True(t, ok)
		require.Equal(t, b.Epoch(), epoch)
		printLine("batch %d to %d, epoch %d, %s, attributes %#x, times %d to %d, producer %d %d %d",
			b.First(), b.Last(), epoch, b.Compression(), b.Attributes(), b.BaseTimestamp(), b.MaxTimestamp(), b.ProducerID(), b.ProducerEpoch(), b.BaseSequence())
		if b.ProducerID() >= 0 {
			for _, next := range []int32{0, b.lastOffsetDelta() + 1} {
				printLine("  again, from %d on: %s", next, describeProducerCheck(l, b, next))
			}
		}
		for _, r := range collectRecords(t, b) {
			printLine("  record %d at %d: %q = %q %v", r.Offset, r.Timestamp, r.Key, r.Value, r.Value == nil)
			for _, h := range r.Headers {
				printLine("    %q = %q %v", h.Key, h.Value, h.Value == nil)
			}
			times[r.Timestamp], times[r.Timestamp+1] = true, true
		}
	}
	for _, at := range slices.Sorted(maps.Keys(times)) {
		off, ok, err := l.OffsetAt(at, l.End())
		require.NoError(t, err)
		printLine("time %d: %d %v", at, off, ok)
	}
	return out.String()
}

// describeProducerCheck formats the result of CheckProducer for a batch with b's producer and
// length, whose base sequence is that of b plus sequenceDelta.
func describeProducerCheck(l *Log, b Batch, sequenceDelta int32) string {
	var again Builder
	again.Identify(b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()+sequenceDelta)
	for range b.lastOffsetDelta() + 1 {
		again.Append(0, nil, nil, nil)
	}
	first, duplicate, err := l.CheckProducer(again.Build())
	return fmt.Sprint(first, duplicate, err)
}

func readAllBatches(t *testing.T, l *Log) (all []Batch) {
	for from := l.Start(); from < l.End(); {
		data, err := l.Read(from, l.End(), 500)
		require.NoError(t, err)
		for len(data) > 0 {
			var b Batch
			b, data, err = SplitBatch(data)
			require.NoError(t, err)
			require.NoError(t, b.Check())
			all, from = append(all, b), b.Next()
		}
	}
	return all
}

// goldenLogFiles returns the contents of the golden log's files, by name.
func goldenLogFiles(t *testing.T) map[string][]byte {
	entries, err := os.ReadDir(filepath.Join("testdata", "golden", goldenLogName))
	require.NoError(t, err)
	files := map[string][]byte{}
	for _, e := range entries {
		files[e.Name()] = readGoldenFile(t, goldenLogName+"/"+e.Name())
	}
	return files
}

func putFiles(t *testing.T, fsys FS, dir string, files map[string][]byte) {
	require.NoError(t, fsys.MkdirAll(dir))
	for name, b := range files {
		putFile(t, fsys, filepath.Join(dir, name), b)
	}
}

func readDirFiles(t *testing.T, fsys FS, dir string) map[string][]byte {
	names, err := fsys.ReadDir(dir)
	require.NoError(t, err)
	files := map[string][]byte{}
	for _, name := range names {
		files[name], err = readWholeFile(fsys, filepath.Join(dir, name), 1<<20)
		require.NoError(t, err)
	}
	return files
}

func TestGoldenLogDirectoryOpensWithExpectedContents(t *testing.T) {
	want := string(readGoldenFile(t, goldenLogName+".txt"))
	for name, c := range map[string]struct {
		fsys FS
		dir  string
	}{"memory": {NewMemFS(), "d"}, "os": {OS(), filepath.Join(t.TempDir(), "d")}} {
		t.Run(name, func(t *testing.T) {
			putFiles(t, c.fsys, c.dir, goldenLogFiles(t))
			r, err := Verify(c.fsys, c.dir)
			require.NoError(t, err)
			require.Empty(t, r.Damage)
			require.Empty(t, r.Hints)
			for range 2 { // first as stored, then after this release has closed it
				view, _, err := View(c.fsys, c.dir, goldenConfig)
				require.NoError(t, err)
				require.Equal(t, r.Start, view.Start())
				require.Equal(t, r.End, view.End())
				require.NoError(t, view.Close())

				l, recovery, err := Open(c.fsys, c.dir, goldenConfig)
				require.NoError(t, err)
				require.Equal(t, Recovery{CutAt: -1}, recovery)
				require.Equal(t, want, describeLog(t, l))
				require.NoError(t, l.Close())
			}
			require.Equal(t, goldenLogFiles(t), readDirFiles(t, c.fsys, c.dir), "reading must not modify the files")
		})
	}
}

// Writing the same log again must produce the same files. The exception is the sequence in the
// flush checkpoint, which depends on the number of writes and not on the format.
func TestWrittenLogMatchesGoldenLogDirectory(t *testing.T) {
	fsys := NewMemFS()
	writeGoldenLog(t, fsys, "d")
	files := readDirFiles(t, fsys, "d")
	if dir := *goldenOutputDirFlag; dir != "" {
		putFiles(t, OS(), filepath.Join(dir, goldenLogName), files)
		l, _, err := Open(fsys, "d", goldenConfig)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, goldenLogName+".txt"), []byte(describeLog(t, l)), 0o600))
		return
	}
	want := goldenLogFiles(t)
	require.Equal(t, slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(files)))
	for name, b := range want {
		if name != checkpointFileName {
			require.Equal(t, b, files[name], name)
			continue
		}
		was, err := parseNewestCheckpointSlot(b)
		require.NoError(t, err)
		is, err := parseNewestCheckpointSlot(files[name])
		require.NoError(t, err)
		was.sequence, is.sequence = 0, 0
		require.Equal(t, was, is)
	}
}

// If a file has a newer version, neither it nor any other file in the directory is modified.
func TestGoldenLogWithNewerFileVersionIsRejected(t *testing.T) {
	refused := 0
	for name, b := range goldenLogFiles(t) {
		later := withNewerVersion(name, b)
		if later == nil {
			continue // batches carry their own version, and indexes have none
		}
		t.Run(name, func(t *testing.T) {
			files := goldenLogFiles(t)
			files[name] = later
			fsys := NewMemFS()
			putFiles(t, fsys, "d", files)
			_, err := Verify(fsys, "d")
			require.ErrorIs(t, err, ErrNewer)
			l, _, err := Open(fsys, "d", goldenConfig)
			if err == nil { // Open did not need that file
				_, _, err = l.OffsetAt(1<<62, l.End())
				_ = l.Close()
			}
			if err == nil {
				require.Equal(t, snapshotSuffix, filepath.Ext(name), "only a truncation needs an older snapshot")
				require.NotEqual(t, filepath.Base(snapshotPath("", l.End())), name)
			} else {
				require.ErrorIs(t, err, ErrNewer)
				refused++
			}
			require.Equal(t, files, readDirFiles(t, fsys, "d"))
		})
	}
	require.Greater(t, refused, 5)
}

// withNewerVersion returns a copy of a file with a version that is too new for this release, or nil
// if that kind of file has no version.
func withNewerVersion(name string, b []byte) []byte {
	b = slices.Clone(b)
	switch filepath.Ext(name) {
	case segmentSuffix, offsetIndexSuffix, timeIndexSuffix:
		return nil
	}
	if name != checkpointFileName {
		newest := binary.BigEndian.Uint16(b[4:])
		if name == boundsFileName {
			newest = boundsFileVersion // the stored version is the oldest that fits, not the newest known
		} else if filepath.Ext(name) == snapshotSuffix {
			newest = transactionSnapshotVersion
		}
		binary.BigEndian.PutUint16(b[4:], newest+1)
		binary.BigEndian.PutUint32(b[smallFileCRCPos:], smallFileChecksum(b))
		return b
	}
	for at := 0; at < len(b); at += checkpointSlotStride {
		s := b[at : at+checkpointSlotSize]
		binary.BigEndian.PutUint16(s[4:], memberSlotVersion+1)
		binary.BigEndian.PutUint32(s[checkpointSlotCRCPos:], checksum(s[:checkpointSlotCRCPos]))
	}
	return b
}

func TestVerifyReportsCorruptSnapshotAsRebuildable(t *testing.T) {
	for name, b := range goldenLogFiles(t) {
		if filepath.Ext(name) != snapshotSuffix {
			continue
		}
		files := goldenLogFiles(t)
		files[name] = slices.Concat(b[:len(b)-1], []byte{b[len(b)-1] ^ 1})
		fsys := NewMemFS()
		putFiles(t, fsys, "d", files)
		r, err := Verify(fsys, "d")
		require.NoError(t, err)
		require.Empty(t, r.Damage)
		require.Equal(t, []*CorruptError{{File: name, Offset: -1, Reason: "checksum"}}, r.Hints)
	}
}
