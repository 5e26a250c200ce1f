package keyindex

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// indexSpace limits the files of the index. The log stays writable, so that tests can change it.
type indexSpace struct {
	bytes    int64
	reported bool // CheckSpace knows the limit; otherwise only writes fail
}

func (r *replica) exceedsSpace(added int64) bool {
	if r.space == nil {
		return false
	}
	if _, err := r.disk.ReadDir(testLogDir); err != nil { // the disk has crashed, and fails the write itself
		return false
	}
	for _, path := range r.indexFiles() {
		added += r.sizeOf(path)
	}
	return added > r.space.bytes
}

func (r *replica) checkSpace(bytes int64) error {
	if r.space != nil && r.space.reported && r.exceedsSpace(bytes) {
		return log.ErrFull
	}
	return r.spaceErr
}

func (r *replica) requireNoErrorButSpace(err error) {
	if err != nil && (r.space == nil || !log.NoRoom(err)) {
		r.Fatalf("violates update: %v", err)
	}
}

// scan tolerates the errors after which a client tries again.
func (r *replica) scan(ctx context.Context, q Query) {
	if err := r.index.Scan(ctx, q); ctx.Err() == nil && !errors.Is(err, ErrBehind) && !errors.Is(err, errCountUnknown) {
		require.NoError(r, err)
	}
}

// limitedFS enforces the indexSpace of a replica.
type limitedFS struct {
	log.FS
	replica *replica
}

func (l limitedFS) Create(name string) (log.File, error) {
	f, err := l.FS.Create(name)
	if err != nil || filepath.Dir(name) != testIndexDir {
		return f, err
	}
	return limitedFile{f, l.replica}, nil
}

type limitedFile struct {
	log.File
	replica *replica
}

func (f limitedFile) WriteAt(p []byte, off int64) (int, error) {
	if f.replica.exceedsSpace(int64(len(p))) {
		return 0, syscall.ENOSPC
	}
	return f.File.WriteAt(p, off)
}

// newFullReplica returns a replica with 200 keys and no space for an index, which keeps 32 of them in memory. A read of
// its log returns one record.
func newFullReplica(t *testing.T) *replica {
	r := newReplica(t, 16, 1)
	r.space = &indexSpace{reported: true}
	for i := range 200 {
		r.write(put(numberedKey(i), "v"))
	}
	require.ErrorIs(t, r.index.Update(t.Context()), log.ErrFull)
	require.Len(t, r.index.recent, 32)
	return r
}

func keyQuery(key int) Query {
	q := queryOf(numberedKey(key))
	q.CountKeys = false
	return q
}

func TestIndexingContinuesWhileAMergeDoesNotFit(t *testing.T) {
	for _, fault := range []logtest.Fault{{Op: logtest.Create}, {Op: logtest.Write, Short: true}, {Op: logtest.Sync}, {Op: logtest.Rename}} {
		r := newReplica(t, 10, largeSegments)
		r.fill(0, 40, 10, "v")
		fault.Name, fault.Every, fault.Err = mergeTempName, 1, syscall.ENOSPC
		end := r.disk.Inject(fault)
		attempts := 0
		r.disk.Before(func(op logtest.Op, name string) {
			if op == logtest.Create && filepath.Base(name) == mergeTempName {
				attempts++
			}
		})
		for i := range 100 {
			r.write(put(numberedKey(40+i), "v"))
			if err := r.index.Advance(t.Context()); i >= 9 {
				require.True(t, log.NoRoom(err), err)
			}
		}
		require.Equal(t, log.Offset(140), r.index.savedEnd())
		require.Equal(t, 2, attempts, "the merge of all runs, and the smallest one")
		require.Len(t, r.indexFiles(), len(r.index.runs))
		require.EqualValues(t, 140, r.liveKeys())

		end()
		r.update()
		require.Len(t, r.indexFiles(), 1)
	}
}

func TestSmallRunsAreMergedWhileTheLargestDoesNotFit(t *testing.T) {
	r := newReplica(t, 10, largeSegments)
	r.fill(0, 1000, 1000, "v")
	r.space = &indexSpace{bytes: 7 * r.sizeOf(r.indexFiles()[0]) / 4, reported: true}
	for i := range 200 {
		r.write(put(numberedKey(1000+i), "v"))
		r.requireNoErrorButSpace(r.index.Update(t.Context()))
	}
	require.Equal(t, log.Offset(1200), r.index.savedEnd())
	require.LessOrEqual(t, len(r.index.runs), 3)
}

func TestPartialRunIsRemovedByTheNextAttempt(t *testing.T) {
	r := newReplica(t, 1, largeSegments)
	r.write(put("a", "1"))
	end := r.disk.Inject(logtest.Fault{Op: logtest.Write | logtest.Remove, Name: flushTempName, Every: 1, Err: syscall.ENOSPC, Short: true})
	require.ErrorIs(t, r.index.Update(t.Context()), syscall.ENOSPC)
	end()
	require.Len(t, r.indexFiles(), 1)
	r.spaceErr = log.ErrFull
	require.ErrorIs(t, r.index.Update(t.Context()), log.ErrFull)
	require.Empty(t, r.indexFiles())
}

