package log_test

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// recover brings the log back after a crash, and again, with the same result.
func (w *world) recover(mode string) {
	t := w.t
	if w.log != nil {
		_ = w.log.Close() // the dead process: its handles must do no harm
	}
	switch mode {
	case "killed":
		w.disk.Revive()
	case "all unsynced lost":
		require.NoError(t, w.disk.PowerFail(nil))
	default:
		require.NoError(t, w.disk.PowerFail(w.rng))
	}
	rec, err := w.open()
	require.NoError(t, err)
	if rec.Lost {
		require.NoError(t, w.log.Reported())
	}
	before := *w
	w.check(crashed)

	w.disk.Fail(logtest.ErrCrashed)
	_ = w.log.Close()
	if mode == "killed" {
		w.disk.Revive()
	} else {
		require.NoError(t, w.disk.PowerFail(nil)) // what recovery says is flushed, is
	}
	rec, err = w.open()
	require.NoError(t, err)
	require.False(t, rec.Lost)
	w.check(done)

	if mode == "killed" {
		// A cut that was under way may come to nothing now; no more than that.
		w.disk.Fail(logtest.ErrCrashed)
		_ = w.log.Close()
		require.NoError(t, w.disk.PowerFail(nil))
		_, err := w.open()
		require.NoError(t, err)
		if before.cutTo >= 0 && w.start == before.start {
			w.entries = before.entries
			w.forget()
		}
		w.check(crashed)
	}
	w.forget()
	w.epoch = max(w.epoch, w.log.LastEpoch(), 0)
}

var crashModes = []string{"killed", "all unsynced lost", "some unsynced lost"}

// run makes steps until the disk crashes at its n-th change, recovers, and goes
// on for a while. It tells whether the crash came.
func (w *world) run(steps, n int, mode string) bool {
	w.disk.Crash(n)
	for i := 0; ; i++ {
		if i == steps {
			w.disk.Revive()
			return false
		}
		if w.log == nil {
			if _, err := w.open(); err != nil {
				require.ErrorIs(w.t, err, logtest.ErrCrashed)
				break
			}
		}
		if err := w.step(); err != nil {
			require.ErrorIs(w.t, err, logtest.ErrCrashed)
			break
		}
	}
	w.recover(mode)
	for range 30 {
		require.NoError(w.t, w.step())
	}
	w.check(done)
	return true
}

func TestLogSurvivesACrashAtEveryChangeOfTheDisk(t *testing.T) {
	for _, mode := range crashModes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			for seed := range int64(4) {
				for n := 1; ; n++ {
					w, steps := newWorldOfGrowth(t, seed), share(150)
					if seed == 3 {
						w, steps = newWorldOfZeros(t, seed), share(100)
					}
					ok := t.Run(fmt.Sprintf("seed %d, change %d", seed, n), func(t *testing.T) {
						w.t = t
						if !w.run(steps, n, mode) {
							n = -1
						}
					})
					if !ok || n < 0 {
						break
					}
				}
			}
		})
	}
}

func TestLogSurvivesManyCrashesInARow(t *testing.T) {
	eachSeed(t, share(300), func(t *testing.T, seed int64) {
		t.Parallel()
		w := newWorldOfGrowth(t, seed)
		if seed%2 == 1 {
			w = newWorldOfZeros(t, seed)
		}
		for range 8 {
			w.run(200, 1+w.rng.Intn(120), crashModes[w.rng.Intn(3)])
		}
		require.NoError(t, w.log.Close())
	})
}

func TestOpenIsWholeAfterAFailedOne(t *testing.T) {
	w := newWorldOfZeros(t, 1)
	_, err := w.open()
	require.NoError(t, err)
	for range 60 {
		require.NoError(t, w.step())
	}
	require.NoError(t, w.flush())
	for n := 1; ; n++ {
		w.disk.Fail(logtest.ErrCrashed)
		_ = w.log.Close()
		require.NoError(t, w.disk.PowerFail(w.rng))
		w.disk.Crash(n)
		if _, err := w.open(); err == nil {
			w.disk.Revive()
			break
		} else if !errors.Is(err, logtest.ErrCrashed) || errors.Is(err, fs.ErrNotExist) {
			require.NoError(t, err)
		}
		require.NoError(t, w.disk.PowerFail(w.rng))
		_, err := w.open()
		require.NoError(t, err)
		w.check(crashed)
	}
}

