package differential

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
)

var (
	recordFlag = flag.Bool("record", false, "run the scenarios on Kafka, and write the recordings")
	liveFlag   = flag.Bool("live", false, "run the scenarios on Kafka, and check the recordings")
	kafkaFlag  = flag.String("kafka", "", "the `address` of a running Kafka for -record and -live; by default the test starts one")
)

// options describes the clusters that a scenario needs.
type options struct {
	// threeBrokers records the scenario on three Kafka brokers instead of one. A request for
	// partitions with different leaders then fails on Kafka.
	threeBrokers bool

	// shortExpiry records the scenario on a Kafka with shortExpiryProperties. See session.elapse.
	shortExpiry bool

	// sasl requires a SCRAM login as realkafka.User. All requests go to one broker.
	sasl bool

	// acls enforces ACLs, on Kafka with StandardAuthorizer. Clients are super users, except for those
	// from client.asUser.
	acls bool

	// configure, if set, changes the configuration of each Samsa listener.
	configure func(*kafka.Config)
}

// used holds the paths of the recordings and the patterns of the differences that tests have used.
var used sync.Map

func TestMain(m *testing.M) {
	code := m.Run()
	stopKafka()
	if code == 0 && ranAllTests() {
		for _, problem := range findUnused() {
			fmt.Println("FAIL:", problem)
			code = 1
		}
	}
	os.Exit(code)
}

func ranAllTests() bool {
	for _, name := range []string{"test.run", "test.skip", "test.list", "kafka"} {
		if flag.Lookup(name).Value.String() != "" {
			return false
		}
	}
	return true
}

func findUnused() (problems []string) {
	for _, d := range slices.Concat(differences, shareDifferences) {
		for _, pattern := range d.mismatches {
			if _, ok := used.Load(pattern); !ok {
				problems = append(problems, fmt.Sprintf("no scenario has the mismatch `%s`: remove it from differences_test.go", pattern))
			}
		}
	}
	for _, path := range recordingPaths() {
		if _, ok := used.Load(path); !ok {
			problems = append(problems, fmt.Sprintf("no scenario uses %s: delete it", path))
		}
	}
	return problems
}

func recordingPaths() (paths []string) {
	_ = filepath.WalkDir("testdata", func(path string, _ fs.DirEntry, _ error) error {
		if filepath.Ext(path) == ".txt" {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

// run runs a scenario on the listeners, and compares their responses with the recording that is
// named after the test.
func run(t *testing.T, scenario func(*client)) {
	t.Helper()
	runWith(t, options{}, scenario)
}

// runWith is like run, with options.
func runWith(t *testing.T, opts options, scenario func(*client)) {
	t.Helper()
	path := filepath.Join("testdata", strings.TrimPrefix(t.Name(), "Test")+".txt")
	used.Store(path, true)
	if *recordFlag {
		text := runOnKafka(t, opts, scenario).String()
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	text, err := os.ReadFile(path)
	require.NoError(t, err, "record the scenario with -record")
	recorded, err := parseTranscript(string(text))
	require.NoError(t, err, path)
	if *liveFlag {
		for _, m := range compare(recorded, runOnKafka(t, opts, scenario)) {
			t.Errorf("%s is out of date: %s %s: recorded %s, now %s", path, m.step, m.path, m.want, m.got)
		}
	}
	checkSamsa(t, opts, scenario, recorded)
}

func runOnKafka(t *testing.T, opts options, scenario func(*client)) transcript {
	s := newSession(t, connectToKafka(t, opts), opts)
	defer s.close()
	scenario(s.newClient("client"))
	return s.transcript()
}

// checkSamsa runs a scenario on the listeners, and reports every mismatch with Kafka's transcript that
// is not deliberate. It does so even if the scenario aborts, because a mismatch is the likely cause.
func checkSamsa(t *testing.T, opts options, scenario func(*client), want transcript) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newSession(t, startSamsa(t, opts), opts)
		defer s.close()
		defer func() {
			var report []string
			for _, m := range compare(want, s.transcript()) {
				if !isDeliberate(m) {
					report = append(report, m.String())
				}
			}
			if len(report) > 0 {
				t.Errorf("the listeners differ from Kafka:\n%s", strings.Join(report, "\n"))
			}
		}()
		scenario(s.newClient("client"))
	})
}