func TestLookupsScanTheLogUntilThereIsSpace(t *testing.T) {
	r := newFullReplica(t)
	r.write(tombstone("key-1"), put("key-2", "new"))
	r.requireValues("key-0", "v", "key-1", "deleted", "key-2", "new", "key-199", "v", "other", "absent")
	require.EqualValues(t, 199, r.liveKeys())
	require.Len(t, r.index.recent, 32)

	r.space = nil
	r.update()
	require.Empty(t, r.index.keyScans)
	require.Nil(t, r.index.countScan)
	result, err := r.index.Lookup(t.Context(), queryOf("key-100"))
	require.NoError(t, err)
	require.EqualValues(t, 199, result.LiveKeys)
}

func TestScanContinuesAfterItsContextHasEnded(t *testing.T) {
	r := newFullReplica(t)
	q := keyQuery(199)
	for range 200 - 32 {
		_, err := r.index.Lookup(t.Context(), q)
		require.ErrorIs(t, err, ErrMustScan)
		ctx, cancel := context.WithCancel(t.Context())
		r.beforeRead = cancel
		require.ErrorIs(t, r.index.Scan(ctx, q), context.Canceled)
		cancel()
	}
	result, err := r.index.Lookup(t.Context(), q)
	require.NoError(t, err)
	require.Equal(t, "v", string(result.Records[0].Value))
}

func TestConcurrentLookupsShareAScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFullReplica(t)
		onePass := r.bytesReadBy(func() { r.lookUp(keyQuery(199)) })
		var lookups sync.WaitGroup
		release := r.disk.Hold(logtest.Read, "*100.log")
		read := r.bytesReadBy(func() {
			for key := 40; key < 45; key++ { // the first scan has passed these when the others arrive
				lookups.Go(func() {
					if got := r.lookUp(keyQuery(key)).Records[0].Offset; got != log.Offset(key) {
						t.Errorf("key %d has the offset %d", key, got)
					}
				})
				synctest.Wait()
			}
			_, err := r.index.Lookup(t.Context(), keyQuery(199))
			require.NoError(t, err, "a scan does not hold the index while it reads")
			release()
			lookups.Wait()
		})
		require.InDelta(t, 2*onePass, read, float64(onePass/2))
	})
}

func TestLookupsWaitWhileTheScansHaveTooManyKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFullReplica(t)
		var lookups sync.WaitGroup
		release := r.disk.Hold(logtest.Read, "*100.log")
		for key := 40; key < 60; key++ {
			lookups.Go(func() {
				if got := r.lookUp(keyQuery(key)).Records[0].Offset; got != log.Offset(key) {
					t.Errorf("key %d has the offset %d", key, got)
				}
			})
			synctest.Wait()
		}
		require.Len(t, r.index.keyScans, maxUnfinishedScans)
		require.Len(t, r.index.keyScans[1].locations, 16/maxKeyScans)
		release()
		lookups.Wait()
	})
}

func TestScanIsRepeatedAfterATruncation(t *testing.T) {
	r := newFullReplica(t)
	r.write(put("lost", "1")) // above the high watermark that the index has seen
	r.requireValues("new", "absent")
	r.truncate(200)
	r.write(put("new", "1"))
	r.requireValues("new", "1")
}

func TestScanIsRepeatedAfterARunWasDiscarded(t *testing.T) {
	r := newReplica(t, 16, 1)
	r.fill(0, 100, 1, "v")
	r.space = &indexSpace{reported: true}
	for i := range 100 {
		r.write(put(numberedKey(100+i), "v"))
	}
	r.requireValues("key-90", "v")
	require.NoError(t, r.index.Discard(t.Context(), errors.New("patched")))
	require.Empty(t, r.index.keyScans)
	r.requireValues("key-90", "v")
}

func TestCountIsUnknownIfKeysChangeBetweenItsPasses(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*replica)
		want   error
	}{
		"a write": {func(r *replica) { r.write(tombstone("key-50")) }, log.ErrFull},
		"an aborted write": {func(r *replica) {
			r.appendAs(1, tombstone("key-50"))
			r.endTransaction(1, false)
			r.commitAll()
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFullReplica(t)
			r.beforeRead = func() {
				if r.index.countScan.count.first > 0 {
					r.beforeRead = nil
					c.change(r)
				}
			}
			require.ErrorIs(t, r.index.Scan(t.Context(), queryOf()), c.want)
			require.Equal(t, (&model{replica: r}).scanLog().liveKeys(), r.liveKeys())
		})
	}
}