// A process that dies within it leaves names that only it and the next one have seen.
func TestADirectoryIsDurableOnceItIsLockedOrHasABatch(t *testing.T) {
	for name, use := range map[string]func(d *logtest.Disk) error{
		"LockDir": func(d *logtest.Disk) error {
			unlock, err := log.LockDir(d, "a/b/c")
			if err != nil {
				return err
			}
			return errors.Join(log.WriteFile(d, "a/b/c/f", 1, 1, nil), unlock())
		},
		"Open": func(d *logtest.Disk) error {
			l, _, err := log.Open(d, "a/b/c", log.Config{})
			if err != nil {
				return err
			}
			defer l.Close()
			if _, err := l.Append(0, batchOf("x")); err != nil {
				return err
			}
			_, err = l.Flush()
			return err
		},
	} {
		for n := 1; ; n++ {
			d := logtest.NewDisk(log.NewMemFS())
			d.Crash(n)
			first := use(d)
			d.Revive()
			if first != nil {
				require.NoError(t, use(d), "%s, change %d", name, n)
			}
			require.NoError(t, d.PowerFail(nil))
			names, err := d.ReadDir("a/b/c")
			require.NoError(t, err, "%s, change %d", name, n)
			require.NotEmpty(t, names)
			if first == nil {
				break
			}
		}
	}
}

// A crash is what is left when a machine or a process stops.
type crash struct {
	name string
	run  func(d *logtest.Disk, rng *rand.Rand) error
}

var crashes = []crash{
	{"the process dies, and all that it wrote is there", func(d *logtest.Disk, _ *rand.Rand) error {
		d.Fail(logtest.ErrCrashed)
		d.Revive()
		return nil
	}},
	{"the power fails, and nothing is left that was not synced", func(d *logtest.Disk, _ *rand.Rand) error {
		return d.PowerFail(nil)
	}},
	{"the power fails, and one half is left", func(d *logtest.Disk, rng *rand.Rand) error {
		return d.PowerFailKeeping(0.5, rng)
	}},
	{"the power fails, and all is left but parts of last blocks", func(d *logtest.Disk, rng *rand.Rand) error {
		return d.PowerFailKeeping(1, rng)
	}},
}

// A crashing is a script on a disk whose every mutating call is where the machine
// stops, in one way of the crashes, on a copy of the disk: the script itself goes on,
// so that n crashes take the time of n, not of all that leads to each.
type crashing struct {
	*world
	way     int
	seed    int64 // what befalls the copies is drawn from it
	changes int   // mutating calls of the script so far
	crashes int   // of all copies
	again   int   // each so many mutating calls of a recovery it crashes too
	calls   int   // mutating calls of recoveries
}

// until runs the script until it has made so many mutating calls.
func (c *crashing) until(changes int) {
	c.disk.Before(func(op logtest.Op, _ string) {
		if op&logtest.Mutate == 0 {
			return
		}
		c.changes++
		c.crash(c.world, crashes[c.way], nil)
	})
	_, err := c.world.open()
	require.NoError(c.t, err)
	for c.changes < changes {
		require.NoError(c.t, c.step())
	}
	c.disk.Before(nil)
	c.check(done)
	require.NoError(c.t, c.log.Close())
	require.Empty(c.t, c.disk.Handles())
}

