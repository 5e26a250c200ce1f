# Shared by the scripts in this directory. A script defines one function stage_NAME per stage, and
# ends with: run_stages "${stages[*]}" "$@"
# shellcheck shell=bash
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# With -trimpath, all checkouts share compiled packages, including those of earlier releases in
# temporary directories. Test results are never reused, because some tests build other programs.
export GOFLAGS="${GOFLAGS:-} -trimpath -count=1"
# Compiling takes 30 % less CPU time without debug information and with rare garbage collections. Stack
# traces need no debug information, and the tests keep their own settings for the collector.
export GOFLAGS="$GOFLAGS -gcflags=all=-dwarf=false '-toolexec=env GOGC=off GOMEMLIMIT=3GiB'"

tmp=$(mktemp -d)
trap clean_up EXIT

clean_up() {
  if [ -s "$tmp/times" ]; then print_times; fi
  rm -rf "$tmp"
}

# modules prints the directory of every module, the root first.
modules() { find . -name go.mod -not -path '*/testdata/*' -exec dirname {} \; | LC_ALL=C sort; }

nested_modules() { modules | grep -vx .; }

# suites prints the packages that ./... leaves out: the folders that go.mod ignores, and those below them.
suites() {
  awk '/^ignore \(/ { inside = 1; next } /^\)/ { inside = 0 } inside { print $1 }' go.mod |
    xargs -I {} find {} -name testdata -prune -o -name '*.go' -print | sed 's|/[^/]*$||' | LC_ALL=C sort -u
}

# These suites have a stage of their own, or take too long for every run.
long_suites='bank|bench|bugs|bulkwork|clocks|costs|crashsweep|fulldisk|idioms|manual|mutants|platform|processes'
long_suites+='|servicelife|takeover|turns|zones|model'

# scenario_suites prints the other suites, which every run tests. The longest comes first.
scenario_suites() {
  echo ./internal/test/scenario
  suites | grep -vE "/($long_suites|scenario)(/|\$)"
}

# on_all_packages runs a command with ./... and the suites as its last arguments.
on_all_packages() { suites | xargs "$@" ./...; }

in_each_module() { in_directories "$(modules)" "$@"; }

in_each_nested_module() { in_directories "$(nested_modules)" "$@"; }

# in_directories LIST COMMAND... runs a command in each of the directories.
in_directories() {
  local dir
  for dir in $1; do
    echo "-- $dir: ${*:2}"
    (cd "$dir" && "${@:2}")
  done
}

# wait_all waits for the background jobs, and fails if one of them did.
wait_all() {
  local pid status=0
  for pid in "$@"; do wait "$pid" || status=$?; done
  return "$status"
}

# use_seed sets $first, from which the stages take their seeds, and seeds the property tests.
use_seed() {
  if [[ ! $1 =~ ^[1-9][0-9]{0,17}$ ]]; then
    printf '%s: the seed is "%s"; use a positive integer of at most 18 digits\n' "$0" "$1" >&2
    exit 2
  fi
  first=$1
  export RAPID_SEED=$first
}

# seeds COUNT COMMAND... runs COUNT seeds, starting at $first. The count "default" leaves it to each test.
seeds() { SAMSA_FIRST_SEED=$first SAMSA_SEEDS=${1#default} "${@:2}"; }

# on_both_cores COUNT COMMAND... splits COUNT seeds between two runs of a test that uses only one core.
on_both_cores() {
  local half=$(($1 / 2)) other
  seeds "$half" "${@:2}" &
  other=$!
  first=$((first + half)) seeds "$half" "${@:2}" &
  wait_all "$other" $!
}

# test_with_times is go test, and then prints the CPU time of each package's tests, without their build.
test_with_times() {
  local times=$tmp/package-times-$BASHPID status=0
  go test -exec "'$PWD/.ci/cputime' '$times'" "$@" || status=$?
  if [ -s "$times" ]; then
    sort -k 2nr "$times" | awk '
      BEGIN { print "  CPU s  package" }
      { printf "%7.1f  %s\n", $2, $1; total += $2 }
      END { printf "%7.1f  total\n", total }'
    rm "$times"
  fi
  return "$status"
}

# install_programs calls the function install_NAME of each stage that has one.
install_programs() {
  local stage
  for stage in "$@"; do
    if declare -F "install_$stage" > /dev/null; then "install_$stage"; fi
  done
}

# timed NAME COMMAND... runs a command in a subshell, and prints and records its time and its result.
# The command stops at its first failing step, but timed succeeds anyway; report_result fails instead.
# Do not call it in a condition, where bash would ignore the command's failing steps.
timed() {
  local name=$1 file=$tmp/time-$1 TIMEFORMAT='%0R %0U %0S' status result=passed wall user system
  printf '\n== %s (%ss)\n' "$name" "$SECONDS"
  set +e
  ( # this subshell excludes background jobs that end meanwhile
    exec 3>&2 2> "$file"
    time { (set -e; "${@:2}") 2>&3 3>&-; }
  )
  status=$?
  set -e
  if [ "$status" -ne 0 ]; then result=FAILED; fi
  read -r wall user system < <(tail -n 1 "$file")
  echo "== $name $result in ${wall}s, with $((user + system))s of CPU time"
  echo "$name $wall $((user + system)) $result" >> "$tmp/times"
}

# report_result fails if a timed command has failed.
report_result() {
  local failed
  failed=$(awk '$4 != "passed" { print $1 }' "$tmp/times" | paste -sd ' ')
  if [ -n "$failed" ]; then
    printf '\n== FAILED: %s (%ss)\n' "$failed" "$SECONDS"
    return 1
  fi
  printf '\n== all passed (%ss)\n' "$SECONDS"
}

# print_times prints a table of the timed commands. They may overlap, so the total wall time is the script's.
print_times() {
  awk -v wall="$SECONDS" -v row='%-12s %7s %7s  %s\n' '
    BEGIN { printf "\n" row, "stage", "wall s", "CPU s", "result" }
    { printf row, $1, $2, $3, $4; cpu += $3 }
    END { printf row, "total", wall, cpu, "" }' "$tmp/times"
}

# run_each runs the named stages in turn, even if some fail.
run_each() {
  local stage
  for stage in "$@"; do timed "$stage" "stage_$stage"; done
}

# run_stages runs the stages that are named after its first argument, or else all that it lists. With
# --list, it prints them as a JSON array.
run_stages() {
  local all=$1 stage
  shift
  if [ "${1:-}" = --list ]; then
    echo "[\"${all// /\",\"}\"]"
    return
  fi
  # shellcheck disable=SC2086 # all is a list of words
  if [ $# -eq 0 ]; then set -- $all; fi
  for stage in "$@"; do
    if [[ " $all " != *" $stage "* ]]; then
      printf '%s: unknown stage "%s"; the stages are: %s\n' "$0" "$stage" "$all" >&2
      exit 2
    fi
  done
  timed install install_programs "$@"
  run_each "$@"
  report_result
}
