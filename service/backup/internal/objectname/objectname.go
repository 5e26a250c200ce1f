// Package objectname validates the names of a backup store's objects.
package objectname

import (
	"fmt"
	"strings"
)

// ValidPart reports whether s can be the directory or the file name of an object.
func ValidPart(s string) bool {
	for _, c := range []byte(s) {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' {
			return false
		}
	}
	return s != ""
}

// Check returns an error unless name is a directory, a slash and a file name.
func Check(name string) error {
	if dir, file, _ := strings.Cut(name, "/"); !ValidPart(dir) || !ValidPart(file) {
		return fmt.Errorf("backup: invalid object name %q: use two parts of lower-case letters, digits and hyphens, joined by a slash", name)
	}
	return nil
}

// CheckDir returns an error unless dir can be the directory of an object.
func CheckDir(dir string) error {
	if !ValidPart(dir) {
		return fmt.Errorf("backup: invalid object directory %q: use lower-case letters, digits and hyphens", dir)
	}
	return nil
}
