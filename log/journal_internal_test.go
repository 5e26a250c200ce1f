package log

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/journal"
)

// Most tests of a log with a journal are in log/journal.

func TestJournalMemberStagesOneContiguousEntry(t *testing.T) {
	first, second := &segment{baseOffset: 1}, &segment{baseOffset: 2}
	filler := strings.Repeat("x", journal.MaxEntrySize-2)
	for name, test := range map[string]struct {
		next stagedBatches // appended after "ab" at position 10 of the first segment
		want *stagedBatches
	}{
		"adjacent":        {stagedBatches{first, 12, []byte("c")}, &stagedBatches{first, 10, []byte("abc")}},
		"after a gap":     {stagedBatches{first, 13, []byte("c")}, &stagedBatches{first, 13, []byte("c")}},
		"another segment": {stagedBatches{second, 12, []byte("c")}, &stagedBatches{second, 12, []byte("c")}},
		"largest entry":   {stagedBatches{first, 12, []byte(filler)}, &stagedBatches{first, 10, []byte("ab" + filler)}},
		"too large":       {stagedBatches{first, 12, []byte(filler + "x")}, nil},
	} {
		m := &journalMember{staging: true}
		m.stage(first, 10, []byte("ab"), 0, keepAssignedEpochs)
		m.stage(test.next.segment, test.next.filePos, test.next.data, 0, keepAssignedEpochs)
		require.Equal(t, test.want, m.takeStaged(), name)
		require.Nil(t, m.takeStaged(), name)
	}
}

func TestJournalMemberReusesBufferButNotItsContents(t *testing.T) {
	m, s, data := &journalMember{staging: true}, new(segment), []byte("a")
	var pos, staged int64
	require.Zero(t, testing.AllocsPerRun(1000, func() {
		m.stage(s, pos, data, 0, keepAssignedEpochs)
		pos++
		staged += int64(len(m.staged.data))
		m.takeStaged().release()
	}))
	require.Equal(t, pos, staged)
}

// openJournalMember returns a log that has committed to a journal, and has one unflushed batch.
func openJournalMember(t *testing.T) *Log {
	fsys := journal.FS{FS: NewMemFS()}
	fsys.Journal = journal.New(journal.Config{FS: fsys.FS, Dir: "data", ID: 1})
	fsys.Journal.Enable()
	var logs []*Log
	for _, dir := range []string{"data/a", "data/b"} {
		l, _, err := Open(fsys, dir, Config{})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, l.Close()) })
		logs = append(logs, l)
	}
	for _, l := range slices.Repeat(logs, 8) {
		_, err := l.Flush()
		require.NoError(t, err)
		var batch Builder
		batch.Append(1, nil, []byte("v"), nil)
		_, err = l.Append(1, batch.Build())
		require.NoError(t, err)
	}
	require.NotZero(t, logs[0].journal.committed)
	return logs[0]
}

// Moving the recovery point would also write the log's indexes and producer snapshots.
func TestSyncForJournalMovesFlushedEndButNotRecoveryPoint(t *testing.T) {
	for name, do := range map[string]func(*Log) error{
		"checkpoint of the journal": func(l *Log) error { return l.journal.SyncSegments() },
		"leaving when idle":         func(l *Log) error { return errors.Join(l.Checkpoint(), l.Checkpoint()) },
	} {
		l := openJournalMember(t)
		require.NoError(t, do(l))
		slot, err := readCheckpointSlot(l.fsys, l.dir)
		require.NoError(t, err)
		require.Equal(t, l.End(), slot.flushedEnd, name)
		require.Zero(t, slot.recoveryPoint, name)
	}
}

func TestLogThatLeftJournalKeepsNoStagedBatches(t *testing.T) {
	l := openJournalMember(t)
	require.NoError(t, errors.Join(l.Checkpoint(), l.Checkpoint()))
	l.journal.stage(l.activeSegment, 0, []byte("a"), 0, keepAssignedEpochs)
	require.Nil(t, l.journal.takeStaged())
}

func TestOpenReportsCorruptBatchBetweenFlushedEndAndJournalEntries(t *testing.T) {
	l := openJournalMember(t)
	lagging := l.checkpoint.lastSlot
	lagging.flushedEnd = 0
	require.NoError(t, l.checkpoint.write(lagging))
	_, err := l.activeSegment.file.WriteAt([]byte("damage"), BatchOverhead) // the first batch is not in the journal
	require.NoError(t, err)
	_, _, err = Open(l.fsys, l.dir, Config{})
	require.ErrorIs(t, err, ErrCorrupt)
}
