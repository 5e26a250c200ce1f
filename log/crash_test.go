package log_test

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// recoverRepeatedly reopens the log after a crash. It then crashes and reopens the log again, which
// must give the same result.
func (m *logModel) recoverRepeatedly(mode string) {
	t := m.t
	if m.log != nil {
		_ = m.log.Close() // the crashed process's handles must be harmless
	}
	switch mode {
	case "killed":
		m.disk.Revive()
	case "all unsynced lost":
		require.NoError(t, m.disk.PowerFail(nil))
	default:
		require.NoError(t, m.disk.PowerFail(m.rng))
	}
	rec, err := m.open()
	require.NoError(t, err)
	if rec.Lost {
		require.NoError(t, m.log.Reported())
	}
	before := *m
	m.checkLogMatches(lastCallCrashed)

	m.disk.Fail(logtest.ErrCrashed)
	_ = m.log.Close()
	if mode == "killed" {
		m.disk.Revive()
	} else {
		require.NoError(t, m.disk.PowerFail(nil)) // everything that recovery calls flushed must be durable
	}
	rec, err = m.open()
	require.NoError(t, err)
	require.False(t, rec.Lost)
	m.checkLogMatches(lastCallSucceeded)

	if mode == "killed" {
		// A power failure may still undo an interrupted truncation, but must change nothing else.
		m.disk.Fail(logtest.ErrCrashed)
		_ = m.log.Close()
		require.NoError(t, m.disk.PowerFail(nil))
		_, err := m.open()
		require.NoError(t, err)
		if before.pendingTruncateOffset >= 0 && m.startOffset == before.startOffset {
			m.batches = before.batches
			m.clearPendingEffects()
		}
		m.checkLogMatches(lastCallCrashed)
	}
	m.clearPendingEffects()
	m.epoch = max(m.epoch, m.log.LastEpoch(), 0)
}

var crashModes = []string{"killed", "all unsynced lost", "some unsynced lost"}

// runUntilCrash runs up to the given number of steps, with a crash at the disk's n-th mutation. It
// then recovers and runs some more steps. It reports whether the crash occurred.
func (m *logModel) runUntilCrash(steps, n int, mode string) bool {
	m.disk.Crash(n)
	for i := 0; ; i++ {
		if i == steps {
			m.disk.Revive()
			return false
		}
		if m.log == nil {
			if _, err := m.open(); err != nil {
				require.ErrorIs(m.t, err, logtest.ErrCrashed)
				break
			}
		}
		if err := m.runRandomAction(); err != nil {
			require.ErrorIs(m.t, err, logtest.ErrCrashed)
			break
		}
	}
	m.recoverRepeatedly(mode)
	for range 30 {
		require.NoError(m.t, m.runRandomAction())
	}
	m.checkLogMatches(lastCallSucceeded)
	return true
}

