package gate

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A repository is a temporary module with a copy of .ci.
type repository struct {
	*testing.T
	dir string
}

func newRepository(t *testing.T) repository {
	r := repository{t, t.TempDir()}
	require.NoError(t, os.CopyFS(filepath.Join(r.dir, ".ci"), os.DirFS("../../../.ci")))
	r.write("go.mod", "module example.com/gate\n\ngo 1.27\n")
	return r
}

func (r repository) write(name, text string) {
	path := filepath.Join(r.dir, name)
	require.NoError(r, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(r, os.WriteFile(path, []byte(text), 0o644))
}

// run runs commands after it has loaded the functions of a script, and returns their output and exit code.
func (r repository) run(script, commands string) (string, int) {
	cmd := exec.CommandContext(r.Context(), "bash", "-c", `source "$0" --list > /dev/null; `+commands, script)
	cmd.Dir = r.dir
	cmd.Env = append(cmd.Environ(), "GOFLAGS=", "COMPLETE=", "FIRST_SEED=1", "SAMSA_TESTS=")
	out, err := cmd.CombinedOutput()
	require.NotNil(r, cmd.ProcessState, "%v", err)
	return string(out), cmd.ProcessState.ExitCode()
}

// words returns the output of commands that use the functions of .ci/run, and must succeed.
func (r repository) words(commands string) []string {
	out, code := r.run(".ci/run", commands)
	require.Zero(r, code, out)
	return strings.Fields(out)
}
