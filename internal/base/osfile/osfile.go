package osfile

import "os"

// Open opens a file so that it can still be renamed and removed. flag is os.O_RDONLY or os.O_RDWR,
// optionally with both os.O_CREATE and os.O_TRUNC. A new file is accessible only to its owner.
func Open(path string, flag int) (f *os.File, err error) {
	err = Do("open", path, func() (err error) { f, err = open(path, flag); return err })
	return f, err
}

// Rename is like [os.Rename].
func Rename(from, to string) error {
	return Do("rename to", to, func() error { return rename(from, to) })
}

// Remove is like [os.Remove]. A file's name is free when it returns, even if the file is still open.
// List its directory with [ReadDirNames].
func Remove(path string) error {
	return Do("remove", path, func() error { return remove(path) })
}

// ReadDirNames returns the names in a directory, sorted in ascending order.
func ReadDirNames(dir string) (names []string, err error) {
	err = Do("list", dir, func() (err error) { names, err = readDirNames(dir); return err })
	return names, err
}

// IsLink reports whether path is a symbolic link or, on Windows, a junction.
func IsLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}

// Do makes any other call that accesses path, and repeats it while the file is in use. op names the
// call in an error that matches [ErrInUse].
func Do(op, path string, call func() error) error { return do(op, path, call) }

func readAllDirNames(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}
