package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// A measurement is one system's result for one table row in one round. Child processes report
// measurements as JSON.
type measurement struct {
	Line       string
	Contestant string
	Value      float64
}

// resultSet holds the measurements of all rounds, keyed by row label.
type resultSet map[string][]measurement

// The label functions return the row labels under which measurements are reported.

func startupLabel(replicas int) string {
	return labelWithReplicas("start to the first acknowledged record, ms", replicas)
}
func latencyLabel(replicas int) string {
	return labelWithReplicas("99 % of records, one at a time, are acknowledged within, ms", replicas)
}

func produceLabel(w workload) string  { return w.Name + ": only sent" }
func consumeLabel(w workload) string  { return w.Name + ": only read" }
func totalCPULabel(w workload) string { return w.Name + ", for each second of processor time" }
func brokerCPULabel(w workload) string {
	return w.Name + ", for each second of the brokers' processor time"
}

func memoryLabel(replicas int) string { return labelWithReplicas("peak memory, MiB", replicas) }

func labelWithReplicas(name string, replicas int) string {
	if replicas > 1 {
		return fmt.Sprintf("%s, %d copies", name, replicas)
	}
	return name
}

// median returns the median of a system's measurements for a row, or 0 if there are none.
func (rs resultSet) median(label, contestant string) float64 {
	var values []float64
	for _, v := range rs[label] {
		if v.Contestant == contestant {
			values = append(values, v.Value)
		}
	}
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return (values[len(values)/2] + values[(len(values)-1)/2]) / 2
}

// formatTables formats the results of the unsynced scenario as Markdown tables.
func (rs resultSet) formatTables(s scenario) string {
	var b strings.Builder
	names := []string{""}
	for _, c := range comparedSystems {
		names = append(names, c.name)
	}
	writeHeader := func(cells ...string) {
		fmt.Fprintf(&b, "| %s |\n|%s\n", strings.Join(cells, " | "), strings.Repeat("---|", len(cells)))
	}
	// writeRow writes the measurements stored under key as a row with the given name.
	writeRow := func(name, key string, best func(peers []float64) float64, withBaselineRatio bool) {
		cells, peers := []string{name}, []float64(nil)
		for _, c := range comparedSystems {
			value := rs.median(key, c.name)
			cells = append(cells, formatNumber(value))
			if value > 0 && c.name != "limit" && c.name != "Samsa" && c.name != "listener" {
				peers = append(peers, value)
			}
		}
		samsa := rs.median(key, "Samsa")
		if withBaselineRatio {
			cells = append(cells, formatRatio(samsa, rs.median(key, "limit")))
		}
		cells = append(cells, formatRatio(samsa, best(peers)), formatRatio(rs.median(key, "listener"), rs.median(key, "Kafka")))
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}

	fmt.Fprintf(&b, "Records a second, sent, read and checked. All figures are medians, rounds: %d.\n\n", *rounds)
	writeHeader(append(slices.Clone(names), "Samsa / limit", "Samsa / best other", "listener / Kafka")...)
	for _, w := range s.rows() {
		if w.SeparatePhases {
			writeRow(produceLabel(w), produceLabel(w), largest, true)
			writeRow(consumeLabel(w), consumeLabel(w), largest, true)
			continue
		}
		writeRow(w.Name, w.Name, largest, true)
	}
	for _, table := range []struct {
		key     func(workload) string
		caption string
	}{
		{totalCPULabel, "Records for each second of processor time, of brokers, client and this program together."},
		{brokerCPULabel, "The same for the brokers alone, where they have processes of their own."},
	} {
		fmt.Fprintf(&b, "\n%s\n\n", table.caption)
		writeHeader(append(slices.Clone(names), "Samsa / best other", "listener / Kafka")...)
		for _, w := range s.rows() {
			if !w.SeparatePhases {
				writeRow(w.Name, table.key(w), largest, false)
			}
		}
	}
	b.WriteString("\nHere less is better. Peak memory covers all rows above. For listener, kfake and Kafka it is that of the brokers " +
		"alone. For the others it is that of the brokers, the client and this program.\n\n")
	writeHeader(append(slices.Clone(names), "Samsa / best other", "listener / Kafka")...)
	for _, replicas := range []int{1, 3} {
		for _, key := range []string{startupLabel(replicas), latencyLabel(replicas), memoryLabel(replicas)} {
			writeRow(key, key, smallest, false)
		}
	}

	b.WriteString("\nNone waits for an fsync.\n\n")
	writeHeader("", "runs in", "a record counts as sent when")
	for _, c := range comparedSystems {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", c.name, c.deployment, c.ackCondition)
	}
	if measuresScaling() {
		b.WriteString("\n" + rs.scalingTable())
	}
	return b.String()
}

func largest(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	return slices.Max(values)
}

func smallest(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	return slices.Min(values)
}

// formatRatio formats a/b, or returns a dash if either value is missing.
func formatRatio(a, b float64) string {
	if a == 0 || b == 0 {
		return "–"
	}
	return formatNumber(a / b)
}

// formatNumber formats v with three significant digits, at most two decimals, and thousands
// separators. Zero means that the value is missing, and is formatted as a dash.
func formatNumber(v float64) string {
	if v == 0 {
		return "–"
	}
	digits := 2 - int(math.Floor(math.Log10(v)))
	if digits > 0 {
		return fmt.Sprintf("%.*f", min(digits, 2), v)
	}
	unit := math.Pow10(-digits)
	text := fmt.Sprintf("%.0f", math.Round(v/unit)*unit)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
