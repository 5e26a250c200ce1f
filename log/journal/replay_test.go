package journal_test

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

var (
	oneLive = state{First: 1, Last: 1}
	twoLive = state{First: 1, Last: 2}
)

func damageOf(file string, at int64, reason string) *journal.Damage {
	return &journal.Damage{File: filepath.Base(file), At: at, Reason: reason}
}

func invalidFrame(file string, at int64) *journal.Damage {
	return damageOf(file, at, "a committed frame is missing or invalid")
}

func corruptEntry(file string, at int64) *journal.Damage {
	return damageOf(file, at, "a committed entry is corrupt")
}

func replay(t *testing.T, disk *logtest.Disk) journal.Result {
	result, err := journal.FS{FS: disk}.Replay(logDir(0), member, 0, false)
	require.NoError(t, err)
	require.Empty(t, disk.Handles())
	return result
}

// segmentText returns the contents of a segment, with a dot for each zero.
func segmentText(t *testing.T, fsys log.FS, base int64) string {
	return strings.ReplaceAll(string(readFile(t, fsys, segmentFile(base))), "\x00", ".")
}

func TestReplayDistinguishesTornWritesFromDamage(t *testing.T) {
	const size = frameOverhead + 1 // of a frame with one letter
	a, b, c := intactAt(0, "a"), intactAt(1, "b"), intactAt(2, "c")
	badB, badC := corruptAt(1, "b"), corruptAt(2, "c")
	first := gen(1).frame(a)
	for name, test := range map[string]struct {
		disk     *logtest.Disk
		restored string
		torn     bool
		damage   *journal.Damage
	}{
		"empty":                   {disk: storedJournal(t, oneLive, gen(1).endMark())},
		"entry of another member": {disk: storedJournal(t, oneLive, gen(1).frame(a, entry{member: 2, data: "xyz"}, b).endMark()), restored: "ab"},
		"two generations":         {disk: storedJournal(t, state{1, 2, size, size}, first.endMark(), gen(2).frame(b).endMark()), restored: "ab"},
		"retired generation":      {disk: storedJournal(t, state{First: 2, Last: 2}, first, gen(2).frame(b).endMark()), restored: ".b"},

		"no end mark":                    {storedJournal(t, oneLive, first), "a", true, nil},
		"torn first header":              {storedJournal(t, oneLive, gen(1).tornHeader()), "", true, nil},
		"file ends in a table":           {storedJournal(t, oneLive, first.frame(b).cut(2)), "a", true, nil},
		"file ends in the data":          {storedJournal(t, oneLive, first.frame(b).cut(1)), "a", true, nil},
		"corrupt entries in last frame":  {storedJournal(t, oneLive, first.frame(badB, badC).endMark()), "a", true, nil},
		"no valid header after the last": {storedJournal(t, oneLive, first.frame(badB).zeros(1).tornHeader()), "a", true, nil},
		"next generation is still empty": {storedJournal(t, twoLive, first.frame(badB), gen(2).endMark()), "a", true, nil},
		"next generation is torn":        {storedJournal(t, twoLive, first.endMark(), gen(2).tornHeader()), "a", true, nil},

		"corrupt entries before last frame": {
			storedJournal(t, oneLive, gen(1).frame(corruptAt(0, "a")).frame(badB).frame(c).endMark()),
			"..c", false, corruptEntry(firstGeneration, size-1),
		},
		"corrupt entry at committed position": {
			storedJournal(t, state{1, 2, 0, size}, first.endMark(), gen(2).frame(badB).endMark()),
			"a", false, corruptEntry(secondGeneration, size-1),
		},
		"corrupt entry before torn frame": {
			storedJournal(t, oneLive, first.frame(badB).zeros(size).endMark().tornHeader()),
			"a", true, corruptEntry(firstGeneration, 2*size-1),
		},
		"end mark below committed position": {
			storedJournal(t, state{1, 2, 0, 2 * size}, first.endMark(), gen(2).frame(b).endMark()),
			"ab", false, invalidFrame(secondGeneration, size),
		},
		"older generation without end mark": {
			storedJournal(t, twoLive, first, gen(2).frame(b).endMark()),
			"ab", false, invalidFrame(firstGeneration, size),
		},
		"two gaps": {
			storedJournal(t, oneLive, gen(1).zeros(1).frame(a).zeros(9).frame(c).endMark()),
			"a.c", false, invalidFrame(firstGeneration, 0),
		},
		"frame after end mark": {
			storedJournal(t, oneLive, first.endMark().frame(c).endMark()),
			"a.c", false, invalidFrame(firstGeneration, size),
		},
		"frame within the table of an invalid header": {
			storedJournal(t, oneLive, first.zeros(2).tornHeader().frame(c).endMark()),
			"a.c", false, invalidFrame(firstGeneration, size),
		},
		"file shorter than an end mark": {
			storedJournal(t, oneLive, gen(1).endMark().cut(1)),
			"", true, invalidFrame(firstGeneration, 0),
		},
		"missing generation": {
			storedJournal(t, twoLive, gen(2).frame(b).endMark()),
			".b", false, damageOf(firstGeneration, 0, "missing"),
		},
		"missing state file": {
			storedJournal(t, state{}, gen(7).frame(a).endMark(), gen(8).frame(b).endMark()),
			"ab", false, damageOf(stateFile, 0, "missing"),
		},
		"missing state file, and a foreign file": {
			storedJournal(t, state{}, gen(8).frame(a).endMark(), generation{number: 7}.frame(b)),
			"a", false, damageOf(stateFile, 0, "missing"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			want := journal.Result{End: int64(len(test.restored)), Torn: test.torn, Damage: test.damage}
			view, previewed, err := journal.FS{FS: test.disk}.Preview(logDir(0), member, 0)
			require.NoError(t, err)
			require.Equal(t, want, previewed)
			require.Equal(t, test.restored, segmentText(t, view, 0))
			require.Zero(t, test.disk.Mutations())

			require.Equal(t, want, replay(t, test.disk))
			require.Equal(t, test.restored, segmentText(t, test.disk, 0))
		})
	}
}

