package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// sendOrders creates the topic orders with one partition if necessary, and returns the offset of the last value.
func sendOrders(t *testing.T, client *samsa.Client, values ...string) (last samsa.Offset) {
	t.Helper()
	require.NoError(t, client.EnsureTopic(t.Context(), samsa.TopicConfig{Name: "orders", Partitions: 1}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	defer producer.Close()
	for _, value := range values {
		rec, err := producer.Send(t.Context(), samsa.Record{Topic: "orders", Value: []byte(value)})
		require.NoError(t, err)
		last = rec.Offset
	}
	return last
}

func readValues(t *testing.T, client *samsa.Client, topic string) (values []string) {
	t.Helper()
	for rec, err := range client.Topic(topic).Partition(0).Range(t.Context(), 0, -1) {
		require.NoError(t, err)
		values = append(values, string(rec.Value))
	}
	return values
}

func archivedOrders(t *testing.T, archive string) (values []string) {
	t.Helper()
	for rec, err := range backup.Records(t.Context(), backup.Dir(archive), 0, "orders", 0, 0) {
		require.NoError(t, err)
		values = append(values, string(rec.Value))
	}
	return values
}

// withBroker runs an application's broker for the time of a call.
func withBroker(t *testing.T, cfg samsa.Config, do func(*samsa.Client)) {
	t.Helper()
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	defer func() { require.NoError(t, broker.Close()) }()
	do(broker.Client())
}

// archiveOrders makes a point for each value in the archive "backups", and returns the points. It takes
// a minute for each, so it needs the fake clock.
func archiveOrders(t *testing.T, values ...string) (points []backup.Point) {
	t.Helper()
	withBroker(t, samsa.Config{}, func(client *samsa.Client) {
		for _, value := range values {
			sendOrders(t, client, value)
			point, err := backup.Once(t.Context(), client, backup.Dir("backups"), backup.Config{})
			require.NoError(t, err)
			points = append(points, point)
			time.Sleep(time.Minute + time.Second/3)
		}
	})
	return points
}

// A readRecorder is a store that remembers the name of the last object read.
type readRecorder struct {
	backup.Store
	mu   sync.Mutex // points are read concurrently
	last string
}

func (s *readRecorder) Read(ctx context.Context, name string, offset int64, buf []byte) (int, error) {
	s.mu.Lock()
	s.last = name
	s.mu.Unlock()
	return s.Store.Read(ctx, name, offset, buf)
}

// damageNewestData changes a byte of the object that has the newest order in the archive "backups", and
// returns its name. A listing cannot identify that object: a round that a shutdown interrupts leaves an
// unreferenced upload with the same point number.
func damageNewestData(t *testing.T) string {
	t.Helper()
	store := &readRecorder{Store: backup.Dir("backups")}
	for _, err := range backup.Records(t.Context(), store, 0, "orders", 0, 0) {
		require.NoError(t, err)
	}
	require.Regexp(t, "^data/", store.last)
	file := filepath.Join("backups", store.last)
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	data[len(data)-1]++
	require.NoError(t, os.WriteFile(file, data, 0o600))
	return store.last
}

// inEmptyDir runs a test on the fake clock, in an empty working directory.
func inEmptyDir(t *testing.T, test func(*testing.T, *cliRunner)) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) { test(t, &cliRunner{t: t}) })
}

func TestBackupCommandsRejectBadInputWithoutCreatingFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	s := &cliRunner{t: t}
	for line, want := range map[string]string{
		"backup list s3://bucket/prefix":        "use samsa-s3",
		"backup once S3:/bucket -dir data":      "use samsa-s3",
		"serve -backup s3://bucket":             "use samsa-s3",
		"backup run gs://bucket":                "gs:// is no kind of archive",
		"backup run b -interval 0s":             "give 1ms or more",
		"backup once b -topics a-.*":            "regular expressions are not supported",
		"backup once data/b -dir data":          "inside the data directory",
		"backup once b -dir=":                   "give the path of a directory",
		"backup restore b -point 3 -at 1h":      "give one of them",
		"backup restore b -at 2999-01-31 08:00": "in the future",
		"backup restore b -dir data -addr a:1":  "give one of them",
		"backup restore b -id 2":                "give both or neither",
		"skip -dir data -gap none":              "above 0",
		"serve -dir data -backup data/backups":  "inside the data directory",
		"serve -dir data -backup-interval 1m":   "need -backup",
	} {
		if strings.HasPrefix(line, "serve") {
			line += " -listen 0 -kafka 0 -page 0"
		}
		s.requireExit(2, want, line)
	}
	for _, line := range []string{"backup list b", "backup verify b", "backup restore b -dir data"} {
		s.requireExit(1, "has no points; check its name", line)
	}
	for _, line := range []string{"backup once b -dir data", "skip -yes -dir data"} {
		s.requireExit(1, "data is not a broker's data directory", line)
	}
	files, err := os.ReadDir(".")
	require.NoError(t, err)
	require.Empty(t, files)
}

