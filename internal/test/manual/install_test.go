package manual

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

var compileInstalls = flag.Bool("install", false, "build the packages that the docs install, instead of only resolving them")

var (
	// A command ends with its line, code span or string literal, or at a comment or another command.
	installPattern = regexp.MustCompile(`\bgo (?:get |install |mod init |mod edit |mod tidy)[^\n\x60"\\#&;]*`)
	// libraryPattern captures the package that a command adds for the application to import.
	libraryPattern = regexp.MustCompile(`(?:^go get |-require=)(\w[^@\s]*)`)
)

func installsFromClone(command string) bool {
	return strings.HasPrefix(command, "go install") && strings.Contains(command, " ./")
}

func needsClone(command string) bool {
	return installsFromClone(command) || strings.Contains(command, "-replace")
}

func needsRelease(command string) bool {
	return !needsClone(command) && !strings.HasPrefix(command, "go mod")
}

// installCommands returns the commands of each file that tells users how to install something.
func installCommands(t *testing.T) map[string][]string {
	t.Helper()
	texts := readPages(t)
	for _, name := range []string{"docs/run/kubernetes/Dockerfile", "internal/cli/backupcmd/store.go"} {
		text, err := os.ReadFile(filepath.Join(root, name))
		require.NoError(t, err)
		require.Regexp(t, installPattern, string(text))
		texts[name] = string(text)
	}
	commands := make(map[string][]string)
	for file, text := range texts {
		name := strings.TrimPrefix(filepath.ToSlash(file), root+"/")
		if name == "CHANGELOG.md" || strings.HasPrefix(name, "docs/contributing/") {
			continue
		}
		if found := installPattern.FindAllString(strings.ReplaceAll(text, "\\\n", ""), -1); found != nil {
			commands[name] = found
		}
	}
	require.Contains(t, commands, "README.md")
	return commands
}

// Each page's commands run in order, once for a user of a release and once for a user of a clone.
func TestInstallCommandsWorkOutsideCheckout(t *testing.T) {
	sample.SkipInPlainRun(t)
	env := publishWorkingTree(t)
	for name, commands := range installCommands(t) {
		t.Run(name+"/release", func(t *testing.T) {
			runInstallCommands(t, env, slices.DeleteFunc(slices.Clone(commands), needsClone))
		})
		if slices.ContainsFunc(commands, needsClone) {
			t.Run(name+"/clone", func(t *testing.T) {
				runInstallCommands(t, env, slices.DeleteFunc(slices.Clone(commands), needsRelease))
			})
		}
	}
}

// runInstallCommands runs the commands in a new module, and then builds its imports and tools.
func runInstallCommands(t *testing.T, env, commands []string) {
	t.Helper()
	clone, err := filepath.Abs(root)
	require.NoError(t, err)
	newDir := func() string {
		parent := t.TempDir()
		require.NoError(t, os.Symlink(clone, filepath.Join(parent, "samsa")))
		dir := filepath.Join(parent, "app")
		require.NoError(t, os.Mkdir(dir, 0o700))
		return dir
	}
	run := func(dir, command string) {
		t.Log(command)
		args := strings.Fields(command)[1:]
		if !*compileInstalls && (args[0] == "install" || args[0] == "build") {
			args = slices.Insert(args, len(args)-1, "-n")
		}
		runGo(t, dir, env, args...)
	}

	app := newDir()
	runGo(t, app, env, "mod", "init", "app")
	for _, command := range commands {
		switch {
		case installsFromClone(command):
			run(clone, command)
		case strings.HasPrefix(command, "go mod init"):
			app = newDir()
			run(app, command)
		default:
			run(app, command)
		}
		if m := libraryPattern.FindStringSubmatch(command); m != nil {
			source := fmt.Appendf(nil, "package app\n\nimport _ %q\n", m[1])
			if m[1] == rootModule { // the README's examples use these too, which have further dependencies
				source = fmt.Appendf(source, "import _ %q\nimport _ %q\n", rootModule+"/service", rootModule+"/samsatest")
			}
			require.NoError(t, os.WriteFile(filepath.Join(app, path.Base(m[1])+".go"), source, 0o600))
		}
	}
	run(app, "go build ./...")
	run(app, "go install tool")
}

// runGo returns the standard output of a go command. env is added to the environment.
func runGo(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), env...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "go %s\n%s%s", strings.Join(args, " "), out, &stderr)
	return strings.TrimSpace(string(out))
}