func TestReplayValidatesFrameWithCorrectChecksum(t *testing.T) {
	const largest = maxFrameSize - headerSize - 2*rowSize - 1
	for name, test := range map[string]struct {
		generation generation
		other      entry // shares the frame with a valid entry
		valid      bool
	}{
		"highest position":   {gen(1), entry{pos: 1 << 31, data: "x"}, true},
		"position too high":  {gen(1), entry{pos: 1<<31 + 1, data: "x"}, false},
		"negative position":  {gen(1), entry{pos: -1, data: "x"}, false},
		"negative segment":   {gen(1), entry{segment: -1, data: "x"}, false},
		"empty entry":        {gen(1), entry{}, false},
		"sizes disagree":     {gen(1), entry{data: "x", sizeError: 1}, false},
		"largest frame":      {gen(1), entry{data: strings.Repeat("x", largest)}, true},
		"frame too large":    {gen(1), entry{data: strings.Repeat("x", largest+1)}, false},
		"another generation": {gen(3), entry{data: "x"}, false},
		"another journal":    {generation{magic: gen(1).magic, number: 1}, entry{data: "x"}, false},
		"another magic":      {generation{journal: journalID, number: 1}, entry{data: "x"}, false},
	} {
		disk := storedJournal(t, oneLive, test.generation.frame(intactAt(0, "a"), test.other))
		require.Equal(t, test.valid, replay(t, disk).End == 1, name)
	}
}

func TestReplaySearchesForNextFrameWithinSizeOfFrame(t *testing.T) {
	for gap, want := range map[int]journal.Result{
		maxFrameSize:              {End: 1, Torn: true, Damage: invalidFrame(firstGeneration, 0)},
		maxFrameSize + headerSize: {Torn: true},
	} {
		disk := storedJournal(t, oneLive, gen(1).zeros(gap).frame(intactAt(0, "a")))
		reads := countCalls(disk, logtest.Read, generationFiles, func() { require.Equal(t, want, replay(t, disk)) })
		require.Less(t, reads, 30, "the search runs in memory")
	}
}

