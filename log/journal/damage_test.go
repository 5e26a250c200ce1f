package journal_test

import (
	"fmt"
	"maps"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

const (
	headerSize = 32
	rowSize    = 40
)

func readFile(t testing.TB, fsys log.FS, name string) []byte {
	f, err := fsys.Open(name)
	require.NoError(t, err)
	defer f.Close()
	size, err := f.Size()
	require.NoError(t, err)
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	require.NoError(t, err)
	return b
}

func writeFile(t testing.TB, fsys log.FS, name string, b []byte) {
	f, err := fsys.Create(name)
	require.NoError(t, err)
	defer f.Close()
	_, err = f.WriteAt(b, 0)
	require.NoError(t, err)
}

// A crashedJournal is a disk after a power failure, with six frames of equal size, each with one
// entry, for logs 0, 1, 2, 0, 1, 2. The state file records the first three as committed.
type crashedJournal struct {
	*broker
	crashed   *logtest.Disk
	want      []logState
	frameSize int
}

func newCrashedJournal(t testing.TB) crashedJournal {
	b := newBroker(t, 3, 0, journal.Config{})
	b.writeRounds(6)
	require.NoError(t, b.maintain(time.Second))
	b.writeRounds(1)
	var batch log.Builder
	batch.Append(1, []byte("k"), []byte("10"), nil)
	return crashedJournal{b, b.afterPowerFailure(nil), b.states(), headerSize + rowSize + len(batch.Build())}
}

// outcome restarts from a damaged copy of the disk, and returns one letter per log: intact (.),
// reporting a loss (L) or corrupt (C). It checks that Verify agrees, and that no loss is silent.
func (c crashedJournal) outcome(damage func(*logtest.Disk)) string {
	disk := clone(c.t, c.crashed)
	damage(disk)
	viewed := readLogs(c.t, disk, len(c.want), log.View)
	var verified []bool
	for i := range c.want {
		report, err := log.Verify(disk, logDir(i))
		require.NoError(c.t, err)
		verified = append(verified, len(report.Damage) == 0)
	}
	letters := ""
	for i, got := range readLogs(c.t, disk, len(c.want), log.Open) {
		require.Equal(c.t, got.corrupt || got.lost, viewed[i].corrupt || viewed[i].lost)
		require.Equal(c.t, !got.corrupt, verified[i])
		require.Subset(c.t, c.want[i].records, got.records)
		switch {
		case got.corrupt:
			letters += "C"
		case got.lost:
			letters += "L"
		default:
			require.Equal(c.t, c.want[i], got)
			letters += "."
		}
	}
	return letters
}

func TestFlippedBitInFrameAffectsOnlyLogsThatMayHaveLostRecords(t *testing.T) {
	c := newCrashedJournal(t)
	for at := 0; at < 6*c.frameSize+2*headerSize; at += 21 - sample.Of(20) {
		frame, inData := at/c.frameSize, at%c.frameSize >= headerSize+rowSize
		var want string
		switch {
		case at >= 6*c.frameSize+headerSize:
			want = "..."
		case frame == 6, frame == 5 && !inData: // the end mark, or what may be a torn header
			want = "LLL"
		case frame == 5:
			want = "..L"
		case inData:
			want = []string{"C..", ".C.", "..C"}[frame%3]
		default:
			want = "CCC"
		}
		got := c.outcome(func(d *logtest.Disk) { require.NoError(t, d.FlipBit(firstGeneration, int64(at), uint(at%8))) })
		require.Equal(t, want, got, "byte %d, in frame %d", at, frame)
	}
}

func TestShortenedJournalIsDamagedBelowCommittedPosition(t *testing.T) {
	c := newCrashedJournal(t)
	whole := readFile(t, c.crashed, firstGeneration)
	for size := 0; size < 6*c.frameSize+headerSize; size += 21 - sample.Of(20) {
		for name, content := range map[string][]byte{"cut": whole[:size], "zeroed": append(whole[:size:size], make([]byte, 1000)...)} {
			got := c.outcome(func(d *logtest.Disk) { writeFile(t, d, firstGeneration, content) })
			if size < 3*c.frameSize-2 { // a batch may end in a zero
				require.Contains(t, got, "C", "%s at %d", name, size)
			}
		}
	}
}

func TestEmptiedJournalIsDamagedEvenInItsFirstSecond(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	c := crashedJournal{broker: b, crashed: b.afterPowerFailure(nil), want: b.states()}
	require.Equal(t, "CCC", c.outcome(func(d *logtest.Disk) { writeFile(t, d, firstGeneration, nil) }))
}

func TestLostJournalFileMakesEveryMemberCorrupt(t *testing.T) {
	c := newCrashedJournal(t)
	for _, name := range []string{stateFile, firstGeneration} {
		require.Equal(t, "CCC", c.outcome(func(d *logtest.Disk) { require.NoError(t, d.Remove(name)) }), name)
		require.Equal(t, "CCC", c.outcome(func(d *logtest.Disk) { writeFile(t, d, name, nil) }), name)
		require.Equal(t, "CCC", c.outcome(func(d *logtest.Disk) {
			d.Inject(logtest.Fault{Op: logtest.Read, Name: name[len(dataDir)+1:], Every: 1, Err: syscall.EIO})
		}), name)
	}
	require.Equal(t, "CCC", c.outcome(func(d *logtest.Disk) {
		require.NoError(t, d.Remove(stateFile))
		require.NoError(t, d.Remove(firstGeneration))
	}))
	for at := range int64(len(readFile(t, c.crashed, stateFile))) {
		if at%int64(21-sample.Of(20)) == 0 {
			require.Equal(t, "CCC", c.outcome(func(d *logtest.Disk) { require.NoError(t, d.FlipBit(stateFile, at, 1)) }), at)
		}
	}
}

func TestLossOfAnyFileOfMemberIsHarmlessOrReported(t *testing.T) {
	c := newCrashedJournal(t)
	for _, name := range listDir(t, c.crashed, logDir(1)) {
		require.Equal(t, ".C.", c.outcome(func(d *logtest.Disk) { require.NoError(t, d.Remove(logDir(1)+"/"+name)) }), name)
	}
	for _, at := range []int64{20, 70, 512 + 20, 512 + 70} {
		require.Equal(t, "...", c.outcome(func(d *logtest.Disk) { require.NoError(t, d.FlipBit(logDir(1)+"/flushed", at, 0)) }), at)
	}
}

// The flush checkpoint may lag far behind, but the journal proves that the earlier batches existed.
func TestCorruptBatchBelowJournalEntryIsNotTakenForTornTail(t *testing.T) {
	c := newCrashedJournal(t)
	require.Equal(t, ".C.", c.outcome(func(d *logtest.Disk) { require.NoError(t, d.FlipBit(logDir(1)+"/00000000000000000000.log", 100, 0)) }))
}

func TestInvalidEndOfOlderGenerationIsDamage(t *testing.T) {
	c := newCrashedJournal(t)
	c.disk.Before(func(op logtest.Op, name string) { // one more frame goes to the older generation
		if op == logtest.Rename && c.logs[0].End() == 7 {
			require.NoError(t, c.write(0, 0))
		}
	})
	c.now = c.now.Add(time.Hour)
	_, err := c.journal.Maintain(c.now)
	require.NoError(t, err)
	require.NoError(t, c.write(1, 0))
	c.crashed, c.want = c.afterPowerFailure(nil), c.states()
	require.Equal(t, "...", c.outcome(func(*logtest.Disk) {}))
	require.Equal(t, "CCC", c.outcome(func(d *logtest.Disk) { require.NoError(t, d.FlipBit(firstGeneration, int64(6*c.frameSize+5), 0)) }))
}

func TestFrameBeforeTornOneCountsAsCommitted(t *testing.T) {
	c := newCrashedJournal(t)
	require.Equal(t, "LCL", c.outcome(func(d *logtest.Disk) {
		require.NoError(t, d.FlipBit(firstGeneration, int64(5*c.frameSize+5), 0))
		require.NoError(t, d.FlipBit(firstGeneration, int64(5*c.frameSize-5), 0))
	}))
}

func TestCorruptEntryIsTakenFromSegmentThatHasIt(t *testing.T) {
	c := newCrashedJournal(t)
	c.crashed = clone(t, c.disk) // only the process has died
	require.Equal(t, "...", c.outcome(func(d *logtest.Disk) { require.NoError(t, d.FlipBit(firstGeneration, headerSize+rowSize+9, 0)) }))
}

func TestRepairKeepsEveryRecordThatDamagedJournalStillHas(t *testing.T) {
	c := newCrashedJournal(t)
	for name, test := range map[string]struct {
		file string
		at   int
		lost []log.Offset // of log 0
	}{
		"state file":             {stateFile, 20, nil},
		"header of another log":  {firstGeneration, c.frameSize + 5, nil},
		"header of the same log": {firstGeneration, 5, []log.Offset{5, 6}},
	} {
		for _, restarted := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", restarted ", restarted), func(t *testing.T) {
				disk := clone(t, c.crashed)
				require.NoError(t, disk.FlipBit(test.file, int64(test.at), 0))
				if restarted {
					require.True(t, c.restart(disk)[0].corrupt)
				}
				var done log.Repairs
				points := crashPointsOf(t, disk, func() {
					var err error
					done, err = log.Repair(disk, logDir(0), log.Config{})
					require.NoError(t, err)
				})
				want := logState{records: maps.Clone(c.want[0].records), flushed: done.End, lost: true}
				for _, offset := range test.lost {
					delete(want.records, offset)
				}
				require.Equal(t, want, readLogs(t, disk, 1, log.Open)[0])
				for _, p := range points {
					require.NoError(t, p.disk.PowerFail(nil))
					if got := readLogs(t, p.disk, 1, log.Open)[0]; !got.corrupt {
						require.Equal(t, want, got, "crash %s", p.call)
					}
				}
				if test.lost != nil {
					require.Len(t, done.Aside, 1, "the record after the gap is kept in a file")
				}
			})
		}
	}
}

