// Package overlay applies textual edits to source files for `go build -overlay`, without modifying
// the files on disk. Tests use it to build variants that must not exist in production code, such as
// planted bugs and simulated future releases.
//
// A [Suite] lists the bugs that a package's tests must detect. [Build] compiles any number of bugs
// into one test binary, and an environment variable selects one of them at run time.
package overlay

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// An Edit replaces the text Old with New in File. Old must occur exactly once, and File is relative
// to the module root.
type Edit struct{ File, Old, New string }

// Replace returns a list of one edit. In the replacement, @ stands for the old text, which should be
// code rather than a comment.
func Replace(file, old, replacement string) []Edit {
	return []Edit{{File: file, Old: old, New: strings.ReplaceAll(replacement, "@", old)}}
}

// ModuleRoot returns the directory of the module that contains the working directory.
func ModuleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the working directory is not in a module")
}

// apply applies edits in order to the files of the module in the given directory, and returns the
// edited contents, keyed by [Edit.File].
func apply(module string, edits []Edit) (map[string]string, error) {
	texts := make(map[string]string)
	for _, e := range edits {
		text, read := texts[e.File]
		if !read {
			b, err := os.ReadFile(filepath.Join(module, e.File))
			if err != nil {
				return nil, err
			}
			text = string(b)
		}
		if n := strings.Count(text, e.Old); n != 1 {
			return nil, fmt.Errorf("%s has the text that an edit replaces %d times, want 1:\n%s", e.File, n, e.Old)
		}
		texts[e.File] = strings.Replace(text, e.Old, e.New, 1)
	}
	return texts, nil
}

// Write writes the edited files to dir, and returns the path of the JSON file to pass to `go build
// -overlay`.
func Write(dir, module string, edits []Edit) (overlayFile string, err error) {
	texts, err := apply(module, edits)
	if err != nil {
		return "", err
	}
	return writeTexts(dir, module, texts)
}

func writeTexts(dir, module string, texts map[string]string) (overlayFile string, err error) {
	replace := make(map[string]string)
	for i, file := range slices.Sorted(maps.Keys(texts)) {
		edited := filepath.Join(dir, fmt.Sprint(i, ".go"))
		if err := os.WriteFile(edited, []byte(texts[file]), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(module, file)] = edited
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlayFile = filepath.Join(dir, "overlay.json")
	return overlayFile, os.WriteFile(overlayFile, b, 0o600)
}
