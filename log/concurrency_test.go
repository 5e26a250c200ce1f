package log_test

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"math/rand"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A hookFS runs a hook once, in the middle of a call on the log: before a file is opened, after a
// directory is listed, or when the free space is queried. This simulates a concurrent call at that
// exact point.
type hookFS struct {
	log.FS
	hookOnOpenSuffix     string // run the hook when a file with this suffix is opened
	hookOnReadDir        bool
	hookOnFreeSpaceQuery bool
	hook                 func()
}

func (h *hookFS) runHook() {
	if hook := h.hook; hook != nil {
		h.hook = nil
		hook()
	}
}

func (h *hookFS) Open(name string) (log.File, error) {
	if h.hookOnOpenSuffix != "" && strings.HasSuffix(name, h.hookOnOpenSuffix) {
		h.runHook()
	}
	return h.FS.Open(name)
}

func (h *hookFS) ReadDir(dir string) ([]string, error) {
	names, err := h.FS.ReadDir(dir)
	if h.hookOnReadDir {
		h.runHook()
	}
	return names, err
}

func (h *hookFS) Room(string) (int64, error) {
	if h.hookOnFreeSpaceQuery {
		h.runHook()
	}
	return math.MaxInt64, nil
}

func TestCloseDuringFirstAppendReturnsErrClosed(t *testing.T) {
	for name, cfg := range map[string]log.Config{
		"existing segment": {},
		"new segment":      {SegmentBytes: 1},
		"first segment":    {},
	} {
		t.Run(name, func(t *testing.T) {
			d := logtest.NewDisk(log.NewMemFS())
			if name != "first segment" {
				l := openLog(t, d, "d", cfg)
				appendValues(t, l, 0, "a")
				require.NoError(t, l.Close())
			}
			h := &hookFS{FS: d, hookOnFreeSpaceQuery: true}
			cfg.Space = log.NewSpace(h, "d", 0)
			l := openLog(t, h, "d", cfg)
			h.hook = func() { require.NoError(t, l.Close()) }
			_, err := l.Append(0, batchOf("b"))
			require.ErrorIs(t, err, log.ErrClosed)
			require.NotErrorIs(t, err, log.ErrFailed)
			require.Empty(t, d.Handles())
		})
	}
}

func TestCheckpointSucceedsDuringFirstAppend(t *testing.T) {
	for range 50 {
		l := openLog(t, log.NewMemFS(), "d", log.Config{})
		var wg sync.WaitGroup
		wg.Go(func() {
			for l.End() == 0 {
				require.NoError(t, l.Checkpoint())
			}
		})
		appendValues(t, l, 0, "a")
		wg.Wait()
	}
}

func TestSegmentQueriesTolerateConcurrentRemoval(t *testing.T) {
	for name, remove := range map[string]func(l *log.Log) error{
		"deleted":   func(l *log.Log) error { return l.DeleteBefore(3) },
		"truncated": func(l *log.Log) error { return l.Truncate(1) },
	} {
		for queryName, query := range map[string]func(l *log.Log) error{
			"offset": func(l *log.Log) error {
				off, ok, err := l.OffsetAt(0, l.End())
				require.True(t, !ok || off >= l.Start() && off < l.End())
				return err
			},
			"size": func(l *log.Log) error { _, err := l.Size(); return err },
			"expired": func(l *log.Log) error {
				_, _, err := l.Expired(time.UnixMilli(math.MaxInt32), log.Retention{Age: time.Millisecond}, l.End())
				return err
			},
		} {
			for _, at := range []string{"0.log", "1.log", "2.log", "0.sum", "1.sum", "2.sum", "0.index", "1.index", "2.index"} {
				t.Run(filepath.Join(name, queryName, at), func(t *testing.T) {
					cfg := log.Config{SegmentBytes: 1, Memory: log.NewMemory(0)}
					m := log.NewMemFS()
					l := openLog(t, m, "d", cfg)
					appendValues(t, l, 0, "a", "b", "c", "d")
					require.NoError(t, l.Close())
					h := &hookFS{FS: m}
					l = openLog(t, h, "d", cfg)
					h.hookOnOpenSuffix, h.hook = at, func() { require.NoError(t, remove(l)) }
					require.NoError(t, query(l))
					require.NoError(t, query(l))
				})
			}
		}
	}
}

func TestLogIsReadableIfCompactionCannotDeleteReplacedSegments(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", log.Config{SegmentBytes: 1, Memory: log.NewMemory(0)})
	for range 4 {
		_, err := l.Append(0, keyedBatch("k", []byte("v")))
		require.NoError(t, err)
	}
	d.Inject(logtest.Fault{Op: logtest.Remove, Name: "*.deleted", Every: 1, Err: syscall.EIO})
	_, err := l.Compact(context.Background(), time.UnixMilli(2000), log.CompactConfig{UpTo: l.End()})
	require.ErrorIs(t, err, syscall.EIO)
	require.NotErrorIs(t, err, log.ErrFailed)
	d.Revive()
	require.Equal(t, []string{"v", "v", "v"}, readValues(t, l, 0))
	require.NoError(t, l.Close())
	require.Empty(t, d.Handles())
}