func TestSyncThatLiesIsDetected(t *testing.T) {
	for name, test := range map[string]struct {
		file string
		then func(*broker) error
	}{
		"journal": {"__journal.*.?", func(b *broker) error { return b.maintain(time.Second) }},
		"segment": {"*.log", (*broker).checkpoint},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBusyBroker(t, journal.Config{})
			b.disk.Lie(test.file)
			b.writeRounds(1)
			require.NoError(t, test.then(b))
			for _, got := range b.restart(b.afterPowerFailure(nil)) {
				require.True(t, got.corrupt)
			}
		})
	}
}

func TestSyncThatLiesDuringCheckpointOrReplayIsDetected(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	disk := b.afterPowerFailure(nil)
	disk.Lie("*.log")
	require.NoError(t, replayAll(disk))
	require.NoError(t, disk.PowerFail(nil))
	require.True(t, b.restart(disk)[0].corrupt)

	require.NoError(t, b.maintain(0))
	_, err := b.journal.Maintain(b.now.Add(time.Minute)) // begins the checkpoint
	require.NoError(t, err)
	b.disk.Lie("__journal.*.?")
	b.writeRounds(1)
	_, err = b.journal.Maintain(b.now.Add(time.Minute + time.Second))
	require.NoError(t, err)
	require.True(t, b.restart(b.afterPowerFailure(nil))[2].corrupt)
}

func TestRepairOfMemberWithoutSegmentsReusesNoOffset(t *testing.T) {
	c := newCrashedJournal(t)
	require.NoError(t, c.crashed.Remove(logDir(0)+"/00000000000000000000.log"))
	done, err := log.Repair(c.crashed, logDir(0), log.Config{})
	require.NoError(t, err)
	require.Equal(t, c.want[0].flushed, done.End)
	require.False(t, isMember(t, c.crashed, 0))
}

// FuzzReplay replaces a generation with arbitrary bytes. Replay must not panic, invent a record or
// lose one silently.
func FuzzReplay(f *testing.F) {
	c := newCrashedJournal(f)
	f.Add(readFile(f, c.crashed, firstGeneration)[:6*c.frameSize+headerSize])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, content []byte) {
		c.t = t
		c.outcome(func(d *logtest.Disk) { writeFile(t, d, firstGeneration, content) })
	})
}
