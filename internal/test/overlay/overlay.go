// Package overlay applies textual edits to source files for `go build -overlay`, without modifying
// the files on disk. Tests use it to build variants that must not exist in production code, such as
// injected bugs and simulated future releases.
package overlay

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// An Edit replaces the text Old with New in File. Old must occur exactly once, and File is relative
// to the module root.
type Edit struct{ File, Old, New string }

// Texts applies edits in order to the files of the module in the given directory, and returns the
// edited contents, keyed by [Edit.File].
func Texts(module string, edits []Edit) (map[string]string, error) {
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
	texts, err := Texts(module, edits)
	if err != nil {
		return "", err
	}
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

// BuildTest builds the tests of the package in the current directory with the edits, and returns the
// path of the binary, which is in dir.
func BuildTest(dir, module string, edits []Edit) (binary string, err error) {
	if module, err = filepath.Abs(module); err != nil {
		return "", err
	}
	overlayFile, err := Write(dir, module, edits)
	if err != nil {
		return "", err
	}
	binary = filepath.Join(dir, "edited.test")
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlayFile, "-o", binary, ".").CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return binary, nil
}
