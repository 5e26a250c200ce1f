//go:build unix

package dispatch

import (
	"bufio"
	"bytes"
	"database/sql"
	"encoding/json"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa/examples/dispatch/analytics"
	"github.com/samsalog/samsa/examples/dispatch/city"
	"github.com/samsalog/samsa/examples/dispatch/events"
	"github.com/samsalog/samsa/examples/rides/trips"
	"github.com/samsalog/samsa/service"
)

// drillTimeout is shorter than a session, so timers fall due while a killed instance still has the acceptances' partitions.
const drillTimeout = 5 * time.Second

var services = []string{"matching", "payment", "notification", "analytics"}

// The drill runs the programs on a broker that enforces ACLs, with the grants that they print. Under load, it kills all of
// them, replaces each by a second instance, and kills those too. SAMSA_TRIPS names a CSV file with real trips.
func TestTotalsAreExactUnderKillsAndDeploys(t *testing.T) {
	all := trips.Generate(2000)
	if file := os.Getenv("SAMSA_TRIPS"); file != "" {
		var err error
		all, err = trips.Read(file)
		require.NoError(t, err)
	}
	rides, d := city.Plan("ride", all), newDrill(t)
	running := make(map[string]*exec.Cmd)
	for _, name := range services {
		running[name] = d.start(name)
	}
	kill := func(name string) {
		require.NoError(t, running[name].Process.Kill())
		_ = running[name].Wait()
		running[name] = d.start(name)
	}
	redeploy := func(name string) {
		old := running[name]
		running[name] = d.start(name)
		d.stop(old)
	}
	faults := []func(string){kill, redeploy, kill}
	for i, part := range slices.Collect(slices.Chunk(rides, len(rides)/len(faults)+1)) {
		receipts := d.messageCount()
		played := make(chan error, 1)
		go func() { played <- d.play(part) }()
		d.await("progress in all services", func() bool { return d.messageCount() > receipts+len(part)/4 })
		for _, name := range services {
			faults[i](name)
		}
		require.NoError(t, <-played)
		d.await("the results so far", func() bool { return d.differences() == "" })
	}
	for _, cmd := range running {
		d.stop(cmd)
	}
	require.Empty(t, d.differences())
	require.NotContains(t, d.log.String(), "lacks the permission")
	t.Logf("%d rides; %d were accepted too late for their outcome to be certain", len(d.played), len(d.uncertain))
}

type drill struct {
	t         *testing.T
	dir, addr string
	city      *service.App // has the operator's permissions, to read the results
	log       lockedBuffer // of all programs
	messages  lockedBuffer

	mu        sync.Mutex
	played    []events.Decision
	uncertain map[string]bool // the rides whose acceptance the machine has delayed beyond drillTimeout
}

type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func newDrill(t *testing.T) *drill {
	d := &drill{t: t, dir: t.TempDir(), uncertain: make(map[string]bool)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(d.log.String())
		}
	})
	for _, args := range [][]string{{"build", "-o", d.dir, "./cmd/..."}, {"build", "-C", "../..", "-o", d.dir, "./cmd/samsa"}} {
		output, err := exec.Command("go", args...).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}
	require.NoError(t, d.command("", "samsa", "certs", "certs", "-clients", "operator,"+strings.Join(services, ",")).Run())
	broker := d.command("", "samsa", "serve", "-json", "-listen", "0", "-kafka", "off", "-page", "off", "-dir", "data", "-certs", "certs/broker", "-require-acls")
	broker.Env = append(broker.Env, "SAMSA_ADD_SUPER_USER=operator")
	output, err := broker.StdoutPipe()
	require.NoError(t, err)
	d.startUntilCleanup(broker)
	var ports struct{ Addr string }
	lines := bufio.NewScanner(output)
	for lines.Scan() && !strings.Contains(lines.Text(), `"Ready"`) {
		require.NoError(t, json.Unmarshal(lines.Bytes(), &ports))
	}
	d.addr = ports.Addr
	require.NotEmpty(t, d.addr)

	for _, name := range services {
		script, err := d.command(name, name, "-grants").Output()
		require.NoError(t, err)
		apply := d.command("operator", "/bin/sh", "-s")
		apply.Stdin = bytes.NewReader(script)
		require.NoError(t, apply.Run())
	}
	d.city, err = service.Open(t.Context(), service.Config{Env: d.command("operator", "").Env[1:], Logger: slog.New(slog.NewTextHandler(&d.log, nil))})
	require.NoError(t, err)
	t.Cleanup(func() { _ = d.city.Close() })
	return d
}

// command returns a program that connects to the broker as a principal, unless that is empty.
func (d *drill) command(principal, program string, args ...string) *exec.Cmd {
	if !filepath.IsAbs(program) {
		program = filepath.Join(d.dir, program)
	}
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr, cmd.Env = d.dir, &d.log, []string{"PATH=" + d.dir}
	if principal != "" {
		cmd.Env = append(cmd.Env, "SAMSA_ADDR="+d.addr, "SAMSA_TLS="+filepath.Join(d.dir, "certs", principal))
	}
	return cmd
}