func TestBackupListShowsTheNewestPointsAndDamage(t *testing.T) {
	sample.SkipInPlainRun(t)
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		points := archiveOrders(t, strings.Split("abcdefghijklmnopqrstu", "")...)
		newest := points[20]
		lines := strings.Split(s.mustRun("backup list backups"), "\n")
		require.Len(t, lines, 22)
		require.Regexp(t, fmt.Sprintf(`^%d +\S+ +1m +complete +1 +0 +21 `, newest.Number), lines[1])
		all := s.mustRun("backup list backups -all -json")
		require.Contains(t, all, fmt.Sprintf(`{"Number":%d,`, points[0].Number))

		require.NoError(t, os.WriteFile(fmt.Sprintf("backups/points/%020d", newest.Number), []byte("x"), 0o600))
		code, out, stderr := s.run("backup list backups")
		require.Equal(t, 3, code)
		require.Regexp(t, fmt.Sprintf(`CLUSTER\n%d `, points[19].Number), out)
		require.Contains(t, stderr, fmt.Sprintf("points/%020d", newest.Number))
		require.NoError(t, os.Rename("backups", "my backups"))
		s.requireExit(3, fmt.Sprint("restore 'my backups' -point ", points[19].Number), "backup verify", "my backups")
	})
}

func TestBackupRestoreChoosesThePointAtAListedTime(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		archiveOrders(t, "a", "b", "c")
		second := strings.Fields(strings.Split(s.mustRun("backup list backups"), "\n")[2])
		before := s.mustRun("backup list backups -json")
		out := s.mustRun("backup restore backups -dir data -id 7 -adopt=false -gap none -at", second[1])
		require.Contains(t, out, "from point "+second[0])
		require.Equal(t, before, s.mustRun("backup list backups -json"), "a trial leaves the archive alone")
		withBroker(t, samsa.Config{ID: 7, Dir: "data"}, func(client *samsa.Client) {
			require.Equal(t, []string{"a", "b"}, readValues(t, client, "orders"))
			require.EqualValues(t, 2, sendOrders(t, client, "d"))
		})
		s.requireExit(1, "move data aside", "backup restore backups -dir data -adopt")
	})
}

func TestBackupRestoreNeverAdoptsTheArchiveUnasked(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		archiveOrders(t, "a")
		before := s.mustRun("backup list backups -json")
		s.requireExit(2, "give -adopt or -adopt=false", "backup restore backups -dir drill")
		require.NoDirExists(t, "drill")
		s.mustRun("backup restore backups -dir scratch -topics orders")
		s.mustRun("backup restore backups -dir other -rename orders=old")
		require.Equal(t, before, s.mustRun("backup list backups -json"))
	})
}

