// Compare benchmarks Samsa against other logs and prints the tables for docs/reference/performance.md.
//
//	cd examples/compare && go run .
//
// It has ten scenarios (scenarios.go). Samsa keeps its default settings in all but the last:
//
//   - senders: 128 goroutines that each wait for one record, with an fsync in every system
//   - service: the same while a handler receives and acknowledges the records, also on a busy host
//   - tls: three broker processes with mutual TLS, and each system's own client
//   - handlers: a pool of workers that handles a backlog of records
//   - chain: three handlers in a row that pass each ride on exactly once, in one App and in three
//   - jobs: a work queue with plain jobs, jobs with an ID and delayed jobs
//   - transactions: producers that commit transactions over three partitions, with franz-go
//   - share: the workers of a share group on batches of 16 KiB, with franz-go
//   - history: an event store, with conditional sends per key and reads of one key's records
//   - unsynced: one producer and one consumer, and no system waits for an fsync
//
// The systems under test are:
//
//   - limit: a baseline that does only the work that no log can avoid (baseline*.go)
//   - Samsa: through its Go API (samsa.go)
//   - Samsa over TCP: the same with a broker process, in the service scenario
//   - listener: Samsa through its Kafka listener (go_brokers.go)
//   - NATS: NATS JetStream (nats.go)
//   - kfake: franz-go's fake Kafka broker (go_brokers.go)
//   - Kafka: Apache Kafka (kafka.go)
//   - default Kafka: Apache Kafka without fsyncs, in the transactions scenario
//   - Redis: Redis Streams (redis.go)
//   - RabbitMQ: its quorum queues (rabbitmq.go)
//   - River: a job queue on PostgreSQL, in the chain scenario (river.go)
//   - Asynq and default Asynq: a job queue on Redis, in the jobs scenario (asynq.go)
//
// In each round, the systems take turns running a scenario, each in a new process. A consumer
// verifies every record. The tables show the medians over all rounds. The exit code is 1 if a
// record is lost, repeated, reordered or corrupted.
//
// To select scenarios, rows and systems:
//
//	go run . -scenario senders -row "1 broker" -partitions 1,1000 -only limit,Samsa
//	go run . -scenario unsynced -only listener,kfake,Kafka
//
// Redis, RabbitMQ, River and Asynq take part if their servers are on the PATH. To install them:
//
//	micromamba create -n peers -c conda-forge redis-server rabbitmq-server postgresql && micromamba activate peers
//
// Kafka requires Java 17 or later, and either Maven or a Kafka installation (-kafka DIR). The
// replicated workloads run three Kafka brokers, which need 3 GiB of memory. The machine should
// otherwise be idle. To profile one system:
//
//	go run . -scenario senders -contestant Samsa -copies 1 -cpuprofile cpu.out
//
// Kafka is warmed up first, because a new JVM needs three times the CPU time per record. The peak
// memory of the Go systems includes garbage, so GOMEMLIMIT lowers it.
//
// On a busy machine, results from separate processes are not comparable. The -pairs flag instead
// alternates between Samsa and the baseline in one process. To see what fraction of the baseline's
// throughput Samsa reaches, and where it spends the remaining time:
//
//	go run . -pairs 15 -row "12 partitions" -cpuprofile cpu.out
//	go tool pprof -top -tagfocus contestant=Samsa cpu.out
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