// crash stops a copy of a world, opens the log there, and compares. Within the
// recovery it crashes again, in another way. It tells whether a loss was reported.
func (c *crashing) crash(from *world, how crash, before []string) bool {
	c.crashes++
	where := append(before, how.name)
	seed := c.seed + int64(c.crashes)
	copied, err := from.disk.Clone(".", log.NewMemFS())
	require.NoError(c.t, err)
	w := from.on(copied, place{c.t, fmt.Sprintf("change %d, %q", c.changes, where)}, seed)
	require.NoError(w.t, how.run(w.disk, w.rng))
	var again []bool // losses that were reported after crashes of the recovery
	if len(before) == 0 {
		w.disk.Before(func(op logtest.Op, _ string) {
			if op&logtest.Mutate == 0 {
				return
			}
			if c.calls++; c.calls%c.again == 0 {
				again = append(again, c.crash(w, crashes[(c.way+c.calls/c.again)%len(crashes)], where))
			}
		})
	}
	lost := w.recovered()
	if c.way > 0 { // else bytes that are torn may be gone after one more crash
		require.NotContains(w.t, again, !lost, "a loss is reported until somebody says that he knows")
	}
	return lost
}

// recovered opens the log after a crash, and again after one more, by which what
// the first one has found must stand. It tells whether a loss was reported.
func (w *world) recovered() bool {
	rec, err := w.open()
	require.NoError(w.t, err)
	w.disk.Before(nil)
	before := *w
	w.check(crashed)
	w.forget()
	if rec.Lost {
		require.NoError(w.t, w.log.Reported())
	}
	w.epoch = max(w.epoch, w.log.LastEpoch(), 0)
	next := [][]func() error{{w.reopen}, {w.append}, {w.append, w.flush}, {w.reopen, w.append}}
	n := w.rng.Intn(len(next))
	for _, call := range next[n] {
		require.NoError(w.t, call())
	}
	w.check(done)
	w.forget()
	if n == 0 && before.cutTo >= 0 && w.start == before.start {
		w.entries = before.entries // nothing was written behind the cut, which may come to nothing now
	}
	w.disk.Fail(logtest.ErrCrashed)
	_ = w.log.Close()
	require.NoError(w.t, w.disk.PowerFail(nil))
	second, err := w.open()
	require.NoError(w.t, err)
	require.False(w.t, second.Lost)
	w.check(crashed)
	require.NoError(w.t, w.log.Close())
	require.Empty(w.t, w.disk.Handles())
	return rec.Lost
}

func TestLogSurvivesACrashAtEveryCallOfALongScript(t *testing.T) {
	eachSeed(t, 1, func(t *testing.T, seed int64) {
		for way, how := range crashes {
			t.Run(how.name, func(t *testing.T) {
				t.Parallel()
				c := &crashing{world: newWorld(t, seed), way: way, seed: seed + int64(way)<<32, again: 8}
				c.until(share(2000))
				t.Logf("%d crashes at %d changes of the disk", c.crashes, c.changes)
			})
		}
	})
}

// One recovery dies, and the power fails during the next. The third must still report the cut.
func TestRecoveryReportsALossAfterACrashAndAPowerCut(t *testing.T) {
	torn := logtest.NewDisk(log.NewMemFS())
	l := open(t, torn, "d", log.Config{ZerosAhead: -1})
	appendTo(t, l, 1, "kept")
	require.NoError(t, l.Close())
	f, err := torn.Open("d/00000000000000000000.log")
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("the remains of a batch"), size)
	require.NoError(t, err)
	require.NoError(t, f.Sync())

	const calls = 15 // more than a recovery makes
	for n := range calls * calls {
		d, err := torn.Clone("d", log.NewMemFS())
		require.NoError(t, err)
		crashes := []int{1 + n/calls, 1 + n%calls}
		for _, call := range crashes {
			d.Crash(call)
			_, _, err = log.Open(d, "d", log.Config{})
			require.True(t, call < calls || err == nil)
			d.Revive()
		}
		require.NoError(t, d.PowerFail(nil))
		_, recovery, err := log.Open(d, "d", log.Config{})
		require.NoError(t, err)
		require.True(t, recovery.Lost, "crashes at calls %v", crashes)
	}
}