func TestReplayValidatesStateFile(t *testing.T) {
	for name, test := range map[string]struct {
		magic   uint32
		payload []byte
		reason  string
	}{
		"another magic":           {stateMagic + 1, encode(oneLive), "bad checksum"},
		"no payload":              {stateMagic, nil, "invalid fields"},
		"long payload":            {stateMagic, encode(oneLive, byte(0)), "invalid fields"},
		"three generations":       {stateMagic, encode(state{First: 1, Last: 3}), "invalid fields"},
		"generations wrap around": {stateMagic, encode(state{First: -1, Last: 0}), "invalid fields"},
	} {
		disk := storedJournal(t, state{})
		require.NoError(t, log.WriteFile(disk, stateFile, test.magic, 1, test.payload))
		damage := replay(t, disk).Damage
		require.EqualError(t, damage, filepath.Base(stateFile)+" at byte 0: "+test.reason, name)
		require.ErrorIs(t, damage, log.ErrCorrupt)
	}
}

func TestReplayRereadsJournalUntilDamageRepeats(t *testing.T) {
	for name, test := range map[string]struct {
		state      state
		nth, every int // the attempts in which the state file is unreadable
		attempts   int
		damaged    bool
	}{
		"no damage":        {oneLive, 9, 0, 1, false},
		"transient damage": {oneLive, 1, 0, 2, false},
		"permanent damage": {oneLive, 1, 1, 2, true},
		"changing damage":  {state{}, 1, 2, 5, true},
	} {
		disk, file := storedJournal(t, test.state, gen(1).endMark()), filepath.Base(stateFile)
		disk.Inject(logtest.Fault{Op: logtest.Open, Name: file, Nth: test.nth, Every: test.every, Err: syscall.EIO})
		attempts := countCalls(disk, logtest.Open, file, func() { require.Equal(t, test.damaged, replay(t, disk).Damage != nil, name) })
		require.Equal(t, test.attempts, attempts, name)
	}
}

func TestReplayDoesNotMistakeDiskErrorForLoss(t *testing.T) {
	g := gen(1).frame(intactAt(0, "a")).zeros(9).frame(intactAt(2, "c"), corruptAt(3, "d")).endMark()
	const ops = logtest.Open | logtest.Read | logtest.Write
	for _, s := range []state{oneLive, {}} {
		disk := storedJournal(t, s, g)
		var want journal.Result
		for n := range countCalls(disk, ops, "*", func() { want = replay(t, disk) }) {
			disk := storedJournal(t, s, g)
			disk.FailNth(ops, n+1, errDisk)
			got, err := journal.FS{FS: disk}.Replay(logDir(0), member, 0, false)
			if !errors.Is(err, errDisk) {
				require.Equal(t, want, got, "call %d", n+1)
				require.Equal(t, "a.c", segmentText(t, disk, 0), "call %d", n+1)
			}
			require.Empty(t, disk.Handles())
		}
	}
}

func TestReplayFallsBackToSegmentIfJournalIsLostAfterScan(t *testing.T) {
	for name, lose := range map[string]func(*logtest.Disk){
		"removed": func(d *logtest.Disk) { require.NoError(t, d.Remove(firstGeneration)) },
		"emptied": func(d *logtest.Disk) { writeFile(t, d, firstGeneration, nil) },
		"unreadable": func(d *logtest.Disk) {
			d.Inject(logtest.Fault{Op: logtest.Read, Name: generationFiles, Every: 1, Err: syscall.EIO})
		},
	} {
		disk := storedJournal(t, oneLive, gen(1).frame(intactAt(0, "a"), intactAt(1, "b")).endMark())
		writeFile(t, disk, segmentFile(0), []byte("a"))
		fsys := journal.FS{FS: disk, Cache: journal.NewCache()}
		require.False(t, fsys.Cache.Needed(dataDir, journalID))
		_, _, err := fsys.Preview(logDir(0), member, 0)
		require.NoError(t, err)
		require.True(t, fsys.Cache.Needed(dataDir, journalID))

		lose(disk)
		got, err := fsys.Replay(logDir(0), member, 0, false)
		require.NoError(t, err, name)
		require.Equal(t, journal.Result{End: 1, Torn: true}, got, name)
		require.Equal(t, "a", segmentText(t, disk, 0), name)
	}
}

