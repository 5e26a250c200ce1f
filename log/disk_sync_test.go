package log_test

import (
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A forgetful disk is one below a system that tells of a failed sync once, and counts what
// it could not write as written: readers see it, also those of the next process, until the
// power fails. Names and sizes are durable at once.
type forgetful struct {
	log.FS
	mu    sync.Mutex
	fail  string                    // the end of the names of files whose syncs fail; empty: none do
	files map[string]map[int64]byte // what each byte is on the disk, where that is another
	dirty map[string]map[int64]bool // bytes that the next sync writes
}

func newForgetful() *forgetful {
	return &forgetful{FS: log.NewMemFS(), files: map[string]map[int64]byte{}, dirty: map[string]map[int64]bool{}}
}

func (f *forgetful) Open(name string) (log.File, error) {
	file, err := f.FS.Open(name)
	return &forgetfulFile{File: file, disk: f, name: name}, err
}

func (f *forgetful) Create(name string) (log.File, error) {
	f.mu.Lock()
	delete(f.files, name)
	delete(f.dirty, name)
	f.mu.Unlock()
	file, err := f.FS.Create(name)
	return &forgetfulFile{File: file, disk: f, name: name}, err
}

func (f *forgetful) Rename(from, to string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.files[to], f.dirty[to] = f.files[from], f.dirty[from]
	delete(f.files, from)
	delete(f.dirty, from)
	return f.FS.Rename(from, to)
}

// powerFail leaves what the disk has.
func (f *forgetful) powerFail(t *testing.T) {
	for name, bytes := range f.files {
		file, err := f.FS.Open(name)
		require.NoError(t, err)
		for at, b := range bytes {
			_, err := file.WriteAt([]byte{b}, at)
			require.NoError(t, err)
		}
	}
	f.files, f.dirty = map[string]map[int64]byte{}, map[string]map[int64]bool{}
}

type forgetfulFile struct {
	log.File
	disk *forgetful
	name string
}

func (f *forgetfulFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	was := make([]byte, len(p))
	_, _ = f.ReadAt(was, off) // zeros behind the end
	old, dirty := f.disk.files[f.name], f.disk.dirty[f.name]
	if old == nil {
		old, dirty = map[int64]byte{}, map[int64]bool{}
		f.disk.files[f.name], f.disk.dirty[f.name] = old, dirty
	}
	for i := range p {
		at := off + int64(i)
		if _, known := old[at]; !known {
			old[at] = was[i]
		}
		dirty[at] = true
	}
	return f.File.WriteAt(p, off)
}

func (f *forgetfulFile) Sync() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	dirty := f.disk.dirty[f.name]
	failed := f.disk.fail != "" && strings.HasSuffix(f.name, f.disk.fail)
	for at := range dirty {
		if !failed {
			delete(f.disk.files[f.name], at)
		}
		delete(dirty, at)
	}
	if failed {
		return errDied
	}
	return nil
}

// A process whose sync has failed, and that is started again, may still read what never
// came to the disk. What it calls flushed then is there when the power fails.
func TestWhatAFailedSyncHasLeftInMemoryIsWrittenAgain(t *testing.T) {
	for _, segment := range []int64{1 << 20, 800} {
		cfg := log.Config{SegmentBytes: segment}
		d := newForgetful()
		l, _, err := log.Open(d, "d", cfg)
		require.NoError(t, err)
		appendTo(t, l, 1, "a", "b")
		_, err = l.Flush()
		require.NoError(t, err)
		want := []string{"a", "b"}
		d.fail = ".log"
		for i := range 20 {
			v := fmt.Sprint("unsynced ", i)
			if _, err := l.Append(1, batchOf(v)); err != nil {
				break // a new segment has files to sync
			}
			want = append(want, v)
		}
		_, err = l.Flush()
		require.ErrorIs(t, err, log.ErrFailed)
		_ = l.Close()

		d.fail = "" // the process is started again
		l, rec, err := log.Open(d, "d", cfg)
		require.NoError(t, err)
		require.False(t, rec.Lost)
		require.Equal(t, want, values(t, l, 0))
		require.EqualValues(t, len(want), l.Flushed())
		require.NoError(t, l.Checkpoint())
		_ = l.Close()
		d.powerFail(t)
		l, _, err = log.Open(d, "d", cfg)
		require.NoError(t, err)
		require.Equal(t, want, values(t, l, 0))
		require.NoError(t, l.Close())
	}
}

// The record of the flushed end is no better.
func TestWhatAFailedSyncHasLeftOfTheFlushedEndIsWrittenAgain(t *testing.T) {
	d := newForgetful()
	l, _, err := log.Open(d, "d", log.Config{})
	require.NoError(t, err)
	appendTo(t, l, 1, "a")
	_, err = l.Flush()
	require.NoError(t, err)
	require.NoError(t, l.Checkpoint())
	appendTo(t, l, 1, "b")
	_, err = l.Flush()
	require.NoError(t, err)
	d.fail = "flushed"
	require.ErrorIs(t, l.Checkpoint(), log.ErrFailed)
	_ = l.Close()

	d.fail = ""
	l, _, err = log.Open(d, "d", log.Config{})
	require.NoError(t, err)
	require.NoError(t, l.Checkpoint(), "from now on all is known to be flushed")
	d.powerFail(t)
	f, err := d.Open("d/00000000000000000000.log")
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("?"), int64(2*len(batchOf("a")))-1)
	require.NoError(t, err)
	_, _, err = log.Open(d, "d", log.Config{})
	require.ErrorIs(t, err, log.ErrCorrupt, "it is no torn end of a write")
}