func TestBackupRestoreLetsAnApplicationStartDespiteADamagedArchive(t *testing.T) {
	sample.Heavy(t)
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		points := archiveOrders(t, "a", "b")
		require.Contains(t, s.mustRun("backup verify backups -deep"), fmt.Sprint("usable one is point ", points[1].Number))
		object := damageNewestData(t)
		withBroker(t, samsa.Config{Dir: "data"}, func(client *samsa.Client) {
			_, err := backup.Recover(t.Context(), client, backup.Dir("backups"))
			require.ErrorIs(t, err, backup.ErrDamaged)
			s.requireExit(1, "a broker is running in data", "backup restore backups -dir data -adopt")
		})
		remedy := fmt.Sprint("-point ", points[0].Number)
		code, out, stderr := s.run("backup verify backups -deep -json")
		require.Equal(t, 3, code)
		require.Contains(t, out, `"Damage":[{"Object":"`+object)
		require.Regexp(t, "samsa backup restore backups "+remedy+" .* 1 record\n.* restore backups -partial .* 2 records\n", stderr)
		require.Contains(t, stderr, "if the cluster still has its data, do not restore")
		s.requireExit(1, object, "backup restore backups -dir data -adopt")
		s.requireExit(0, "orders/0 has lost the offsets from 1 up to 2", "backup restore backups -dir trial -adopt=false -partial")

		s.interactive, s.stdin = true, "n\n"
		s.requireExit(1, "nothing was changed", "backup restore backups -dir data "+remedy)
		s.stdin = "y\n"
		s.requireExit(0, "data takes over", "backup restore backups -dir data "+remedy)
		withBroker(t, samsa.Config{Dir: "data"}, func(client *samsa.Client) {
			_, err := backup.Recover(t.Context(), client, backup.Dir("backups"))
			require.NoError(t, err)
			require.Greater(t, sendOrders(t, client, "c"), backup.DefaultGap)
		})
		s.requireExit(2, "inside the data directory", "backup run data/backups")
		s.requireExit(2, "backups is an archive", "backup once other -dir backups")
		s.requireExit(0, "-topics has odrers, which matches no topic", "backup once backups -dir data -topics odrers,ord*")
		require.Equal(t, []string{"a", "c"}, archivedOrders(t, "backups"))
		s.requireExit(3, "no restore is needed", "backup verify backups -deep")
	})
}

// An interruptingStore interrupts a recovery before it adopts the archive.
type interruptingStore struct {
	backup.Store
	interrupt func()
}

func (s interruptingStore) Create(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, "points/") {
		s.interrupt()
		return ctx.Err()
	}
	return s.Store.Create(ctx, name, data)
}

func TestBackupRestoreFinishesAnInterruptedRecovery(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		points := archiveOrders(t, "a", "b")
		withBroker(t, samsa.Config{Dir: "data"}, func(client *samsa.Client) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			_, err := backup.Recover(ctx, client, interruptingStore{backup.Dir("backups"), interrupt})
			require.ErrorIs(t, err, context.Canceled)
		})
		s.requireExit(1, "move data aside", fmt.Sprint("backup restore backups -dir data -adopt -point ", points[0].Number))
		s.mustRun("backup restore backups -dir data -adopt")
		withBroker(t, samsa.Config{Dir: "data"}, func(client *samsa.Client) { require.Equal(t, []string{"a", "b"}, readValues(t, client, "orders")) })
	})
}

func TestSkipAsksAndThenLeavesAGapInAStoppedBroker(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		cfg := samsa.Config{ID: 4, Dir: "data"}
		withBroker(t, cfg, func(client *samsa.Client) { sendOrders(t, client, "a") })
		s.requireExit(2, "restore it instead, because it may have newer records. Skip 1000000000 offsets in every partition of 1 topic for good? Add -yes", "skip -dir data")
		s.mustRun("skip -dir data -gap 1,000 -yes")
		withBroker(t, cfg, func(client *samsa.Client) {
			require.EqualValues(t, 1001, sendOrders(t, client, "b"))
			require.Equal(t, []string{"a", "b"}, readValues(t, client, "orders"))
		})
	})
}

func TestDirRefusesMembersOfALargerCluster(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		for _, voters := range [][]samsa.Voter{{{ID: 1, Addr: "1"}}, {{ID: 1, Addr: "1"}, {ID: 2, Addr: "2"}}} {
			network, dirs := transport.NewNetwork(), []string{t.TempDir(), t.TempDir()}
			var brokers []*samsa.Broker
			for i, dir := range dirs {
				b, err := samsa.Open(t.Context(), samsa.Config{ID: samsa.BrokerID(i + 1), Dir: dir, Addr: fmt.Sprint(i + 1), Transport: network, Voters: voters})
				require.NoError(t, err)
				brokers = append(brokers, b)
			}
			require.NoError(t, brokers[1].Ready(t.Context()))
			require.NoError(t, brokers[0].Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Replicas: 2}))
			for _, b := range brokers {
				require.NoError(t, b.Close())
			}
			for _, dir := range dirs {
				s.requireExit(1, "belongs to a cluster of several brokers", "skip -yes -dir", dir)
			}
		}
	})
}

