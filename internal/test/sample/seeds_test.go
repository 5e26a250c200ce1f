package sample

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// A fakeTest collects the log of its subtests, which can fail without failing the real test.
type fakeTest struct {
	name    string
	failed  bool
	cleanup func()
	log     string
}

func (f *fakeTest) Name() string                      { return f.name }
func (f *fakeTest) Failed() bool                      { return f.failed }
func (f *fakeTest) Cleanup(cleanup func())            { f.cleanup = cleanup }
func (f *fakeTest) Log(args ...any)                   { f.log += fmt.Sprintln(args...) }
func (f *fakeTest) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func (f *fakeTest) Run(name string, run func(*fakeTest)) bool {
	sub := &fakeTest{name: f.name + "/" + name}
	run(sub)
	sub.cleanup()
	f.log += sub.log
	return !sub.failed
}

func setSeeds(t *testing.T, first, count string) {
	t.Setenv(firstVariable, first)
	t.Setenv(countVariable, count)
}

func TestSeedsPrefersEnvironmentToDefaults(t *testing.T) {
	for _, c := range []struct {
		first, count string
		want         []uint64
	}{
		{"", "", []uint64{5, 6}},
		{"0", "", []uint64{0, 1}},
		{"", "3", []uint64{5, 6, 7}},
		{"18446744073709551615", "1", []uint64{1<<64 - 1}},
	} {
		setSeeds(t, c.first, c.count)
		var got []uint64
		started := Seeds(&fakeTest{}, 5, 2, func(_ *fakeTest, seed uint64) { got = append(got, seed) })
		require.Equal(t, c.want, got)
		require.Len(t, got, started)
		require.Equal(t, c.count != "", HasSeedCount())
	}
}

func TestSeedRangeRejectsMalformedValues(t *testing.T) {
	for _, c := range []struct{ first, count, want string }{
		{"-1", "", `SAMSA_FIRST_SEED is "-1"; set it to an integer of at least 0`},
		{"", "0", `SAMSA_SEEDS is "0"; set it to an integer of at least 1`},
		{"", "1e3", `SAMSA_SEEDS is "1e3"; set it to an integer of at least 1`},
	} {
		setSeeds(t, c.first, c.count)
		require.PanicsWithValue(t, c.want, func() { SeedRange(&fakeTest{}, 1, 1) })
	}
}

func TestSeedsGivesUpAfterTenFailures(t *testing.T) {
	setSeeds(t, "", "")
	require.Equal(t, 20, Seeds(&fakeTest{}, 0, 100, func(f *fakeTest, seed uint64) { f.failed = seed%2 == 1 }))
}

func TestSeedsLogsReplayCommandOfFailedSeed(t *testing.T) {
	args := os.Args
	t.Cleanup(func() { os.Args = args })
	os.Args = []string{"sample.test", "-test.run", "Model", "-kills", "7", "-test.v=true", "-story"}
	replay := func(count, mode string) string {
		setSeeds(t, "", count)
		t.Setenv(modeVariable, mode)
		f := &fakeTest{name: "TestModel/a+b"}
		Seeds(f, 1, 3, func(f *fakeTest, seed uint64) { f.failed = seed == 2 })
		return f.log
	}
	race, full := "", " SAMSA_TESTS=full"
	if Race {
		race, full = " -race", ""
	}
	command := " go test -C ./internal/test/sample" + race + ` -run '^TestModel$/^a\+b$/^seed=2$' -kills 7 -story` + "\n"
	require.Equal(t, "replay: SAMSA_FIRST_SEED=2"+command, replay("", ""))
	require.Equal(t, "replay: SAMSA_FIRST_SEED=2 SAMSA_SEEDS=1"+full+command, replay("50", "full"))
}
