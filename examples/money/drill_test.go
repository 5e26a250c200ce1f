package main

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/stretchr/testify/require"
)

var drillInterval = flag.Duration("drill.interval", 100*time.Millisecond, "the backup's interval in the drill; -v shows the loss")

// The drill kills the service under load, deletes the broker's directory, and starts it again. Each
// transfer has its own amount, which identifies it.
func TestServiceSurvivesTheLossOfItsDisk(t *testing.T) {
	d := newDrill(t)
	for round, hangAt := range []string{"", whileLoading, afterAdopting, ""} {
		if round%2 == 0 {
			d.crashUnderLoad()
		} else {
			d.crashWithDatabaseAhead()
			require.NoError(t, os.RemoveAll(d.path("backups/leases"))) // with that long interval, the recovery would first wait for 30 s
		}
		d.loseDisk()
		if hangAt != "" {
			p := d.start("MONEY_HANG="+hangAt, time.Hour)
			p.expect(hangAt)
			p.kill()
		}
	}

	p := d.start("MONEY=run", time.Hour)
	d.sendAndAwaitBooking(p)
	require.NoError(t, p.input.Close())
	require.NoError(t, p.cmd.Wait())
	require.Equal(t, sorted(d.surviving), d.readLog(), "the log has lost exactly the records after each newest point")
	require.Equal(t, sorted(d.surviving), sorted(d.readArchive()), "a clean stop loses nothing")
	require.Equal(t, sorted(d.due), sorted(d.readBooks()))
}

// A set holds transfers, by their amounts.
type set map[int]bool

func sorted(s set) []int { return slices.Sorted(maps.Keys(s)) }

type drill struct {
	t    *testing.T
	root string
	db   *sql.DB

	last      int          // the last transfer that was given to a process
	accepted  []acceptance // by the current process
	surviving set          // must be in the log
	due       set          // must be booked in the end: the surviving ones, and lost ones that were booked in time
}

type acceptance struct {
	cents, partition int
	time             time.Time
}

func newDrill(t *testing.T) *drill {
	d := &drill{t: t, root: t.TempDir(), surviving: set{}, due: set{}}
	d.db = openBooks(t.Context(), "file:"+d.path("books.db")+"?"+sqliteSettings)
	t.Cleanup(func() { d.db.Close() })
	return d
}

func (d *drill) path(name string) string { return filepath.Join(d.root, name) }

// crashUnderLoad kills a busy service shortly before a point is due, which is the worst time.
func (d *drill) crashUnderLoad() {
	p := d.start("MONEY=run", *drillInterval)
	d.sendAndAwaitBooking(p)
	awaited := d.last + 1
	var load sync.WaitGroup
	load.Go(func() {
		for d.send(p) == nil {
		}
	})
	defer load.Wait()
	defer p.kill()
	var number uint64
	d.await("a point with a transfer of the load", func() bool {
		newest := d.newestPoint()
		isNew := newest.Number != number
		number = newest.Number
		return isNew && d.readArchive()[awaited]
	})
	time.Sleep(time.Until(d.newestPoint().Time.Add(*drillInterval * 99 / 100))) // no check depends on this
}

// crashWithDatabaseAhead kills a service that has booked transfers since its last point. Unless the
// recovery leaves a gap, new transfers get their offsets, and count as booked.
func (d *drill) crashWithDatabaseAhead() {
	p := d.start("MONEY=run", time.Hour)
	defer p.kill()
	for {
		d.sendAndAwaitBooking(p)
		if !d.readArchive()[d.last] { // the point at the start may come late
			return
		}
	}
}

// loseDisk deletes the directory of the killed broker, and notes which transfers must come back.
func (d *drill) loseDisk() {
	require.NoError(d.t, os.RemoveAll(d.path("data")))
	archived := d.readArchive()
	var lost []acceptance
	for _, a := range d.accepted {
		if !archived[a.cents] {
			lost = append(lost, a)
			delete(d.surviving, a.cents)
			delete(d.due, a.cents)
		} else if i := slices.IndexFunc(lost, func(l acceptance) bool { return l.partition == a.partition }); i >= 0 {
			d.t.Fatalf("the archive has transfer %d, but not the earlier %d of its partition", a.cents, lost[i].cents)
		}
	}
	if archived[d.last] { // it may have been stored, but not confirmed
		d.surviving[d.last] = true
	}
	require.Equal(d.t, sorted(d.surviving), sorted(archived), "the archive has kept what earlier rounds had saved")
	maps.Copy(d.due, archived)
	maps.Copy(d.due, d.readBooks())
	if len(lost) > 0 {
		d.t.Logf("lost the last %d of %d transfers, which span %v", len(lost), len(d.accepted), d.accepted[len(d.accepted)-1].time.Sub(lost[0].time))
	}
	d.accepted = nil
}

// sendAndAwaitBooking sends a few transfers to each partition, and waits until nothing is left to book.
func (d *drill) sendAndAwaitBooking(p *process) {
	for range 20 {
		require.NoError(d.t, d.send(p))
	}
	d.await("the booking of all transfers", func() bool { return maps.Equal(d.readBooks(), d.due) })
}

