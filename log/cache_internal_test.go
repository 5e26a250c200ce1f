package log

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func openWithCache(t *testing.T, fsys FS, dir string, m *Memory) *Log {
	l, _, err := Open(fsys, dir, Config{Memory: m})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func batchOfSize(n int) Batch {
	var b Builder
	b.Append(1, nil, make([]byte, n), nil)
	return b.Build()
}

// cachedBytes verifies the cache's accounting and its LRU list, and returns the number of cached
// bytes of each log.
func cachedBytes(t *testing.T, m *Memory, logs ...*Log) []int {
	t.Helper()
	charged, sizes := 0, make([]int, len(logs))
	var chunks []*cacheChunk
	for i, l := range logs {
		for _, c := range l.state.tailCache.chunks {
			charged += c.chargedBytes
			sizes[i] += len(c.buf)
			require.LessOrEqual(t, len(c.buf), c.chargedBytes)
			chunks = append(chunks, c)
		}
	}
	require.Equal(t, charged, m.usedBytes)
	require.LessOrEqual(t, m.usedBytes, m.budgetBytes)
	n := 0
	next := map[*tailCache]int{}
	for c := m.lruSentinel.next; c != &m.lruSentinel; c = c.next {
		require.Same(t, c, c.tailCache.chunks[next[c.tailCache]], "the LRU list has each log's chunks in order")
		next[c.tailCache]++
		n++
	}
	require.Len(t, chunks, n)
	return sizes
}

func TestCacheYieldsAtMostHalfOfItsBudgetToBuffers(t *testing.T) {
	const budget = 64 << 10
	m := NewMemory(budget)
	for _, step := range []struct{ charge, used int }{{budget/2 - 1, budget/2 - 1}, {budget, budget / 2}, {-budget, budget/2 - 1}, {1 - budget/2, 0}} {
		m.charge(step.charge)
		require.Equal(t, step.used, m.usedBytes)
	}
}

func TestCacheChunksStaySmallBetweenUncachedWrites(t *testing.T) {
	const rounds = 10
	m := NewMemory(16 << 20)
	l := openWithCache(t, NewMemFS(), "log", m)
	for range rounds {
		for _, size := range []int{100, maxCacheCopyBytes} {
			_, err := l.Append(0, batchOfSize(size))
			require.NoError(t, err)
		}
	}
	require.Equal(t, rounds*minCacheChunkSize, m.usedBytes)
}

func TestSharedCacheEvictsOldestChunks(t *testing.T) {
	fsys, m := NewMemFS(), NewMemory(64<<10)
	var logs []*Log
	add := func(i, size int) {
		_, err := logs[i].Append(0, batchOfSize(size))
		require.NoError(t, err)
	}
	for i := range 4 {
		logs = append(logs, openWithCache(t, fsys, fmt.Sprint(i), m))
		add(i, 1000)
	}
	for i, n := range cachedBytes(t, m, logs...) {
		require.Positive(t, n, "log %d", i)
	}
	// The least recently appended chunks are evicted first, until an idle log has none left.
	for i := 0; cachedBytes(t, m, logs...)[1] > 0; i++ {
		require.Less(t, i, 100)
		add(0, 3000)
		add(2, 10)
	}
	for range 30 {
		add(0, 3000)
		add(0, 3000)
		add(3, 10)
	}
	sizes := cachedBytes(t, m, logs...)
	require.Greater(t, sizes[3], 30*BatchOverhead, "a chunk that is still being appended to is not evicted")
	for range 100 {
		add(0, 3000)
	}
	sizes = cachedBytes(t, m, logs...)
	require.Greater(t, sizes[0], 30<<10)
	require.Equal(t, []int{0, 0, 0}, sizes[1:])

	for i := range logs {
		add(i, 1000)
		require.True(t, i == 0 || logs[i].state.tailCache.newestChunk().chargedBytes == minCacheChunkSize, "an idle log restarts with the smallest chunk")
	}
	require.NoError(t, logs[0].Truncate(50))
	cachedBytes(t, m, logs...)
	require.NoError(t, logs[1].Reset(7))
	require.Zero(t, cachedBytes(t, m, logs...)[1])
	for _, l := range logs {
		require.NoError(t, l.Close())
		require.NoError(t, l.Close())
	}
	require.Equal(t, []int{0, 0, 0, 0}, cachedBytes(t, m, logs...))
	require.Zero(t, m.usedBytes)
}

// Unused space at the end of a chunk would be zeroed needlessly and charged to the budget.
func TestCacheWastesNoSpaceOnEqualSizedLargeBatches(t *testing.T) {
	l := openWithCache(t, NewMemFS(), "0", NewMemory(4<<20))
	for range 40 {
		_, err := l.Append(0, batchOfSize(70_000))
		require.NoError(t, err)
	}
	chunks := l.state.tailCache.chunks
	for _, c := range chunks[:len(chunks)-1] {
		require.Equal(t, len(c.buf), c.chargedBytes)
	}
	require.Greater(t, len(chunks[2].buf), 2*70_000, "a reader gets several batches at a time")
}

// If a chunk is evicted while its log is still writing to it, its buffer must not be reused for
// another log.
func TestCacheDoesNotReuseBufferThatIsBeingWritten(t *testing.T) {
	fsys, m := NewMemFS(), NewMemory(16<<10)
	a, b := openWithCache(t, fsys, "a", m), openWithCache(t, fsys, "b", m)
	_, err := a.Append(0, batchOfSize(10))
	require.NoError(t, err)
	tail := &a.state.tailCache
	want := bytes.Repeat([]byte("x"), 100)
	buf := tail.stageCopy(a.activeSegment, a.activeSegment.size, a.End(), want)
	for range 100 {
		_, err := b.Append(0, batchOfSize(1000))
		require.NoError(t, err)
	}
	require.Equal(t, want, buf)
	require.Zero(t, cachedBytes(t, m, a, b)[0])
	tail.commitStaged(100, 2)
	require.Zero(t, cachedBytes(t, m, a, b)[0])

	require.NoError(t, errors.Join(a.Close(), b.Close()))
	tail.stageCopy(a.activeSegment, 0, 2, want)
	require.Zero(t, m.usedBytes, "a closed log caches nothing")
}

func TestClearEmptiesCacheAndKeepsLogsReadable(t *testing.T) {
	m, fsys := NewMemory(1<<20), NewMemFS()
	logs := []*Log{openWithCache(t, fsys, "a", m), openWithCache(t, fsys, "b", m)}
	batch := batchOfSize(3000)
	for round := 1; round <= 2; round++ {
		for i := range 10 {
			_, err := logs[i%2].Append(0, batch)
			require.NoError(t, err)
		}
		require.Equal(t, []int{5 * len(batch), 5 * len(batch)}, cachedBytes(t, m, logs...))
		m.Clear()
		require.Equal(t, []int{0, 0}, cachedBytes(t, m, logs...))
		data, err := logs[0].Read(0, logs[0].End(), 1<<20)
		require.NoError(t, err)
		require.Len(t, data, round*5*len(batch))
	}
}

func TestZeroSizeCacheStoresNothing(t *testing.T) {
	m := NewMemory(0)
	l := openWithCache(t, NewMemFS(), "d", m)
	for range 10 {
		_, err := l.Append(0, batchOfSize(10))
		require.NoError(t, err)
	}
	require.Equal(t, []int{0}, cachedBytes(t, m, l))
	data, err := l.Read(9, 10, 1)
	require.NoError(t, err)
	require.NoError(t, Batch(data).Check())
}

// consecutiveBatches returns n one-record batches starting at offset from, with values of the given
// size.
func consecutiveBatches(from Offset, n, size int) []byte {
	var data []byte
	for i := range n {
		b := batchOfSize(size)
		b.Place(from+Offset(i), 0)
		data = append(data, b...)
	}
	return data
}

func TestReplicateCachesLargeWritesWithoutCopying(t *testing.T) {
	for _, c := range []struct {
		n      int
		shared bool
	}{{3, false}, {40, true}} {
		m := NewMemory(1 << 20)
		l := openWithCache(t, NewMemFS(), "d", m)
		data := consecutiveBatches(0, c.n, 1000)
		before := slices.Clone(data)
		_, err := l.Replicate(data)
		require.NoError(t, err)
		got, err := l.Read(0, l.End(), 1<<20)
		require.NoError(t, err)
		require.Equal(t, data, got)
		require.Equal(t, c.shared, &got[0] == &data[0])
		require.Equal(t, c.shared, m.usedBytes > 0, "small writes are not cached")
		_, err = l.Replicate(consecutiveBatches(l.End(), 1, 10))
		require.NoError(t, err)
		require.Equal(t, before, data)
		cachedBytes(t, m, l)
	}
}

type failingFS struct {
	FS
	writeErr error // returned by the next write only
}

type failingFile struct {
	File
	fsys *failingFS
}

func (f *failingFS) Create(name string) (File, error) {
	file, err := f.FS.Create(name)
	return failingFile{file, f}, err
}

func (f failingFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.fsys.writeErr; err != nil {
		f.fsys.writeErr = nil
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

// The cache must never write to a buffer that it has borrowed from the caller of Replicate, even if
// the write failed and none of the buffer was used.
func TestCacheNeverModifiesBufferPassedToReplicate(t *testing.T) {
	fsys := &failingFS{FS: NewMemFS()}
	l := openWithCache(t, fsys, "d", NewMemory(100<<10))
	_, err := l.Replicate(consecutiveBatches(0, 1, 10))
	require.NoError(t, err)
	data := consecutiveBatches(1, 40, 1000)
	before := slices.Clone(data)
	fsys.writeErr = errors.New("no space left on device")
	_, err = l.Replicate(data)
	require.Error(t, err)
	_, err = l.Append(0, batchOfSize(100))
	require.NoError(t, err)
	require.Equal(t, before, data)

	data = consecutiveBatches(l.End(), 40, 1000)
	before = slices.Clone(data)
	_, err = l.Replicate(data)
	require.NoError(t, err)
	for i := range 300 { // until well after the borrowed buffer has been evicted
		_, err = l.Append(0, batchOfSize(10*i))
		require.NoError(t, err)
	}
	require.Equal(t, before, data)
}

func TestSharedCacheReadsStayValidUnderConcurrentAppends(t *testing.T) {
	fsys, m := NewMemFS(), NewMemory(40<<10)
	var all sync.WaitGroup
	for i := range 4 {
		l := openWithCache(t, fsys, fmt.Sprint(i), m)
		const records = 3000
		all.Go(func() {
			for at := range records {
				var b Builder
				b.Append(1, nil, []byte(fmt.Sprint(i, at, strings.Repeat("x", at%200))), nil)
				if _, err := l.Append(0, b.Build()); err != nil {
					t.Error(err)
				}
			}
		})
		all.Go(func() {
			var held [][]byte
			for at := Offset(0); at < records; {
				data, err := l.Read(at, l.End(), 2000)
				if err != nil {
					t.Error(err)
					return
				}
				if len(data) > 0 {
					held = append(held, data)
				}
				for rest := data; len(rest) > 0; at++ {
					_, rest, _ = SplitBatch(rest)
				}
			}
			at := 0
			for _, rest := range held {
				for len(rest) > 0 {
					var b Batch
					b, rest, _ = SplitBatch(rest)
					for r, err := range b.Records() {
						if want := fmt.Sprint(i, at, strings.Repeat("x", at%200)); err != nil || string(r.Value) != want {
							t.Errorf("log %d, offset %d: %q, %v", i, at, r.Value, err)
							return
						}
					}
					at++
				}
			}
		})
	}
	all.Wait()
	require.LessOrEqual(t, m.usedBytes, m.budgetBytes)
}

func TestCacheAllocatesLittleMemoryForSmallSegments(t *testing.T) {
	const segments = 30
	m := NewMemory(64 << 20)
	l := openWithCache(t, NewMemFS(), "0", m)
	for range segments {
		_, err := l.Append(0, batchOfSize(100))
		require.NoError(t, err)
		require.NoError(t, l.Roll())
	}
	require.Equal(t, segments*minCacheChunkSize, m.usedBytes)
}
