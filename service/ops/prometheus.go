package ops

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/samsalog/samsa"
)

// A promWriter builds a response in the Prometheus text format, version 0.0.4:
//
//	# HELP name what it counts
//	# TYPE name counter
//	name{label="value",label="value"} 12
//
// All samples of a metric follow its HELP and TYPE lines, and no two of them may have the same
// labels. Every line ends with a line feed.
type promWriter struct{ strings.Builder }

const promContentType = "text/plain; version=0.0.4; charset=utf-8"

// A metricSample is one value of a metric. Its labels alternate between names and values.
type metricSample struct {
	value  float64
	labels []string
}

// unlabeledSample returns a single sample without labels.
func unlabeledSample(value float64) []metricSample { return []metricSample{{value: value}} }

// writeMetric writes a metric, or nothing if there are no samples. Of several samples with the same
// labels, it writes only the first.
func (w *promWriter) writeMetric(name, kind, help string, samples []metricSample) {
	if len(samples) == 0 {
		return
	}
	w.writeHeader(name, kind, help)
	written := make(map[string]bool)
	for _, s := range samples {
		if labels := formatLabels(s.labels); !written[labels] {
			written[labels] = true
			w.writeSample(name+labels, s.value)
		}
	}
}

// A histogramSample is the histogram for one set of labels.
type histogramSample struct {
	*samsa.Durations
	labels []string
}

// writeHistogram writes a histogram metric without labels.
func (w *promWriter) writeHistogram(name, help string, d *samsa.Durations) {
	w.writeHistograms(name, help, []histogramSample{{d, nil}})
}

// writeHistograms writes a histogram metric in seconds.
func (w *promWriter) writeHistograms(name, help string, all []histogramSample) {
	w.writeHeader(name, "histogram", help)
	for _, d := range all {
		w.writeBuckets(name, d.labels, d.Buckets[:], d.Sum.Seconds(), func(i int) float64 { return d.Bound(i).Seconds() })
	}
}

// writeBuckets writes the samples of one histogram, whose last bucket has no bound. Buckets are cumulative in this format.
func (w *promWriter) writeBuckets(name string, labels []string, buckets []int64, sum float64, boundOf func(bucket int) float64) {
	count := int64(0)
	for i, events := range buckets {
		count += events
		bound := math.Inf(1)
		if i < len(buckets)-1 {
			bound = boundOf(i)
		}
		w.writeSample(name+"_bucket"+formatLabels(append(slices.Clip(labels), "le", formatNumber(bound))), float64(count))
	}
	w.writeSample(name+"_sum"+formatLabels(labels), sum)
	w.writeSample(name+"_count"+formatLabels(labels), float64(count))
}

var (
	helpTextEscaper   = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	labelValueEscaper = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

func (w *promWriter) writeHeader(name, kind, help string) {
	w.WriteString("# HELP " + name + " " + helpTextEscaper.Replace(help) + "\n# TYPE " + name + " " + kind + "\n")
}

// writeComment writes a comment line, which Prometheus ignores.
func (w *promWriter) writeComment(s string) {
	w.WriteString("# " + helpTextEscaper.Replace(strings.ToValidUTF8(s, "\uFFFD")) + "\n")
}

func (w *promWriter) writeSample(series string, value float64) {
	w.WriteString(series + " " + formatNumber(value) + "\n")
}

// formatLabels formats alternating names and values as {name="value",...}. It returns "" if there
// are none.
func formatLabels(labels []string) string {
	var pairs []string
	for pair := range slices.Chunk(labels, 2) {
		value := strings.ToValidUTF8(pair[1], "\uFFFD")
		pairs = append(pairs, pair[0]+`="`+labelValueEscaper.Replace(value)+`"`)
	}
	if len(pairs) == 0 {
		return ""
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

// formatNumber formats a sample value or bucket bound. Infinity is written as +Inf.
func formatNumber(v float64) string {
	if v == math.Trunc(v) && math.Abs(v) < 1<<53 {
		return strconv.FormatInt(int64(v), 10) // avoid an exponent, for readability
	}
	return strconv.FormatFloat(v, 'g', -1, 64)
}
