package log

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Most tests of the write buffer are in log/journal.

func newBufferedFile(t *testing.T, written, buffered string) *bufferedFile {
	file, err := NewMemFS().Create("segment")
	require.NoError(t, err)
	_, err = file.WriteAt([]byte(written), 0)
	require.NoError(t, err)
	f := &bufferedFile{File: file, log: new(Log), segment: new(segment)}
	f.log.state.writeBuffer = writeBuffer{segment: f.segment, filePos: int64(len(written)), data: new([]byte(buffered))}
	return f
}

func TestJournalMembersFileReadsLikeOneWithItsBufferWritten(t *testing.T) {
	f, whole := newBufferedFile(t, "abc", "def"), strings.NewReader("abcdef")
	for pos := range int64(9) {
		for size := 1; size < 9; size++ {
			got, want := make([]byte, size), make([]byte, size)
			n, err := f.ReadAt(got, pos)
			wantN, wantErr := whole.ReadAt(want, pos)
			require.Equal(t, string(want[:wantN]), string(got[:n]), "%d bytes at %d", size, pos)
			require.Equal(t, wantErr, err, "%d bytes at %d", size, pos)
		}
	}
}

func TestJournalMembersFileBlamesCloseForDiscardedBuffer(t *testing.T) {
	f := newBufferedFile(t, "abc", "")
	_, err := f.ReadAt(make([]byte, 4), 0)
	require.ErrorIs(t, err, io.EOF)

	f.log.state.closed = true
	_, err = f.ReadAt(make([]byte, 4), 0)
	require.ErrorIs(t, err, ErrClosed, "a short read would count as corruption")
	_, err = f.ReadAt(make([]byte, 3), 0)
	require.NoError(t, err)
}