func TestBackupCommandsWorkOnARunningCluster(t *testing.T) {
	t.Chdir(t.TempDir())
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	client, s := broker.Client(), &cliRunner{t: t, addr: addr}
	sendOrders(t, client, "a")

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	exitCode := make(chan int, 1)
	go func() {
		exitCode <- run(ctx, []string{"backup", "run", "backups", "-interval", "1h", "-addr", addr}, cli.Console{Out: t.Output(), Err: t.Output()})
	}()
	require.Eventually(t, func() bool { return strings.Contains(s.mustRun("status -json"), `"Complete":true`) }, time.Minute, time.Millisecond)
	sendOrders(t, client, "b")
	interrupt()
	require.Zero(t, <-exitCode)
	require.Equal(t, []string{"a", "b"}, archivedOrders(t, "backups"), "the interrupt makes a last point")

	code, _, stderr := s.run("backup restore backups -rename orders=old")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "-new-ids")
	require.NotContains(t, stderr, "Config")
	var report backup.Report
	require.NoError(t, json.Unmarshal([]byte(s.mustRun("backup restore backups -rename orders=old -new-ids -json")), &report))
	require.Equal(t, "old", report.Topics[0].Name)
	require.Equal(t, []string{"a", "b"}, readValues(t, client, "old"))
	s.mustRun("topic delete orders -yes")
	require.Contains(t, s.mustRun("backup restore backups -new-ids"), "WHERE topic_id = '"+report.Topics[0].ArchivedID+"';\n")

	s.requireExit(1, "it knows "+backup.Dir("backups").String(), "backup forget other")
	s.mustRun("backup forget backups")
	require.NotContains(t, s.mustRun("status -json"), "Backups")
}

func TestBackupCommandsRefuseSwappedDirectories(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		archiveOrders(t, "a")
		withBroker(t, samsa.Config{Dir: "data"}, func(*samsa.Client) {})
		for line, want := range map[string]string{
			"serve -dir backups -backup data":                 "data is a broker's data directory",
			"serve -backup data":                              "data is a broker's data directory",
			"serve -dir backups -backup lost":                 "backups is an archive",
			"serve -dir backups/new -backup backups":          "inside the archive",
			"backup once data -dir backups":                   "data is a broker's data directory",
			"backup restore backups -dir backups/data -adopt": "inside the archive",
		} {
			if strings.HasPrefix(line, "serve") {
				line += " -listen 0 -kafka 0 -page 0"
			}
			s.requireExit(2, want, line)
		}
	})
}

// interruptedOnOpen is a context that ends as soon as a broker has claimed the directory "data".
type interruptedOnOpen struct {
	context.Context
	interrupt func()
}

func (c interruptedOnOpen) Done() <-chan struct{} {
	if _, err := os.Stat("data/broker"); err == nil {
		c.interrupt()
	}
	return c.Context.Done()
}

func TestBackupRestoreContinuesAfterAnInterruptOfTheBrokersFirstStart(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		archiveOrders(t, "a")
		const line = "backup restore backups -adopt=false -dir data"
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var stderr strings.Builder
		require.Equal(t, 4, run(interruptedOnOpen{ctx, interrupt}, strings.Fields(line+" -id 7"), cli.Console{Out: t.Output(), Err: &stderr}))
		require.Regexp(t, "^samsa: interrupted; repeat the command", stderr.String())
		s.mustRun(line)
		withBroker(t, samsa.Config{ID: 7, Dir: "data"}, func(client *samsa.Client) { require.Equal(t, []string{"a"}, readValues(t, client, "orders")) })
	})
}

func TestDirKeepsRootOutOfAnotherUsersDirectory(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, s *cliRunner) {
		if os.Geteuid() != 0 || os.Chown(".", 1234, 1234) != nil {
			t.Skip("only root can change owners")
		}
		archiveOrders(t, "a")
		s.requireExit(0, "chown -R 1234 new/data", "backup restore backups -dir new/data -adopt")
		require.NoError(t, os.Chown("new/data/broker", 1234, 1234))
		s.requireExit(1, "runs as user 1234", "skip -yes -dir new/data")
	})
}