func TestReplayWritesUnsyncedEntriesToTheirSegments(t *testing.T) {
	g := gen(1).frame(intactAt(0, "a"), intactAt(1, "b"), intactAt(3, "d"), intactAt(0, "e").inSegment(100)).endMark()
	for sync, wantSyncs := range map[bool]int{false: 0, true: 2} {
		disk := storedJournal(t, oneLive, g)
		require.Equal(t, wantSyncs, countCalls(disk, logtest.Sync, "*.log", func() {
			got, err := journal.FS{FS: disk}.Replay(logDir(0), member, 1, sync)
			require.NoError(t, err)
			require.Equal(t, journal.Result{End: 101}, got)
		}))
		require.Equal(t, ".b.d", segmentText(t, disk, 0))
		require.Equal(t, "e", segmentText(t, disk, 100))
	}
}

func TestReplayMergesAdjacentEntriesUpToOneMiB(t *testing.T) {
	for size, writes := range map[int]int{1<<20 - 1: 1, 1 << 20: 2} {
		large := intactAt(5, strings.Repeat("a", size))
		disk := storedJournal(t, oneLive, gen(1).frame(large, intactAt(int64(size+5), "b"), intactAt(int64(size+9), "c")))
		require.Equal(t, writes+1, countCalls(disk, logtest.Write, "*.log", func() { replay(t, disk) }))
	}
}

func TestReplayReportsEndOfMissingSegment(t *testing.T) {
	older := gen(1).frame(intactAt(0, "a"), intactAt(0, "b").inSegment(50)).endMark()
	newer := gen(2).frame(intactAt(1, "c").inSegment(50)).endMark()
	disk := storedJournal(t, twoLive, older, newer)
	require.Equal(t, journal.Result{End: 52, Damage: damageOf(segmentFile(50), 0, "missing")}, replay(t, disk))
	require.Equal(t, "a", segmentText(t, disk, 0))

	older = gen(1).frame(intactAt(0, "b").inSegment(50)).endMark()
	require.EqualValues(t, 52, replay(t, storedJournal(t, state{}, older, newer)).End, "without the state file")
}

func TestPreviewReadsLikeReplayedSegment(t *testing.T) {
	for stored, want := range map[string]string{"01": "0abc\x00\x00de", "0123456789": "0abc45de89"} {
		disk := storedJournal(t, oneLive, gen(1).frame(intactAt(1, "abc"), intactAt(6, "de")).endMark())
		writeFile(t, disk, segmentFile(0), []byte(stored))
		view, _, err := journal.FS{FS: disk}.Preview(logDir(0), member, 0)
		require.NoError(t, err)
		require.Equal(t, want, string(readFile(t, view, segmentFile(0))))
		f, err := view.Open(segmentFile(0))
		require.NoError(t, err)
		for pos := range int64(12) {
			for size := 1; size < 12; size++ {
				wantData, gotData := make([]byte, size), bytes.Repeat([]byte("?"), size)
				wantN, wantErr := strings.NewReader(want).ReadAt(wantData, pos)
				gotN, gotErr := f.ReadAt(gotData, pos)
				require.Equal(t, wantData[:wantN], gotData[:gotN], "%d bytes at %d", size, pos)
				require.Equal(t, wantErr, gotErr, "%d bytes at %d", size, pos)
			}
		}

		disk.Fail(errDisk)
		_, err = f.ReadAt(make([]byte, 1), 0)
		require.ErrorIs(t, err, errDisk)
		_, err = view.Open(segmentFile(0))
		require.ErrorIs(t, err, errDisk)
	}
}

func TestIDsRecognizesOnlyFilesOfJournals(t *testing.T) {
	require.Equal(t, []uint64{1, 2, 0x1D}, journal.IDs([]string{
		"__journal.0000000000000001", "__journal.0000000000000001.0", "__journal.0000000000000002.tmp",
		"__journal.0000000000000003.2", "__journal.000000000000001d.1", "__journal.4", "__journal.x", "t-0",
	}))
}