var (
	rounds          = flag.Int("rounds", 3, "`number` of times that each contestant runs")
	systemFilter    = flag.String("only", "", "`names` of the contestants to run, with commas (default: all)")
	scenarioFilter  = flag.String("scenario", "", "`names` of the scenarios to run, with commas: senders, service, tls, handlers, chain, jobs, transactions, share, history, unsynced (default: all)")
	runTime         = flag.Duration("duration", 2*time.Second, "approximate `time` for each row, except in the unsynced scenario")
	jvmWarmUpTime   = flag.Duration("warmup", 2*time.Minute, "`time` for which Kafka is warmed up, except in the unsynced scenario")
	partitionCounts = countList{1, 24, 100}
	short           = flag.Bool("short", false, "only show that everything works: one round with few records, and no Kafka without -kafka")
	kafkaDir        = flag.String("kafka", "", "`directory` of an installed Kafka (default: Maven finds one)")
	pairCount       = flag.Int("pairs", 0, "compare only Samsa and the limit, in this `number` of short turns within one process")
	useBatches      = flag.Bool("batches", false, "with -pairs: Samsa sends with SendAll and reads with Poll")
	rowFilter       = flag.String("row", "", "only rows with this `text` in their names")
	baseDir         = flag.String("dir", "", "`directory` on the disk to be measured (default: that for temporary files)")

	// The program passes the remaining flags to its child processes.
	systemName   = flag.String("contestant", "", "run only the contestant with this `name`, and in one scenario (default: unsynced), and print its figures as JSON")
	replicaCount = flag.Int("copies", 1, "with -contestant: the `number` of copies, 1 or 3")
	classPath    = flag.String("classpath", "", "the class `path` of Kafka (default: as -kafka says)")
	serveID      = flag.Int("serve", 0, "with -contestant: run only broker `number` N, at the ports that follow, until standard input is closed")
	cpuProfile   = flag.String("cpuprofile", "", "with -contestant: write a profile to `file`, and those of its other processes to FILE.broker1 and so on")
)

const minRunTime = 50 * time.Millisecond

