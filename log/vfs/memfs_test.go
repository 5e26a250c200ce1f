package vfs_test

import (
	"math/rand"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/vfs"
)

// Random writes and truncations leave pages that are fully written, partly written or absent. The
// file must always read back like a flat byte slice.
func TestMemFSFileMatchesByteArray(t *testing.T) {
	forEachSeed(t, 3, func(t *testing.T, seed int64) {
		rng := rand.New(rand.NewSource(seed))
		f, err := vfs.NewMemFS().Create("file")
		require.NoError(t, err)
		want := []byte{}
		resize := func(n int) {
			if n < len(want) {
				want = want[:n:n]
			}
			want = append(want, make([]byte, n-len(want))...)
		}
		const page = 64 << 10
		sizes := []int{1, 1000, page - 1, page, page + 1, 3*page + 100}
		for range 100 {
			at := []int{0, page, len(want), rng.Intn(4 * page)}[rng.Intn(4)]
			if rng.Intn(5) == 0 {
				require.NoError(t, f.Truncate(int64(at)))
				resize(at)
			} else {
				p := make([]byte, sizes[rng.Intn(len(sizes))])
				rng.Read(p)
				_, err := f.WriteAt(p, int64(at))
				require.NoError(t, err)
				resize(max(len(want), at+len(p)))
				copy(want[at:], p)
				clear(p) // the file must not alias p
			}
			got := make([]byte, len(want))
			if len(got) > 0 {
				_, err = f.ReadAt(got, 0)
				require.NoError(t, err)
			}
			require.Equal(t, want, got)
		}
	})
}

func TestMemFSCreatesListsAndRemovesDirectoryEntries(t *testing.T) {
	fsys := vfs.NewMemFS()
	list := func(dir string) []string {
		names, err := fsys.ReadDir(dir)
		require.NoError(t, err)
		return names
	}
	create := func(name string) {
		_, err := fsys.Create(name)
		require.NoError(t, err)
	}
	require.NoError(t, fsys.MkdirAll("a/b"))
	require.NoError(t, fsys.MkdirAll("a/c"))
	create("a/file")
	create("a/file")
	require.Equal(t, []string{"a"}, list("."))
	require.Equal(t, []string{"b", "c", "file"}, list("a"))
	require.NoError(t, fsys.Rename("a/file", "a/b/moved"))
	require.NoError(t, fsys.Remove("a/c"))
	require.Equal(t, []string{"b"}, list("a"))
	require.Equal(t, []string{"moved"}, list("a/b"))
	require.Error(t, fsys.Remove("a/b"), "it is not empty")
	require.Error(t, fsys.MkdirAll("a/b/moved/d"), "a file is in the way")
	_, err := fsys.ReadDir("a/b/moved/d")
	require.Error(t, err)
	require.NoError(t, fsys.Remove("a/b/moved"))
	require.NoError(t, fsys.Remove("a/b"))
	require.NoError(t, fsys.Remove("a"))
	require.Empty(t, list("."))
}

// forEachSeed runs a randomized test as one subtest per seed.
func forEachSeed(t *testing.T, defaultSeeds int, run func(t *testing.T, seed int64)) {
	sample.Seeds(t, 1, defaultSeeds, func(t *testing.T, seed uint64) { run(t, int64(seed)) })
}

func TestMemFSReplaceStoresFilesOfAnySize(t *testing.T) {
	for _, size := range []int{0, 1, 256 << 10, 256<<10 + 1, 600 << 10} {
		want := make([]byte, size)
		rand.New(rand.NewSource(1)).Read(want)
		fsys := vfs.NewMemFS()
		require.NoError(t, fsys.Replace("file", slices.Clone(want)))
		require.EqualValues(t, size, fsys.Used())

		f, err := fsys.Open("file")
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("more"), int64(size))
		require.NoError(t, err)
		got := make([]byte, size+len("more"))
		_, err = f.ReadAt(got, 0)
		require.NoError(t, err)
		require.Equal(t, append(want, "more"...), got)

		require.NoError(t, fsys.Remove("file"))
		require.Zero(t, fsys.Used())
	}
}