func TestReadOnlyOpenToleratesConcurrentSegmentRoll(t *testing.T) {
	m := log.NewMemFS()
	cfg := log.Config{SegmentBytes: 100}
	l := openLog(t, m, "d", cfg)
	appendValues(t, l, 0, strings.Repeat("x", 500))
	h := &hookFS{FS: m, hookOnReadDir: true, hook: func() {
		appendValues(t, l, 0, "b")
		_, err := l.Flush()
		require.NoError(t, err)
	}}
	v, _, err := log.View(h, "d", cfg)
	require.NoError(t, err)
	require.NotEmpty(t, readValues(t, v, 0))
	require.NoError(t, v.Close())
}

func TestReadOnlyLogCannotClearDataLossMarker(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", log.Config{})
	appendValues(t, l, 0, "a")
	require.NoError(t, l.Close())
	require.NoError(t, d.FlipBit("d/00000000000000000000.log", 30, 1))
	_, err := log.Repair(d, "d", log.Config{})
	require.NoError(t, err)
	v, r, err := log.View(d, "d", log.Config{})
	require.NoError(t, err)
	require.True(t, r.Lost)
	require.ErrorIs(t, v.Reported(), log.ErrReadOnly)
	_, r, err = log.Open(d, "d", log.Config{})
	require.NoError(t, err)
	require.True(t, r.Lost)
}

func TestUnsyncedTruncationIsDurableAfterRoll(t *testing.T) {
	d := killedDuringTruncate(t, log.Config{})
	l := openLog(t, d, "d", log.Config{})
	require.NoError(t, l.Roll())
	appendValues(t, l, 1, "C")
	_, err := l.Flush()
	require.NoError(t, err)
	d.Fail(errProcessDied)
	_ = l.Close()
	require.NoError(t, d.PowerFailKeeping(0, nil))
	r, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Empty(t, r.Damage)
	require.Equal(t, []string{"a", "b", "C"}, readValues(t, openLog(t, d, "d", log.Config{}), 0))
}

// Reads, flushes, rolls and truncations run concurrently. Readers must see intact, consecutive
// batches whose values match their offsets, and data that was returned must never change.
func TestReadsStayConsistentDuringAppendsAndTruncations(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, fsys := range map[string]log.FS{"memory": log.NewMemFS(), "os": log.OS()} {
		t.Run(name, func(t *testing.T) {
			l := openLog(t, fsys, t.TempDir()+"/d", log.Config{SegmentBytes: 4000, IndexInterval: 300, Memory: log.NewMemory(3000)})
			var stop atomic.Bool
			var wg sync.WaitGroup
			for i := range 3 {
				wg.Go(func() { readUntilStopped(t, l, rand.New(rand.NewSource(int64(i))), &stop) })
			}
			wg.Go(func() {
				for !stop.Load() {
					_, err := l.Flush()
					require.NoError(t, err)
				}
			})
			rng := rand.New(rand.NewSource(9))
			for range repetitionsToRun(10_000) {
				size := rng.Intn(100)
				if rng.Intn(30) == 0 {
					size = 1600 // too large to be cached
				}
				value := binary.BigEndian.AppendUint64(make([]byte, size), uint64(l.End()))
				_, err := l.Append(0, batchOf(string(value)))
				require.NoError(t, err)
				if rng.Intn(60) == 0 {
					require.NoError(t, l.Truncate(l.End()-log.Offset(rng.Intn(int(min(l.End(), 50))))))
				}
			}
			stop.Store(true)
			wg.Wait()
		})
	}
}

func readUntilStopped(t *testing.T, l *log.Log, rng *rand.Rand, stop *atomic.Bool) {
	at := log.Offset(0)
	var kept, copies [50][]byte
	for i := 0; !stop.Load(); i++ {
		if rng.Intn(20) == 0 {
			at = log.Offset(rng.Int63n(int64(l.End()) + 1))
		}
		data, err := l.Read(at, l.End(), 1+rng.Intn(3000))
		if errors.Is(err, log.ErrOutOfRange) { // the log was truncated concurrently
			at = 0
			continue
		}
		if err != nil {
			t.Error(err)
			return
		}
		if k := i % len(kept); rng.Intn(3) > 0 {
			require.Equal(t, copies[k], kept[k])
			kept[k], copies[k] = data, append([]byte(nil), data...)
		}
		for len(data) > 0 {
			b, rest, err := log.SplitBatch(data)
			if err != nil || b.Check() != nil || b.First() != at {
				t.Errorf("at %d: %v, %v", at, err, b)
				return
			}
			for r := range b.Records() {
				if got := binary.BigEndian.Uint64(r.Value[len(r.Value)-8:]); got != uint64(at) {
					t.Errorf("offset %d holds the record of %d", at, got)
				}
			}
			data, at = rest, b.Next()
		}
	}
}
