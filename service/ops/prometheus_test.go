package ops

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// Each case checks one rule from the documentation of the Prometheus text format.
func TestMetricsOutputFollowsPrometheusTextFormat(t *testing.T) {
	tests := []struct {
		rule string
		add  func(*promWriter)
		want string
	}{{
		"comments come first, and each line ends with a line feed",
		func(w *promWriter) { w.writeMetric("m", metricTypeGauge, "Help.", unlabeledSample(1.5)) },
		"# HELP m Help.\n# TYPE m gauge\nm 1.5\n",
	}, {
		"help texts escape backslashes and line feeds, but no quotes",
		func(w *promWriter) { w.writeMetric("m", metricTypeCounter, "a\\b\n\"c\"", unlabeledSample(1)) },
		"# HELP m a\\\\b\\n\"c\"\n# TYPE m counter\nm 1\n",
	}, {
		"label values escape backslashes, line feeds and quotes",
		func(w *promWriter) {
			w.writeMetric("m", metricTypeGauge, "h", []metricSample{{1, []string{"group", "a\\b\n\"c\"", "topic", "{x=1, é}"}}})
		},
		"# HELP m h\n# TYPE m gauge\nm{group=\"a\\\\b\\n\\\"c\\\"\",topic=\"{x=1, é}\"} 1\n",
	}, {
		"label values are UTF-8",
		func(w *promWriter) {
			w.writeMetric("m", metricTypeGauge, "h", []metricSample{{1, []string{"group", "a\xffb"}}})
		},
		"# HELP m h\n# TYPE m gauge\nm{group=\"a\uFFFDb\"} 1\n",
	}, {
		"no two samples have the same name and labels",
		func(w *promWriter) {
			w.writeMetric("m", metricTypeGauge, "h", []metricSample{{1, []string{"group", "\xfe"}}, {2, []string{"group", "\xff"}}, {3, []string{"group", ""}}})
		},
		"# HELP m h\n# TYPE m gauge\nm{group=\"\uFFFD\"} 1\nm{group=\"\"} 3\n",
	}, {
		"a comment stays on one line",
		func(w *promWriter) { w.writeComment("a\nb 1\xff") },
		"# a\\nb 1\uFFFD\n",
	}, {
		"a metric without samples has no comments either",
		func(w *promWriter) { w.writeMetric("m", metricTypeGauge, "h", nil) },
		"",
	}, {
		"large counts are written without an exponent",
		func(w *promWriter) {
			w.writeMetric("m", metricTypeCounter, "h", unlabeledSample(9_007_199_254_740_991))
		},
		"# HELP m h\n# TYPE m counter\nm 9007199254740991\n",
	}, {
		"histogram buckets are cumulative",
		func(w *promWriter) {
			var d samsa.Durations
			d.Buckets[0], d.Buckets[3], d.Buckets[16], d.Sum = 1, 2, 4, 90*time.Second
			w.writeHistogram("m", "h", &d)
		},
		`# HELP m h
# TYPE m histogram
m_bucket{le="0.0001"} 1
m_bucket{le="0.0002"} 1
m_bucket{le="0.0005"} 1
m_bucket{le="0.001"} 3
m_bucket{le="0.002"} 3
m_bucket{le="0.005"} 3
m_bucket{le="0.01"} 3
m_bucket{le="0.02"} 3
m_bucket{le="0.05"} 3
m_bucket{le="0.1"} 3
m_bucket{le="0.2"} 3
m_bucket{le="0.5"} 3
m_bucket{le="1"} 3
m_bucket{le="2"} 3
m_bucket{le="5"} 3
m_bucket{le="10"} 3
m_bucket{le="+Inf"} 7
m_sum 90
m_count 7
`,
	}}
	for _, tt := range tests {
		t.Run(tt.rule, func(t *testing.T) {
			var w promWriter
			tt.add(&w)
			require.Equal(t, tt.want, w.String())
		})
	}
}
