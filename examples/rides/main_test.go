package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
)

// TestMain runs main instead of the tests if RIDES=run, so that a test can run the example as a
// child process and check its output and exit code.
func TestMain(m *testing.M) {
	if os.Getenv("RIDES") == "run" {
		main()
		return
	}
	os.Exit(m.Run())
}

// runRides runs the example with the given arguments and waits for it to exit.
func runRides(t *testing.T, args ...string) (stdout, stderr string, exitCode int) {
	t.Helper()
	var out, errs strings.Builder
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), "RIDES=run")
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		require.ErrorAs(t, err, new(*exec.ExitError))
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

const twoTrips = `pickup,passengers,total,pickup_zone,dropoff_zone
2019-03-23 20:21:09,1,12.95,Lenox Hill West,"Café, SoHo"
2019-03-04 16:11:55,2,9.3,,
`

func TestDemoDeliversEveryRideToEveryGroup(t *testing.T) {
	file, dir := filepath.Join(t.TempDir(), "trips.csv"), filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.WriteFile(file, []byte(twoTrips), 0o600))

	stdout, stderr, exitCode := runRides(t, "-trips", file, "-repeat", "1000", "-dir", dir)
	require.Zero(t, exitCode, stderr)
	require.Contains(t, stdout, "the leader of partition 0, dies")
	for group, result := range map[string]string{
		"matching": "2000 drivers found", "payment": "$22250.00 taken",
		"analytics": "busiest hour from 16:00, 1000 rides", "notification": "3000 passengers informed",
	} {
		require.Regexp(t, `(?m)^`+group+` +2000 +0 +\d+ +0 +`+strings.ReplaceAll(result, "$", `\$`)+`$`, stdout)
	}

	_, stderr, exitCode = runRides(t, "-trips", file, "-dir", dir)
	require.Equal(t, 1, exitCode)
	require.Equal(t, "rides: directory "+dir+" is not empty; delete it or choose another -dir\n", stderr)
}

// Scripts parse the JSON output, so the field names, the field order and the group order must not
// change.
func TestJSONOutputKeepsReleasedFields(t *testing.T) {
	sample.SkipInPlainRun(t)
	file := filepath.Join(t.TempDir(), "trips.csv")
	require.NoError(t, os.WriteFile(file, []byte(twoTrips), 0o600))
	stdout, stderr, exitCode := runRides(t, "-trips", file, "-repeat", "100", "-json")
	require.Zero(t, exitCode, stderr)
	require.True(t, json.Valid([]byte(stdout)), stdout)
	var groups []string
	for _, name := range []string{"matching", "payment", "notification", "analytics"} {
		groups = append(groups, `{"group":"`+name+`","consumed":200,"lost":0,"repeated":0,"out_of_order":0,"lag":0}`)
	}
	require.Regexp(t, `^{"sent":200,"acked":200,"failed":0,"unknown":0,"seconds":[\d.]+,"records_per_second":[\d.]+,`+
		`"total_seconds":[\d.]+,"failover_ms":(null|[\d.]+),"killed_broker":[123],"epoch_before":\d+,"epoch_after":[1-9]\d*,`+
		`"brokers":3,"partitions":6,"groups":\[`+strings.Join(groups, ",")+`\],"matched":200,"paid_cents":222500,"revenue_cents":222500}$`,
		strings.Join(strings.Fields(stdout), ""))
}

func TestFailoverTimerMeasuresLongestAckGap(t *testing.T) {
	var f failoverTimer
	f.recordAck(time.Unix(1, 0), 0)
	f.recordAck(time.Unix(20, 0), 0)
	f.leaderKilled = true
	f.recordAck(time.Unix(23, 0), 0) // The new leader acknowledges a record that the old leader wrote.
	f.recordAck(time.Unix(24, 0), 1)
	f.recordAck(time.Unix(50, 0), 1)
	require.True(t, f.finished)
	require.Equal(t, 3*time.Second, f.maxAckGap)
}

func TestInvalidTripsFilePrintsOneLineAndExits1(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trips.csv")
	require.NoError(t, os.WriteFile(file, []byte(strings.Replace(twoTrips, "12.95", "much", 1)), 0o600))
	stdout, stderr, exitCode := runRides(t, "-trips", file)
	require.Equal(t, 1, exitCode)
	require.Equal(t, "rides: "+file+`: line 2, column "total": "much" is not an amount such as 12.95`+"\n", stderr)
	require.Empty(t, stdout)
}

func TestReportDetectsLostDuplicatedAndReorderedRides(t *testing.T) {
	tests := map[string]struct {
		ids  []int // in order of receipt; odd and even IDs belong to different zones
		want string
	}{
		"in order in each zone": {[]int{1, 3, 0, 2}, ""},
		"repeated":              {[]int{0, 1, 2, 0, 1, 2, 3}, "group payment lost 0 rides, and received 3 again and 0 out of order"},
		"lost":                  {[]int{0, 1, 3}, "group payment lost 1 rides, and received 0 again and 0 out of order"},
		"out of order":          {[]int{0, 3, 1, 2}, "group payment lost 0 rides, and received 0 again and 1 out of order"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := newService("payment", &paymentHandler{})
			for _, id := range tt.ids {
				value, err := json.Marshal(Ride{ID: id, Zone: []string{"SoHo", "Chelsea"}[id%2]})
				require.NoError(t, err)
				_, err = s.tracker.add([]samsa.Record{{Value: value}})
				require.NoError(t, err)
			}
			err := printReport([]*service{s}, 4)
			if tt.want == "" {
				require.NoError(t, err)
			} else {
				require.EqualError(t, err, tt.want)
			}
		})
	}
}
