package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

// handlerProgram completes the README's handler.
const handlerProgram = `package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/service"
)

func main() { fmt.Println(run(context.Background())) }
`

// One reflective lookup of a method by a variable name or index makes the linker keep every exported
// method of every reachable type, including the application's.
func TestLinkerCanRemoveUnusedMethods(t *testing.T) {
	sample.SkipInPlainRun(t)
	blocks := goBlockPattern.FindAllStringSubmatch(readPages(t)[filepath.Join(root, "README.md")], -1)
	require.Len(t, blocks, 2)
	handlerWith := func(statement string) string {
		const run = "return app.Run("
		require.Contains(t, blocks[1][1], run)
		source := handlerProgram + strings.Replace(blocks[1][1], run, statement+"\n"+run, 1)
		file := filepath.Join(t.TempDir(), "main.go")
		require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
		return file
	}
	for name, program := range map[string]string{
		"hello":       root + "/examples/hello",
		"handler":     handlerWith(""),
		"probes":      handlerWith("fmt.Println(app.Probes())"),
		"shared port": handlerWith(`app.ServeWithTransport(nil, "/", nil)`),
	} {
		t.Run(name, func(t *testing.T) {
			require.Empty(t, reflectiveLookups(t, program), "trace the callers with go build -ldflags=-dumpdep")
		})
	}
	// The page's templates need such lookups, which shows that the linker still reports them.
	t.Run("page", func(t *testing.T) {
		require.NotEmpty(t, reflectiveLookups(t, handlerWith("fmt.Println(app.Handler())")))
	})
}

// reflectiveLookups builds a program, and returns its references to functions that look up methods.
func reflectiveLookups(t *testing.T, program string) []string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "program")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-dumpdep", "-o", binary, program).CombinedOutput()
	require.NoError(t, err, "%s", out)
	info, err := os.Stat(binary)
	require.NoError(t, err)
	t.Logf("%.1f MB", float64(info.Size())/1e6)

	var references []string
	for line := range strings.Lines(string(out)) {
		if _, callee, _ := strings.Cut(line, " -> "); strings.Contains(callee, "<ReflectMethod>") {
			references = append(references, line)
		}
	}
	return references
}