// What no log is open for tells a failed sync from other errors too, a full disk's among
// them: whoever tries again would take for durable what is not.
func TestASyncThatFailsIsToldEverywhere(t *testing.T) {
	damaged := func(t *testing.T) *logtest.Disk {
		d, _ := closedLog(t)
		require.NoError(t, d.FlipBit("d/"+files(t, d, ".log")[1], 200, 3))
		return d
	}
	for name, call := range map[string]struct {
		disk func(t *testing.T) *logtest.Disk
		do   func(d *logtest.Disk) error
	}{
		"WriteFile": {damaged, func(d *logtest.Disk) error { return log.WriteFile(d, "d/x", 1, 1, []byte("x")) }},
		"MakeDir":   {damaged, func(d *logtest.Disk) error { return log.MakeDir(d, "d/x/y") }},
		"SetAside":  {damaged, func(d *logtest.Disk) error { return log.SetAside(d, "d") }},
		"Repair": {damaged, func(d *logtest.Disk) error {
			_, err := log.Repair(d, "d", smallSegments)
			return err
		}},
		"DropAside": {func(t *testing.T) *logtest.Disk {
			d := damaged(t)
			require.NoError(t, log.SetAside(d, "d"))
			return d
		}, func(d *logtest.Disk) error {
			_, err := log.DropAside(d, "d")
			return err
		}},
		"Reported": {func(t *testing.T) *logtest.Disk {
			d := damaged(t)
			_, err := log.Repair(d, "d", smallSegments)
			require.NoError(t, err)
			return d
		}, func(d *logtest.Disk) error {
			l, _, err := log.Open(d, "d", smallSegments)
			if err != nil {
				return err
			}
			return errors.Join(l.Reported(), l.Close())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for n := 1; ; n++ {
				d := call.disk(t)
				d.FailNth(logtest.Sync|logtest.SyncDir, n, syscall.ENOSPC)
				err := call.do(d)
				if err == nil {
					require.Greater(t, n, 1)
					return
				}
				require.ErrorIs(t, err, log.ErrFailed, "sync %d", n)
				require.ErrorIs(t, err, syscall.ENOSPC, "sync %d", n)
			}
		})
	}
}

// lies are the files, by pattern, whose syncs do nothing.
var lies = []string{"", "*.log", "flushed", "*.tmp", "orders-0"}

// A disk that lies about its syncs may lose what it likes. Recovery says what it
// can see of that; what it then serves is what was written there, or an error.
func TestADiskThatLiesAboutItsSyncsIsNotBelievedInSilence(t *testing.T) {
	for _, lie := range lies {
		t.Run("syncs of "+lie, func(t *testing.T) {
			seen := map[string]int{}
			eachSeed(t, share(40), func(t *testing.T, seed int64) {
				w := newWorld(t, seed)
				w.ever = map[string]entry{}
				w.disk.Lie(lie)
				_, err := w.open()
				require.NoError(t, err)
				grows := w.rng.Intn(2) == 0
				for range 20 + w.rng.Intn(100) {
					if grows {
						require.NoError(t, w.take(pick(w.rng, "append", "replicate", "flush", "reopen")))
						continue
					}
					require.NoError(t, w.step())
				}
				require.NoError(t, w.flush())
				require.NoError(t, w.log.Checkpoint())
				w.disk.Fail(errDied)
				_ = w.log.Close()
				require.NoError(t, crashes[1+w.rng.Intn(3)].run(w.disk, w.rng))

				rec, err := w.open()
				if err != nil {
					require.ErrorIs(t, err, log.ErrCorrupt)
					seen["damage seen by Open"]++
					return
				}
				missing, err := w.served()
				switch {
				case err != nil:
					seen["damage seen by Read"]++
				case missing == 0:
					seen["whole"]++
				case rec.Lost:
					seen["loss reported"]++
				default:
					seen["loss in silence"]++
					// The flushed end was synced, and says what must be there, unless old
					// batches are there again that were cut.
					require.False(t, grows && lie == "*.log", "%d batches of %d", missing, len(w.entries))
				}
			})
			t.Log(seen)
		})
	}
}

// pick returns one of the actions that are named.
func pick(rng *rand.Rand, names ...string) action {
	name := names[rng.Intn(len(names))]
	all := actions()
	return all[slices.IndexFunc(all, func(a action) bool { return a.name == name })]
}

// served reads all of the log, of which each batch is one that was written there,
// and returns how many are not there that were flushed, or why it cannot tell.
func (w *world) served() (missing int, err error) {
	here := map[log.Offset]entry{}
	for _, e := range w.entries {
		if e.next <= w.synced {
			here[e.first] = e
		}
	}
	for from := w.log.Start(); from < w.log.End(); {
		data, err := w.log.Read(from, w.log.End(), 1+w.eye.Intn(1000))
		if err != nil {
			require.ErrorIs(w.t, err, log.ErrCorrupt)
			return 0, err
		}
		got := w.decode(data)
		require.NotEmpty(w.t, got)
		for _, e := range got {
			require.Equal(w.t, w.ever[e.value], e, "nobody wrote that there")
			if here[e.first] == e {
				delete(here, e.first)
			}
			from = e.next
		}
	}
	return len(here), nil
}

var errDied = errors.New("died")