func (d *drill) startUntilCleanup(cmd *exec.Cmd) {
	require.NoError(d.t, cmd.Start())
	d.t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
}

func (d *drill) start(name string) *exec.Cmd {
	cmd := d.command(name, name)
	if name == "matching" {
		cmd.Args = append(cmd.Args, "-timeout", drillTimeout.String())
	}
	cmd.Stdout, cmd.Env = &d.messages, append(cmd.Env, "SAMSA_SHUTDOWN_TIMEOUT=10m")
	d.startUntilCleanup(cmd)
	return cmd
}

// stop does not check the exit code, because a program that is still starting has yet to handle signals.
func (d *drill) stop(cmd *exec.Cmd) {
	require.NoError(d.t, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait()
}

func (d *drill) play(rides []events.Decision) error {
	riders, ctx := errgroup.WithContext(d.t.Context())
	riders.SetLimit(16)
	for _, ride := range rides {
		riders.Go(func() error {
			began := time.Now()
			err := city.Play(ctx, d.city, ride)
			d.mu.Lock()
			defer d.mu.Unlock()
			if d.played = append(d.played, ride); time.Since(began) >= drillTimeout {
				d.uncertain[ride.Ride] = true
			}
			return err
		})
	}
	return riders.Wait()
}

func (d *drill) messageCount() int { return strings.Count(d.messages.String(), "\n") }

func (d *drill) await(what string, done func() bool) {
	d.t.Helper()
	for deadline := time.Now().Add(10 * time.Minute); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			require.FailNow(d.t, "timed out waiting for "+what, d.differences())
		}
	}
}

// differences names the first result that lacks a played ride, or counts one twice. A wrong decision fails the test.
func (d *drill) differences() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	drivers := make(map[string]string)
	for _, decision := range readAll(d, events.Decided) {
		_, repeated := drivers[decision.Ride]
		require.False(d.t, repeated, "%s was decided twice", decision.Ride)
		drivers[decision.Ride] = decision.Driver
	}
	earnings, zones, payments, messages := make(map[string]int), make(map[string]int), make(map[string]int), make(map[string]bool)
	for _, ride := range d.played {
		driver, decided := drivers[ride.Ride]
		if !decided {
			return "the decision of " + ride.Ride
		}
		require.True(d.t, driver == ride.Driver || driver == "" && d.uncertain[ride.Ride], "%s of %q went to %q", ride.Ride, ride.Driver, driver)
		zones[ride.Zone]++
		if messages[ride.Ride+"/decision"] = true; driver != "" {
			earnings[driver] += ride.Cents
			payments[ride.Ride], messages[ride.Ride+"/receipt"] = 1, true
		}
	}
	switch {
	case !maps.Equal(payments, d.paymentsPerRide()):
		return "the payments"
	case !maps.Equal(earnings, d.earnings()):
		return "the earnings"
	case !maps.Equal(messages, d.messageIDs()):
		return "the messages"
	case !maps.Equal(zones, d.zoneTotals()):
		return "the totals of the zones"
	}
	return ""
}

func readAll[T any](d *drill, topic service.Topic[T]) (values []T) {
	partitions, err := d.city.Client().Topic(topic.Codec.Name).Partitions(d.t.Context())
	require.NoError(d.t, err)
	for _, p := range partitions {
		start, end, err := p.Bounds(d.t.Context())
		require.NoError(d.t, err)
		for m, err := range topic.Codec.Read(p.Range(d.t.Context(), start, end.Offset)) {
			require.NoError(d.t, err)
			values = append(values, m.Value)
		}
	}
	return values
}

func (d *drill) paymentsPerRide() map[string]int {
	counts := make(map[string]int)
	for _, p := range readAll(d, events.Paid) {
		counts[p.Ride]++
	}
	return counts
}

// earnings only reads, so that it cannot time out behind a writer.
func (d *drill) earnings() map[string]int {
	db, err := sql.Open("sqlite", "file:"+filepath.Join(d.dir, "payment.db")+"?mode=ro&_pragma=busy_timeout(600000)")
	require.NoError(d.t, err)
	defer db.Close()
	return readEarnings(d.t, db)
}

func (d *drill) messageIDs() map[string]bool {
	ids := make(map[string]bool)
	for line := range strings.Lines(d.messages.String()) {
		id, _, _ := strings.Cut(line, " ")
		ids[id] = true
	}
	return ids
}

func (d *drill) zoneTotals() map[string]int {
	totals := make(map[string]int)
	if table, err := analytics.Totals.Table(d.t.Context(), d.city); err == nil && table.Sync(d.t.Context()) == nil {
		for entry, err := range table.All() {
			require.NoError(d.t, err)
			totals[entry.Key] = entry.Value.Rides
		}
	}
	return totals
}
