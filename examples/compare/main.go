// Compare benchmarks Samsa against other logs and prints the tables for docs/performance.md.
//
//	cd examples/compare && go run .
//
// The systems under test are:
//
//   - limit: a baseline that does only the work that no log can avoid (baseline.go)
//   - Samsa: embedded, through its Go API (samsa.go)
//   - listener: Samsa through its Kafka listener (go_brokers.go)
//   - NATS: embedded NATS JetStream (nats.go)
//   - kfake: franz-go's fake Kafka broker (go_brokers.go)
//   - Kafka: Apache Kafka (kafka.go)
//
// In each round, the systems take turns running the workloads in workloads.go, each in a new
// process. A consumer reads while the producer sends, and verifies every record. The tables show
// the medians over all rounds. The exit code is 1 if a record is lost, reordered or corrupted.
//
// To compare only the systems that speak the Kafka protocol:
//
//	go run . -only listener,kfake,Kafka
//
// Kafka requires Java 17 or later, and either Maven or a Kafka installation (-kafka DIR). The
// replicated workloads run three Kafka brokers, which need 3 GiB of memory. The machine should
// otherwise be idle. To profile one system:
//
//	go run . -contestant Samsa -copies 1 -cpuprofile cpu.out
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
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

var (
	rounds       = flag.Int("rounds", 3, "`number` of times that each contestant runs")
	systemFilter = flag.String("only", "", "`names` of the contestants to run, with commas (default: all)")
	short        = flag.Bool("short", false, "only show that everything works: one round with few records, and no Kafka without -kafka")
	kafkaDir     = flag.String("kafka", "", "`directory` of an installed Kafka (default: Maven finds one)")
	pairCount    = flag.Int("pairs", 0, "compare only Samsa and the limit, in this `number` of short turns within one process")
	useBatches   = flag.Bool("batches", false, "with -pairs: Samsa sends with SendAll and reads with Poll")
	rowFilter    = flag.String("row", "", "with -pairs: only rows with this `text` in their names")
	baseDir      = flag.String("dir", "", "`directory` on the disk to be measured (default: that for temporary files)")

	// The program passes the remaining flags to its child processes.
	systemName   = flag.String("contestant", "", "run only the contestant with this `name`, and print its figures as JSON")
	replicaCount = flag.Int("copies", 1, "with -contestant: the `number` of copies, 1 or 3")
	classPath    = flag.String("classpath", "", "with -contestant Kafka: the class `path` of Kafka (default: as -kafka says)")
	serveID      = flag.Int("serve", 0, "with -contestant listener or kfake: run only broker `number` N, at the ports that follow")
	cpuProfile   = flag.String("cpuprofile", "", "with -contestant: write a profile to `file`, and those of its other processes to FILE.broker1 and so on")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	switch {
	case flag.NArg() > 0 && *serveID == 0 || *rounds < 1 || *pairCount < 0:
		err = errors.New("usage: compare [-rounds N] [-only NAMES] [-short] [-kafka DIR] [-dir DIR], where N is at least 1")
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
	for _, name := range strings.Split(*systemFilter, ",") {
		if name != "" && !slices.ContainsFunc(comparedSystems, func(c systemSpec) bool { return c.name == name }) {
			return fmt.Errorf("-only: there is no contestant %q", name)
		}
	}
	began := time.Now()
	dir, err := os.MkdirTemp(*baseDir, "compare-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path, kafkaErr := "", errors.New("-short leaves it out")
	if !*short || *kafkaDir != "" {
		fmt.Fprintln(os.Stderr, "looking for Kafka; the first time, Maven downloads it")
		path, kafkaErr = findKafka(ctx, *kafkaDir)
	}
	if kafkaErr != nil && *kafkaDir != "" {
		return kafkaErr
	}
	if *short {
		*rounds = 1
	}

	results := make(resultSet)
	var failures []error
	for round := range *rounds {
		for _, replicas := range []int{1, 3} {
			for i := range comparedSystems {
				c := comparedSystems[(i+round)%len(comparedSystems)] // Rotate the order from round to round.
				if replicas > c.maxReplicas || *systemFilter != "" && !slices.Contains(strings.Split(*systemFilter, ","), c.name) || c.name == "Kafka" && kafkaErr != nil {
					continue
				}
				fmt.Fprintf(os.Stderr, "round %d of %d: %s, copies: %d\n", round+1, *rounds, c.name, replicas)
				err := runChildProcess(ctx, results, c.name, "-copies", fmt.Sprint(replicas), "-dir", dir, "-classpath", path)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				if err != nil {
					failures = append(failures, fmt.Errorf("%s: %w", c.name, err))
				}
			}
		}
		if *systemFilter != "" {
			continue
		}
		fmt.Fprintf(os.Stderr, "round %d of %d: growth\n", round+1, *rounds)
		if err := runChildProcess(ctx, results, scalingBenchmarkName, "-dir", dir); err != nil {
			failures = append(failures, fmt.Errorf("growth: %w", err))
		}
	}

	fmt.Print(results.formatTables())
	if kafkaErr != nil {
		fmt.Printf("\nKafka is left out: %v.\n", kafkaErr)
	}
	fmt.Printf("\n%s\n\n```sh\ncd examples/compare && go run . %s\n```\n", describeMachine(dir), strings.Join(os.Args[1:], " "))
	fmt.Fprintln(os.Stderr, "took", time.Since(began).Round(time.Second))
	return errors.Join(failures...)
}

// runChildProcess runs this program as a child process for one system, and adds the child's
// measurements to results.
func runChildProcess(ctx context.Context, results resultSet, name string, args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	args = append(args, "-contestant", name, fmt.Sprintf("-short=%v", *short))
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
