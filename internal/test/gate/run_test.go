package gate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFailedStageStopsAtOnceAndTheOthersStillRun(t *testing.T) {
	// Of the real stages, vet runs first, sql waits, and seeds runs in the background.
	names := []string{"vet", "sql", "seeds"}
	for _, runner := range []string{`run_plan "vet sql seeds"`, `run_stages "vet sql seeds"`} {
		for _, failing := range append(names, "none") {
			commands := "install_sql() { :; }\n"
			for _, name := range names {
				commands += fmt.Sprintf("stage_%s() { echo began %[1]s; %t; echo ended %[1]s; }\n", name, name != failing)
			}
			out, code := newRepository(t).run(".ci/run", commands+runner)
			for _, name := range names {
				require.Contains(t, out, "began "+name)
				require.Equal(t, name != failing, strings.Contains(out, "ended "+name), out)
			}
			if failing == "none" {
				require.Zero(t, code, out)
				continue
			}
			require.Equal(t, 1, code, out)
			require.Contains(t, out, "== FAILED: "+failing+" (")
		}
	}
}

func TestNestedModuleIsLintedOnlyIfItOrTheLinterHasChanged(t *testing.T) {
	const module = "module a\n\nrequire (\n\tgithub.com/samsalog/samsa v0.1.0\n\texample.com/other v0.2.0\n)\n"
	for change, want := range map[string]string{
		"true":                             "",
		"echo >> root.go":                  "",
		"sed -i s/v0.1.0/v0.3.0/ a/go.mod": "",
		"sed -i s/v0.2.0/v0.3.0/ a/go.mod": "./a",
		"echo >> a/a.go":                   "./a",
		"echo >> a/a.go; commit":           "./a",
		"touch b/untracked.go":             "./b",
		"mkdir c; cp a/* c; commit":        "./c",
		"echo >> .golangci.yml":            "./a ./b",
		"linter_version=v3.0.0":            "./a ./b",
		"echo 0123abcd > .ci/landed":       "./a ./b",
		"COMPLETE=1":                       "./a ./b",
	} {
		r := newRepository(t)
		for name, text := range map[string]string{"a/go.mod": module, "a/a.go": "", "b/go.mod": module, "root.go": "", ".golangci.yml": ""} {
			r.write(name, text)
		}
		got := r.words(`
			commit() { git add . && git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false commit -qm a; }
			git init -q; commit; git rev-parse HEAD > .ci/landed
			` + change + "; modules_to_lint")
		require.Equal(t, want, strings.Join(got, " "), change)
	}
}

func TestThreeSuccessiveSeedsRaceEachHeavyTestOnce(t *testing.T) {
	r := newRepository(t)
	heavy := []string{"TestA", "TestB", "TestC", "TestD"}
	for _, name := range heavy {
		r.write(name+"_test.go", "func "+name+"(t *testing.T) {\n\tsample."+"Heavy(t)\n}\n")
	}
	heavy = append(heavy, "TestSlowButRaced")
	r.write("raced_test.go", "func TestSlowButRaced(t *testing.T) {\n\tsample."+"SkipInPlainRun(t) // keeps the race detector\n}\n")
	r.write("slow_test.go", "func TestSlow(t *testing.T) {\n\tsample."+"SkipInPlainRun(t)\n}\n")
	var raced []string
	for _, seed := range []int{50000, 60000, 70000} {
		skipped := r.words(fmt.Sprintf("first=%d unraced_tests", seed))
		require.Contains(t, skipped, "TestSlow")
		raced = append(raced, slices.DeleteFunc(slices.Clone(heavy), func(name string) bool { return slices.Contains(skipped, name) })...)
	}
	require.ElementsMatch(t, heavy, raced)
	require.Equal(t, []string{".", "TestSlow"}, r.words("COMPLETE=1 unraced_tests"))
}

func TestSuitesIncludeSubpackagesOfIgnoredFolders(t *testing.T) {
	r := newRepository(t)
	r.write("go.mod", "module example.com/gate\n\nignore (\n\t./a\n)\n")
	for _, name := range []string{"a/a_test.go", "a/sub/sub.go", "a/testdata/data.go", "b/b.go"} {
		r.write(name, "")
	}
	require.Equal(t, []string{"./a", "./a/sub"}, r.words("suites"))
}

func TestSoakReportsEachFailureWithItsRate(t *testing.T) {
	r := newRepository(t)
	r.write("flaky/doc.go", "")
	r.write("crashing/doc.go", "")
	r.write("+flaky.test", `if [ -e ran ]; then echo '--- FAIL: TestA (0.00s)'; exit 1; fi; touch ran`)
	r.write("+crashing.test", "exit 2")
	out, code := r.run(".ci/long", `
		soak=$PWD deadline=$((EPOCHSECONDS + 86400))
		for name in flaky crashing; do install "+$name.test" ".+$name.test"; done
		for dir in ./flaky ./flaky ./flaky ./crashing; do soak_once "$dir"; done
		deadline=0 soak_once ./flaky
		report_soak`)
	require.Equal(t, 1, code, out)
	require.Contains(t, out, "2 of 3 runs failed: ./flaky TestA\n")
	require.Contains(t, out, "1 of 1 runs failed: ./crashing (crash or timeout)\n")
}

// The other stages compile a module's tests, which checks their types.
func TestEveryRunChecksTheTypesOfEachNestedModule(t *testing.T) {
	r := repository{t, "../../.."}
	commands := strings.Join(r.words(`for stage in $always; do declare -f "stage_$stage"; done`), " ")
	modules := r.words("nested_modules")
	require.NotEmpty(t, modules)
	for _, dir := range modules {
		require.Regexp(t, `(test_module|typecheck) `+strings.TrimPrefix(dir, "./")+`[ ;]`, commands)
	}
}