func main() {
	flag.Var(&partitionCounts, "partitions", "`numbers` of partitions for the waiting senders, with commas")
	flag.Parse()
	if *short {
		*rounds, *runTime, *jvmWarmUpTime = min(*rounds, 1), min(*runTime, minRunTime), 0
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	switch {
	case flag.NArg() > 0 && *serveID == 0 || *rounds < 1 || *pairCount < 0 || *runTime < minRunTime:
		err = errors.New("usage: compare [-rounds N] [-scenario NAMES] [-row TEXT] [-only NAMES] [-duration TIME] [-short] [-kafka DIR] [-dir DIR], " +
			"where N is at least 1, and TIME at least 50ms")
	case *systemName != "":
		err = runSingleSystem(ctx)
	case *pairCount > 0:
		err = compareWithBaseline(ctx)
	default:
		err = compareSystems(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		os.Exit(1)
	}
}

// compareSystems runs all rounds and prints the tables.
func compareSystems(ctx context.Context) error {
	selected, err := selectScenarios()
	if err != nil {
		return err
	}
	began := time.Now()
	dir, err := os.MkdirTemp(*baseDir, "compare-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.Chmod(dir, 0o711); err != nil { // PostgreSQL may run as another user.
		return err
	}
	path, kafkaErr := kafkaClassPath(ctx, selected)
	if kafkaErr != nil && *kafkaDir != "" {
		return kafkaErr
	}

	var failures []error
	leftOut := make(map[string]error)
	if kafkaErr != nil {
		leftOut["Kafka"] = kafkaErr
	}
	for _, s := range selected {
		s.systems = slices.DeleteFunc(slices.Clone(s.systems), func(c systemSpec) bool {
			err := whyLeftOut(c)
			if err != nil && isSelected(c) {
				leftOut[c.name] = err
			}
			return err != nil || kafkaErr != nil && isKafka(c)
		})
		results := make(resultSet)
		for round := range *rounds {
			failures = append(failures, runRound(ctx, results, s, round, "-dir", dir, "-classpath", path))
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		fmt.Print(s.format(results, s))
	}
	for _, name := range slices.Sorted(maps.Keys(leftOut)) {
		fmt.Printf("\n%s is left out: %v.\n", name, leftOut[name])
	}
	fmt.Printf("\n%s\n\n```sh\ncd examples/compare && go run . %s\n```\n", describeMachine(dir), shellWords(os.Args[1:]))
	fmt.Fprintln(os.Stderr, "took", time.Since(began).Round(time.Second))
	return errors.Join(failures...)
}

// shellWords joins args, and quotes those that a shell would split or expand.
func shellWords(args []string) string {
	words := slices.Clone(args)
	for i, word := range words {
		if strings.ContainsAny(word, " *") {
			words[i] = strconv.Quote(word)
		}
	}
	return strings.Join(words, " ")
}

// selectScenarios validates -scenario and -only, and returns the scenarios in which the flags leave
// something to measure.
func selectScenarios() (selected []scenario, err error) {
	for name := range strings.SplitSeq(*systemFilter, ",") {
		hasSystem := func(s scenario) bool {
			return slices.ContainsFunc(s.systems, func(c systemSpec) bool { return c.name == name })
		}
		if name != "" && !slices.ContainsFunc(scenarios, hasSystem) {
			return nil, fmt.Errorf("-only: there is no contestant %q", name)
		}
	}
	for name := range strings.SplitSeq(*scenarioFilter, ",") {
		if _, err := findScenario(name); name != "" && err != nil {
			return nil, err
		}
	}
	for _, s := range scenarios {
		if selects(*scenarioFilter, s.name) && len(s.rows()) > 0 && slices.ContainsFunc(s.systems, isSelected) {
			selected = append(selected, s)
		}
	}
	if len(selected) == 0 {
		return nil, errors.New("-scenario, -row and -only leave nothing to measure")
	}
	return selected, nil
}

func isSelected(c systemSpec) bool { return selects(*systemFilter, c.name) }
func isKafka(c systemSpec) bool    { return strings.HasSuffix(c.name, "Kafka") }

// measuresScaling reports whether the unsynced scenario includes the scaling table.
func measuresScaling() bool { return *systemFilter == "" && *rowFilter == "" }

// kafkaClassPath returns Kafka's class path if a selected scenario needs it. The error explains why
// Kafka is left out.
func kafkaClassPath(ctx context.Context, selected []scenario) (string, error) {
	needed := slices.ContainsFunc(selected, func(s scenario) bool {
		return slices.ContainsFunc(s.systems, func(c systemSpec) bool { return isKafka(c) && isSelected(c) })
	})
	switch {
	case !needed || *classPath != "":
		return *classPath, nil
	case *short && *kafkaDir == "":
		return "", errors.New("-short leaves it out")
	}
	fmt.Fprintln(os.Stderr, "looking for Kafka; the first time, Maven downloads it")
	return findKafka(ctx, *kafkaDir)
}

// runRound runs every selected system of a scenario once. It passes args to the child processes.
func runRound(ctx context.Context, results resultSet, s scenario, round int, args ...string) error {
	var failures []error
	run := func(name string, replicas int) {
		fmt.Fprintf(os.Stderr, "%s, round %d of %d: %s, copies: %d\n", s.name, round+1, *rounds, name, replicas)
		err := runChildProcess(ctx, results, name, append([]string{"-scenario", s.name, "-copies", fmt.Sprint(replicas)}, args...)...)
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %s: %w", s.name, name, err))
		}
	}
	for _, replicas := range []int{1, 3} {
		for i := range s.systems {
			c := s.systems[(i+round)%len(s.systems)] // Rotate the order from round to round.
			if ctx.Err() == nil && isSelected(c) && replicas <= c.maxReplicas && len(s.rowsWith(replicas)) > 0 {
				run(c.name, replicas)
			}
		}
	}
	if s.name == unsyncedScenario && measuresScaling() {
		run(scalingBenchmarkName, 1)
	}
	return errors.Join(failures...)
}

// runChildProcess runs this program as a child process for one system, and adds the child's
// measurements to results.
func runChildProcess(ctx context.Context, results resultSet, name string, args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	args = append(args, "-contestant", name, fmt.Sprintf("-short=%v", *short),
		"-row", *rowFilter, "-duration", runTime.String(), "-warmup", jvmWarmUpTime.String(), "-partitions", partitionCounts.String())
	cmd := exec.CommandContext(ctx, self, args...)
	// An interrupt lets the child stop its brokers.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 20 * time.Second
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for lines := json.NewDecoder(out); ; {
		var m measurement
		if err := lines.Decode(&m); errors.Is(err, io.EOF) {
			return cmd.Wait()
		} else if err != nil {
			return errors.Join(err, cmd.Process.Kill(), cmd.Wait())
		}
		results[m.Line] = append(results[m.Line], m)
	}
}