// send gives the service a new transfer, and waits for its confirmation.
func (d *drill) send(p *process) error {
	d.last++
	if err := json.NewEncoder(p.input).Encode(Transfer{fmt.Sprint("account ", d.last%10), "shop", d.last}); err != nil {
		return err
	}
	line, err := p.readLine()
	if err != nil {
		return err
	}
	a := acceptance{cents: d.last, time: time.Now()}
	if _, err := fmt.Sscanf(line, "accepted at %d/", &a.partition); err != nil {
		return fmt.Errorf("%q: %w", line, err)
	}
	d.accepted = append(d.accepted, a)
	d.surviving[a.cents], d.due[a.cents] = true, true
	return nil
}

// await polls a condition. The limit only ends a test that has failed.
func (d *drill) await(what string, condition func() bool) {
	d.t.Helper()
	for limit := time.Now().Add(2 * time.Minute); !condition(); time.Sleep(5 * time.Millisecond) {
		require.True(d.t, time.Now().Before(limit), "gave up waiting for %s", what)
	}
}

// readBooks returns the booked transfers, and fails if one was booked twice.
func (d *drill) readBooks() set {
	rows, err := d.db.QueryContext(d.t.Context(), "SELECT cents FROM entries WHERE account = 'shop'")
	require.NoError(d.t, err)
	defer rows.Close()
	booked := set{}
	for rows.Next() {
		var cents int
		require.NoError(d.t, rows.Scan(&cents))
		require.False(d.t, booked[cents], "transfer %d is booked twice", cents)
		booked[cents] = true
	}
	require.NoError(d.t, rows.Err())
	return booked
}

// newestPoint returns the newest complete point, or the zero value.
func (d *drill) newestPoint() backup.Point {
	for point, err := range backup.Points(d.t.Context(), backup.Dir(d.path("backups"))) {
		require.NoError(d.t, err)
		if !point.Partial {
			return point
		}
	}
	return backup.Point{}
}

// readArchive returns the transfers in the newest complete point.
func (d *drill) readArchive() set {
	archived, point := set{}, d.newestPoint()
	for p := samsa.PartitionID(0); p < 4 && point.Topics > 0; p++ {
		for t, err := range transfers.Read(backup.Records(d.t.Context(), backup.Dir(d.path("backups")), point.Number, transfers.Name, p, 0)) {
			require.NoError(d.t, err)
			archived[t.Value.Cents] = true
		}
	}
	return archived
}

// readLog returns the sorted transfers in the stopped broker's directory, with any duplicates.
func (d *drill) readLog() (all []int) {
	broker, err := samsa.Open(d.t.Context(), samsa.Config{Dir: d.path("data")})
	require.NoError(d.t, err)
	defer broker.Close()
	partitions, err := broker.Client().Topic(transfers.Name).Partitions(d.t.Context())
	require.NoError(d.t, err)
	for _, p := range partitions {
		for t, err := range transfers.Read(p.Range(d.t.Context(), 0, -1)) {
			require.NoError(d.t, err)
			all = append(all, t.Value.Cents)
		}
	}
	slices.Sort(all)
	return all
}

// A process is a running service.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	input  io.WriteCloser
	output *bufio.Reader
}

func (d *drill) start(variable string, interval time.Duration) *process {
	cmd := exec.CommandContext(d.t.Context(), os.Args[0],
		"-dir", d.path("data"), "-db", d.path("books.db"), "-backup", d.path("backups"), "-interval", interval.String())
	cmd.Env, cmd.Stderr = append(os.Environ(), variable), os.Stderr
	input, err := cmd.StdinPipe()
	require.NoError(d.t, err)
	r, w, err := os.Pipe() // unlike StdoutPipe, it keeps the last lines of a killed process
	require.NoError(d.t, err)
	defer w.Close()
	cmd.Stdout = w
	require.NoError(d.t, cmd.Start())
	p := &process{d.t, cmd, input, bufio.NewReader(r)}
	d.t.Cleanup(func() { p.kill(); r.Close() })
	if d.last > 0 && variable == "MONEY=run" {
		p.expect("recovered from point")
	}
	return p
}

func (p *process) readLine() (string, error) { return p.output.ReadString('\n') }

func (p *process) expect(prefix string) {
	line, err := p.readLine()
	require.NoError(p.t, err)
	require.True(p.t, strings.HasPrefix(line, prefix), "got %q, want %q", line, prefix)
}

// kill is kill -9.
func (p *process) kill() {
	p.cmd.Process.Kill()
	p.cmd.Wait()
}

// These are the steps of a recovery at which a hangingStore stops.
const (
	whileLoading  = "the topic exists, but lacks its records"
	afterAdopting = "the archive names the new cluster, but the topic is not open yet"
)

// A hangingStore prints its step when a recovery reaches it, and then waits to be killed.
type hangingStore struct {
	backup.Store
	step string
}

func (s hangingStore) Read(ctx context.Context, name string, offset int64, buf []byte) (int, error) {
	if _, err := os.Stat(filepath.Join(*dir, transfers.Name+"-0")); strings.HasPrefix(name, "data/") && !errors.Is(err, os.ErrNotExist) {
		s.hangAt(whileLoading)
	}
	return s.Store.Read(ctx, name, offset, buf)
}

func (s hangingStore) Create(ctx context.Context, name string, data []byte) error {
	err := s.Store.Create(ctx, name, data)
	if strings.HasPrefix(name, "points/") {
		s.hangAt(afterAdopting)
	}
	return err
}

func (s hangingStore) hangAt(step string) {
	if step == s.step {
		fmt.Println(step)
		time.Sleep(time.Hour)
	}
}