func TestLogSurvivesCrashAtEveryDiskMutation(t *testing.T) {
	sample.Heavy(t)
	for _, mode := range crashModes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			for seed := range int64(4) {
				for n := 1; ; n++ {
					m, steps := newAppendPreallocModel(t, seed), repetitionsToRun(150)
					if seed == 3 {
						m, steps = newFlushPreallocModel(t, seed), repetitionsToRun(100)
					}
					ok := t.Run(fmt.Sprintf("seed %d, change %d", seed, n), func(t *testing.T) {
						m.t = t
						if !m.runUntilCrash(steps, n, mode) {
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
	sample.SkipInPlainRun(t) // keeps the race detector
	forEachSeed(t, repetitionsToRun(300), func(t *testing.T, seed int64) {
		t.Parallel()
		m := newAppendPreallocModel(t, seed)
		if seed%2 == 1 {
			m = newFlushPreallocModel(t, seed)
		}
		for range 8 {
			m.runUntilCrash(200, 1+m.rng.Intn(120), crashModes[m.rng.Intn(3)])
		}
		require.NoError(t, m.log.Close())
	})
}

func TestOpenRecoversAfterCrashDuringOpen(t *testing.T) {
	m := newFlushPreallocModel(t, 1)
	_, err := m.open()
	require.NoError(t, err)
	for range 60 {
		require.NoError(t, m.runRandomAction())
	}
	require.NoError(t, m.flush())
	for n := 1; ; n++ {
		m.disk.Fail(logtest.ErrCrashed)
		_ = m.log.Close()
		require.NoError(t, m.disk.PowerFail(m.rng))
		m.disk.Crash(n)
		if _, err := m.open(); err == nil {
			m.disk.Revive()
			break
		} else if !errors.Is(err, logtest.ErrCrashed) || errors.Is(err, fs.ErrNotExist) {
			require.NoError(t, err)
		}
		require.NoError(t, m.disk.PowerFail(m.rng))
		_, err := m.open()
		require.NoError(t, err)
		m.checkLogMatches(lastCallCrashed)
	}
}

// A process that crashes while creating directories leaves unsynced entries. The next process finds
// that the directories exist, and must still sync them.
func TestDirectoryIsDurableAfterLockOrFirstFlush(t *testing.T) {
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

// A crashKind is one way in which a process or a machine can stop. applyDataLoss applies its data
// loss to a disk.
type crashKind struct {
	name          string
	applyDataLoss func(d *logtest.Disk, rng *rand.Rand) error
}

var crashKinds = []crashKind{
	{"process crash", func(d *logtest.Disk, _ *rand.Rand) error {
		d.Fail(logtest.ErrCrashed)
		d.Revive()
		return nil
	}},
	{"power failure loses all unsynced data", func(d *logtest.Disk, _ *rand.Rand) error {
		return d.PowerFail(nil)
	}},
	{"power failure loses half of the unsynced data", func(d *logtest.Disk, rng *rand.Rand) error {
		return d.PowerFailKeeping(0.5, rng)
	}},
	{"power failure only tears last sectors", func(d *logtest.Disk, rng *rand.Rand) error {
		return d.PowerFailKeeping(1, rng)
	}},
}

// A crashTester runs a script and simulates a crash at every mutating call. Each crash happens on a
// clone of the disk while the script continues, so the total time is linear rather than quadratic
// in the length of the script.
type crashTester struct {
	*logModel
	crashKindIndex        int   // index into crashKinds
	seed                  int64 // seeds the randomness of the clones
	diskMutationCount     int   // mutating calls of the script so far
	crashCount            int   // crashes so far, over all clones
	recoveryCrashInterval int   // crash again at every n-th mutating call of a recovery
	recoveryDiskMutations int   // mutating calls of all recoveries so far
}

// runRandomActions runs the script until it has made the given number of mutating calls.
func (c *crashTester) runRandomActions(mutations int) {
	c.disk.Before(func(op logtest.Op, _ string) {
		if op&logtest.Mutate == 0 {
			return
		}
		c.diskMutationCount++
		c.crashAndRecoverDiskClone(c.logModel, crashKinds[c.crashKindIndex], nil)
	})
	_, err := c.logModel.open()
	require.NoError(c.t, err)
	for c.diskMutationCount < mutations {
		require.NoError(c.t, c.runRandomAction())
	}
	c.disk.Before(nil)
	c.checkLogMatches(lastCallSucceeded)
	require.NoError(c.t, c.log.Close())
	require.Empty(c.t, c.disk.Handles())
}

// crashAndRecoverDiskClone crashes a clone of the model's disk, recovers the log there and checks
// it. If earlier is empty, it also crashes clones during that recovery, cycling through crashKinds.
// It reports whether recovery reported a loss.
func (c *crashTester) crashAndRecoverDiskClone(from *logModel, how crashKind, earlier []string) bool {
	c.crashCount++
	history := append(earlier, how.name)
	seed := c.seed + int64(c.crashCount)
	copied, err := from.disk.Clone(".", log.NewMemFS())
	require.NoError(c.t, err)
	m := from.cloneForDisk(copied, prefixingT{c.t, fmt.Sprintf("change %d, %q", c.diskMutationCount, history)}, seed)
	require.NoError(m.t, how.applyDataLoss(m.disk, m.rng))
	var nestedLosses []bool // whether each crash during the recovery led to a reported loss
	if len(earlier) == 0 {
		m.disk.Before(func(op logtest.Op, _ string) {
			if op&logtest.Mutate == 0 {
				return
			}
			if c.recoveryDiskMutations++; c.recoveryDiskMutations%c.recoveryCrashInterval == 0 {
				nestedLosses = append(nestedLosses, c.crashAndRecoverDiskClone(m, crashKinds[(c.crashKindIndex+c.recoveryDiskMutations/c.recoveryCrashInterval)%len(crashKinds)], history))
			}
		})
	}
	lost := m.recoverAndVerify()
	if c.crashKindIndex > 0 { // after a process crash, a power failure may erase the torn bytes
		require.NotContains(m.t, nestedLosses, !lost, "a loss is reported until Reported is called")
	}
	return lost
}

// recoverAndVerify opens the log after a crash, uses it, and checks that the result survives
// another power failure. It reports whether the first recovery reported a loss.
func (m *logModel) recoverAndVerify() bool {
	rec, err := m.open()
	require.NoError(m.t, err)
	m.disk.Before(nil)
	before := *m
	m.checkLogMatches(lastCallCrashed)
	m.clearPendingEffects()
	if rec.Lost {
		require.NoError(m.t, m.log.Reported())
	}
	m.epoch = max(m.epoch, m.log.LastEpoch(), 0)
	next := [][]func() error{{m.reopen}, {m.append}, {m.append, m.flush}, {m.reopen, m.append}}
	n := m.rng.Intn(len(next))
	for _, call := range next[n] {
		require.NoError(m.t, call())
	}
	m.checkLogMatches(lastCallSucceeded)
	m.clearPendingEffects()
	if n == 0 && before.pendingTruncateOffset >= 0 && m.startOffset == before.startOffset {
		m.batches = before.batches // no write followed the interrupted truncation, so it may be undone
	}
	m.disk.Fail(logtest.ErrCrashed)
	_ = m.log.Close()
	require.NoError(m.t, m.disk.PowerFail(nil))
	second, err := m.open()
	require.NoError(m.t, err)
	require.False(m.t, second.Lost)
	m.checkLogMatches(lastCallCrashed)
	require.NoError(m.t, m.log.Close())
	require.Empty(m.t, m.disk.Handles())
	return rec.Lost
}

func TestLogSurvivesCrashAtEveryCallOfLongRandomWorkload(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	forEachSeed(t, 1, func(t *testing.T, seed int64) {
		for kindIndex, how := range crashKinds {
			t.Run(how.name, func(t *testing.T) {
				t.Parallel()
				c := &crashTester{logModel: newLogModel(t, seed), crashKindIndex: kindIndex, seed: seed + int64(kindIndex)<<32, recoveryCrashInterval: 8}
				c.runRandomActions(repetitionsToRun(2000))
				t.Logf("%d crashes at %d changes of the disk", c.crashCount, c.diskMutationCount)
			})
		}
	})
}

// One recovery crashes, and the power fails during the next. The third must still report the loss.
func TestRecoveryReportsLossAfterCrashAndPowerFailure(t *testing.T) {
	torn := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, torn, "d", log.Config{ZerosAhead: -1})
	appendValues(t, l, 1, "kept")
	require.NoError(t, l.Close())
	f, err := torn.Open("d/00000000000000000000.log")
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("the remains of a batch"), size)
	require.NoError(t, err)
	require.NoError(t, f.Sync())

	const calls = 15 // more mutating calls than a recovery makes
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
