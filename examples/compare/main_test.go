package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestMain runs main instead of the tests if COMPARE_AS_PROGRAM is set, because the program starts
// itself as a child process.
func TestMain(m *testing.M) {
	if os.Getenv("COMPARE_AS_PROGRAM") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestShortFlagPrintsCompleteResultTables(t *testing.T) {
	t.Setenv("COMPARE_AS_PROGRAM", "1")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-short", "-partitions", "1,3", "-dir", t.TempDir())
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	missing := map[string]int{ // expected number of empty cells, keyed by row prefix
		"| records per second | limit | Samsa | listener | NATS | kfake | Samsa / limit |": 0,
		"| 1 broker, 3 partitions |": 0,
		"| 3 brokers, 1 partition |": 1, // kfake
		"| records per second | limit | Samsa | Samsa over TCP | Samsa / limit |": 0,
		"| 24 partitions |":                                        0,
		"| busy host |":                                            0,
		"| 128 senders, 3 partitions |":                            0,
		"| streaming, 12 partitions |":                             0,
		"| 16 workers, no work |":                                  2, // there is no ideal rate
		"| 200 workers, 20 ms of waiting |":                        0,
		"| rides per second | Samsa |":                             0,
		"| 1 instance, 20 rides per second |":                      0,
		"| 3 instances, 128 rides in flight |":                     0,
		"| jobs per second | Samsa |":                              0,
		"| with an ID, 1 sender |":                                 0,
		"| delayed, 128 senders |":                                 0,
		"| plain, 20 jobs per second |":                            0,
		"| transactions per second | listener |":                   0,
		"| 1 broker, 20 workers, whole batches |":                  0,
		"| 3 brokers, 20 workers, 10 records at a time |":          1, // kfake
		"| calls per second | Samsa | NATS | Samsa / best other |": 0,
		"| fraction of the rate of plain sends | Samsa | NATS |":   0,
		"| plain sends, 1 broker |":                                0,
		"| conditional sends, 3 brokers |":                         0,
		"| history of 100 records among 2,500, 3 brokers |":        0,
		"| 16 producers, 3 records |":                              0,
		"| 1 KiB, 12 partitions |":                                 2, // Kafka and the listener/Kafka ratio
		"| 1 KiB, 12 partitions, one after the other: only read |": 2,
		"| 1 KiB, 3 partitions, 3 copies |":                        3, // also kfake, which does not replicate
		"| start to the first acknowledged record, ms |":           2,
		"| " + latencyLabel(1) + " |":                              2,
		"| " + latencyLabel(3) + " |":                              3,
		"| start to the first acknowledged record, ms, 3 copies |": 3,
		"| " + scalingCases[0].name + " |":                         2, // -short skips the sizes 100 and 1,000
		"| " + scalingCases[len(scalingCases)-1].name + " |":       2,
	}
	for line := range strings.Lines(string(out)) {
		for start, want := range missing {
			if strings.HasPrefix(line, start) {
				if got := strings.Count(line, "–"); got != want {
					t.Errorf("%d empty cells, want %d: %s", got, want, line)
				}
				delete(missing, start)
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("no line begins with %v:\n%s", missing, out)
	}
}

func TestPairsFlagPrintsBaselineComparisonTable(t *testing.T) {
	t.Setenv("COMPARE_AS_PROGRAM", "1")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-short", "-pairs", "1", "-row", "12 partitions", "-dir", t.TempDir())
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	if len(lines) != 4 || !strings.HasPrefix(lines[2], "| 1 KiB, 12 partitions |") || !strings.HasPrefix(lines[3], "| 100 B, 12 partitions |") {
		t.Errorf("want a header and two rows:\n%s", out)
	}
	if strings.Contains(string(out), "–") {
		t.Errorf("a cell is empty:\n%s", out)
	}
}

func TestUnknownSystemNameIsRejected(t *testing.T) {
	t.Setenv("COMPARE_AS_PROGRAM", "1")
	out, err := exec.CommandContext(t.Context(), os.Args[0], "-short", "-only", "kfake,kafak").CombinedOutput()
	if err == nil || !strings.Contains(string(out), `no contestant "kafak"`) {
		t.Errorf("%v: %s", err, out)
	}
}

func TestVerificationDetectsLostAndReorderedRecords(t *testing.T) {
	w := workload{Records: 3000, ValueBytes: 100, Partitions: 2}
	type sent struct {
		partition int
		value     []byte
	}
	read := func(change func([]sent) []sent) (done bool, err error) {
		j := newWorkloadRun(w, "t")
		var all []sent
		for p, value := range j.records() {
			all = append(all, sent{p, value})
		}
		for _, rec := range change(all) {
			if done, err = j.verifyNextRecord(rec.partition, rec.value); err != nil {
				return done, err
			}
		}
		return done, nil
	}
	if done, err := read(func(all []sent) []sent { return all }); !done || err != nil {
		t.Errorf("all records in order: done = %v, err = %v", done, err)
	}
	if done, _ := read(func(all []sent) []sent { return all[:2999] }); done {
		t.Error("the job is done without its last record")
	}
	for name, change := range map[string]func([]sent) []sent{
		"lost":     func(all []sent) []sent { return append(all[:7], all[8:]...) },
		"repeated": func(all []sent) []sent { return append(all[:7], all[6:]...) },
		"swapped":  func(all []sent) []sent { all[7], all[8] = all[8], all[7]; return all },
		"moved":    func(all []sent) []sent { all[7].partition = 1; return all },
	} {
		if _, err := read(change); err == nil {
			t.Errorf("a %s record was not detected", name)
		}
	}
}

func TestFlagsSelectRowsAndSystems(t *testing.T) {
	t.Setenv("COMPARE_AS_PROGRAM", "1")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-short", "-row", "1 broker", "-partitions", "2", "-only", "Samsa", "-dir", t.TempDir())
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var rows []string
	for line := range strings.Lines(string(out)) {
		if cells := strings.Split(line, " | "); len(cells) > 2 {
			t.Errorf("want one column of figures: %s", line)
		} else if strings.HasPrefix(line, "| 1") || strings.HasPrefix(line, "| 3") {
			rows = append(rows, cells[0])
		}
	}
	if rows = slices.Compact(rows); !slices.Equal(rows, []string{"| 1 broker, 2 partitions"}) {
		t.Errorf("rows = %q:\n%s", rows, out)
	}
}

func TestKeyedVerificationDetectsEveryFault(t *testing.T) {
	read := func(change func([][]byte) [][]byte) (done bool, err error) {
		records := newKeyedRecords(newWorkloadRun(workload{ValueBytes: 100, Partitions: 1}, "t"), 2)
		var all [][]byte
		for i := range 10 {
			_, value := records.next(i % 2)
			all = append(all, slices.Clone(value))
		}
		records.finishSending()
		for _, value := range change(all) {
			if done, err = records.verifyInOrder(0, value); err != nil {
				break
			}
		}
		return done, err
	}
	if done, err := read(func(all [][]byte) [][]byte { all[0], all[1] = all[1], all[0]; return all }); !done || err != nil {
		t.Errorf("each sender's records in order: done = %v, err = %v", done, err)
	}
	if done, _ := read(func(all [][]byte) [][]byte { return all[1:] }); done {
		t.Error("the run is done without its first record")
	}
	for want, change := range map[string]func([][]byte) [][]byte{
		"repeated":     func(all [][]byte) [][]byte { all[4] = all[2]; return all },
		"out of order": func(all [][]byte) [][]byte { all[2], all[4] = all[4], all[2]; return all },
		"damaged":      func(all [][]byte) [][]byte { all[4][99]++; return all },
		"never sent":   func(all [][]byte) [][]byte { all[4][3] = 2; return all },
	} {
		if _, err := read(change); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("err = %v, want %q", err, want)
		}
	}
}

func TestReceiptsDetectEveryFault(t *testing.T) {
	for want, change := range map[string]func([][]byte) [][]byte{
		"<nil>":       func(all [][]byte) [][]byte { slices.Reverse(all); return all },
		"not handled": func(all [][]byte) [][]byte { return all[1:] },
		"repeated":    func(all [][]byte) [][]byte { all[4] = all[2]; return all },
		"damaged":     func(all [][]byte) [][]byte { all[4][99]++; return all },
	} {
		handled := receipts{records: newKeyedRecords(newWorkloadRun(workload{ValueBytes: 100, Partitions: 1}, "t"), 2)}
		var all [][]byte
		for i := range 10 {
			_, value := handled.records.next(i % 2)
			all = append(all, slices.Clone(value))
		}
		for _, value := range change(all) {
			handled.add(value)
		}
		handled.records.finishSending()
		if err := handled.verify(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("err = %v, want %q", err, want)
		}
	}
}

func TestInstalledPeersRunOrAreNamedAsMissing(t *testing.T) {
	t.Setenv("COMPARE_AS_PROGRAM", "1")
	for name, programs := range peerPrograms {
		const jobs = "with an ID, 128 senders"
		row := cmp.Or(map[string]string{"River": "1 instance, 128 rides in flight", "Asynq": jobs, "default Asynq": jobs}[name], "1 partition")
		want := "| " + row + " |"
		for _, program := range slices.Backward(programs) {
			if _, err := exec.LookPath(program); err != nil {
				want = name + " is left out: " + program + " is not on the PATH"
			}
		}
		// There is no -dir, because PostgreSQL may run as a user who cannot enter t.TempDir.
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-short", "-row", row, "-only", name)
		cmd.Stderr = t.Output()
		if out, err := cmd.Output(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%v; want %q:\n%s", err, want, out)
		}
	}
}

func TestFormatNumberKeepsThreeSignificantDigits(t *testing.T) {
	for value, want := range map[float64]string{
		0: "–", 0.0123: "0.01", 0.456: "0.46", 1: "1.00", 12.34: "12.3", 999.6: "1,000", 1234: "1,230", 1234567: "1,230,000",
	} {
		if got := formatNumber(value); got != want {
			t.Errorf("digits3(%v) = %q, want %q", value, got, want)
		}
	}
}
