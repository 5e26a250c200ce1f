package log

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"
)

// WriteFile replaces a file atomically on a MemFS, as on a real disk. An open handle still reads
// the old contents, and unlinked files do not count as used space.
func TestWriteFileReplacesAtomicallyOnMemFS(t *testing.T) {
	m := NewMemFS()
	require.NoError(t, m.MkdirAll("d"))
	require.NoError(t, WriteFile(m, "d/f", 7, 1, []byte("old")))
	old, err := m.Open("d/f")
	require.NoError(t, err)
	require.NoError(t, WriteFile(m, "d/f", 7, 1, []byte("newer")))
	b, err := ReadFile(m, "d/f", 7, 1)
	require.NoError(t, err)
	require.Equal(t, "newer", string(b))
	was := make([]byte, 3)
	_, err = old.ReadAt(was, smallFileHeaderSize)
	require.NoError(t, err)
	require.Equal(t, "old", string(was))
	require.EqualValues(t, smallFileHeaderSize+5, m.Used())

	f, err := m.Open("d/f")
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, 1000), 0)
	require.NoError(t, err)
	require.NoError(t, m.Remove("d/f"))
	require.Zero(t, m.Used())

	require.Error(t, WriteFile(m, "none/f", 7, 1, nil))
	require.NoError(t, m.MkdirAll("d/dir"))
	require.Error(t, WriteFile(m, "d/dir", 7, 1, nil))
	names, err := m.ReadDir("d")
	require.NoError(t, err)
	require.Equal(t, []string{"dir"}, names)
}

func TestReadFileRejectsCorruptOrNewerFile(t *testing.T) {
	fsys := NewMemFS()
	_, err := ReadFile(fsys, "f", 1, 1)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, WriteFile(fsys, "f", 0x10, 2, []byte("payload")))
	got, err := ReadFile(fsys, "f", 0x10, 2)
	require.NoError(t, err)
	require.Equal(t, "payload", string(got))
	_, err = ReadFile(fsys, "f", 0x10, 1)
	require.ErrorIs(t, err, ErrNewer)
	_, err = ReadFile(fsys, "f", 0x11, 2)
	require.ErrorIs(t, err, ErrCorrupt)
	f, err := fsys.Open("f")
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	for at := range size {
		var b [1]byte
		_, err := f.ReadAt(b[:], at)
		require.NoError(t, err)
		for bit := range 8 {
			_, err = f.WriteAt([]byte{b[0] ^ 1<<bit}, at)
			require.NoError(t, err)
			_, err = ReadFile(fsys, "f", 0x10, 2)
			require.Error(t, err, "byte %d bit %d", at, bit)
		}
		_, err = f.WriteAt(b[:], at)
		require.NoError(t, err)
	}
	require.NoError(t, f.Truncate(size-1))
	_, err = ReadFile(fsys, "f", 0x10, 2)
	require.ErrorIs(t, err, ErrCorrupt)
}
