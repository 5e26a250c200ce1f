package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

func medianLabel(w workload) string       { return w.Name + ": median" }
func p99Label(w workload) string          { return w.Name + ": p99" }
func cpuPerRecordLabel(w workload) string { return w.Name + ": CPU time" }

// formatScenario formats the results of a scenario that measureRows has run. It omits the systems
// that did not run.
func (rs resultSet) formatScenario(s scenario) string {
	rows := s.rows()
	systems := slices.DeleteFunc(slices.Clone(s.systems), func(c systemSpec) bool {
		return !slices.ContainsFunc(rows, func(w workload) bool { return rs.median(w.Name, c.name)+rs.median(p99Label(w), c.name) > 0 })
	})
	if len(systems) == 0 {
		return ""
	}
	unit := cmp.Or(s.unit, "record")
	var b strings.Builder
	fmt.Fprintf(&b, "%s. Every record is read back and checked. All figures are medians, rounds: %d.\n", s.caption, *rounds)

	// figures returns a column for each system, with the measurements that have the given label.
	figures := func(label func(workload) string) (columns []column) {
		for _, c := range systems {
			columns = append(columns, column{c.name, func(w workload) float64 { return rs.median(label(w), c.name) }})
		}
		return columns
	}
	rate := func(name string) func(workload) float64 {
		return func(w workload) float64 { return rs.median(w.Name, name) }
	}
	bestPeer := func(w workload) float64 {
		var best float64
		for _, name := range []string{"NATS", "kfake", "Kafka", "Redis", "RabbitMQ", "River", "Asynq", "default Asynq"} {
			best = max(best, rate(name)(w))
		}
		return best
	}
	writeTable(&b, unit+"s per second", rows, slices.Concat(
		[]column{{"ideal", workload.idealRate}},
		figures(func(w workload) string { return w.Name }),
		[]column{
			ratioColumn("Samsa / ideal", rate("Samsa"), workload.idealRate),
			ratioColumn("Samsa / limit", rate("Samsa"), rate("limit")),
			ratioColumn("Samsa / best other", rate("Samsa"), bestPeer),
			ratioColumn("listener / Kafka", rate("listener"), rate("Kafka")),
			ratioColumn("listener / default Kafka", rate("listener"), rate("default Kafka")),
		}))
	writeTable(&b, "median of the acknowledgement, ms", rows, figures(medianLabel))
	writeTable(&b, "p99 of the acknowledgement, ms", rows, figures(p99Label))
	writeTable(&b, "CPU time per "+unit+" of brokers and client, µs", rows, figures(cpuPerRecordLabel))

	b.WriteString("\n")
	for _, c := range systems {
		fmt.Fprintf(&b, "- %s: %s.", c.name, c.deployment)
		if c.ackCondition != "" {
			fmt.Fprintf(&b, " A %s counts when %s.", unit, c.ackCondition)
		}
		b.WriteString("\n")
	}
	return b.String() + "\n"
}

// A column computes one figure for each row. Zero means that the figure is missing.
type column struct {
	title string
	value func(workload) float64
}

func ratioColumn(title string, a, b func(workload) float64) column {
	return column{title, func(w workload) float64 {
		if b(w) == 0 {
			return 0
		}
		return a(w) / b(w)
	}}
}

// writeTable writes a Markdown table without the rows and columns that have no figures.
func writeTable(b *strings.Builder, title string, rows []workload, columns []column) {
	columns = slices.DeleteFunc(columns, func(c column) bool {
		return !slices.ContainsFunc(rows, func(w workload) bool { return c.value(w) > 0 })
	})
	if len(columns) == 0 {
		return
	}
	fmt.Fprintf(b, "\n| %s |", title)
	for _, c := range columns {
		fmt.Fprintf(b, " %s |", c.title)
	}
	fmt.Fprintf(b, "\n|%s\n", strings.Repeat("---|", 1+len(columns)))
	for _, w := range rows {
		if !slices.ContainsFunc(columns, func(c column) bool { return c.value(w) > 0 }) {
			continue
		}
		fmt.Fprintf(b, "| %s |", w.Name)
		for _, c := range columns {
			fmt.Fprintf(b, " %s |", formatNumber(c.value(w)))
		}
		b.WriteString("\n")
	}
}
