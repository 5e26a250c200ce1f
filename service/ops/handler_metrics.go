package ops

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/service/handle"
)

// writeHandlerMetrics writes the statistics of package handle.
func (w *promWriter) writeHandlerMetrics(topics []handle.TopicStats) {
	if len(topics) == 0 {
		return
	}
	var results, running, open, scheduled, oldest, paused, expired []metricSample
	var durations []histogramSample
	for _, h := range topics {
		labels := []string{"group", h.Group, "topic", h.Topic}
		for _, r := range []struct {
			result string
			count  int64
		}{{"ok", h.Handled}, {"retry", h.Retried}, {"later", h.Postponed}, {"dead", h.Dead}} {
			results = append(results, metricSample{float64(r.count), append(labels[:4:4], "result", r.result)})
		}
		age := 0.0
		if !h.Oldest.IsZero() {
			age = max(0, time.Since(h.Oldest).Seconds())
		}
		running = append(running, metricSample{float64(h.Running), labels})
		open = append(open, metricSample{float64(h.Open), labels})
		scheduled = append(scheduled, metricSample{float64(h.Scheduled), labels})
		oldest = append(oldest, metricSample{age, labels})
		paused = append(paused, metricSample{float64(len(h.Paused)), labels})
		expired = append(expired, metricSample{float64(h.Expired), labels})
		durations = append(durations, histogramSample{&h.Took, labels})
	}
	w.writeMetric("samsa_handler_results_total", metricTypeCounter, "Attempts to handle a record, by what has become of them.", results)
	w.writeHistograms("samsa_handler_duration_seconds", "How long attempts to handle a record took.", durations)
	w.writeMetric("samsa_handler_running", metricTypeGauge, "Handlers that run now.", running)
	w.writeMetric("samsa_handler_open_records", metricTypeGauge, "Records that this program has read, and that are neither handled nor dead letters.", open)
	w.writeMetric("samsa_handler_scheduled_records", metricTypeGauge, "Scheduled records that this program has read, and that are not due yet.", scheduled)
	w.writeMetric("samsa_handler_oldest_seconds", metricTypeGauge, "Age of the oldest open record.", oldest)
	w.writeMetric("samsa_handler_paused_partitions", metricTypeGauge, "Partitions that are not read until fewer of their records are open.", paused)
	w.writeMetric("samsa_handler_expired_records_total", metricTypeCounter, "Open records that were deleted from their topic before their next attempt.", expired)
	w.writeBatchSizes(topics)
}

// writeBatchSizes writes nothing for the handlers of single records.
func (w *promWriter) writeBatchSizes(topics []handle.TopicStats) {
	const name = "samsa_handler_batch_records"
	topics = slices.DeleteFunc(slices.Clone(topics), func(h handle.TopicStats) bool { return h.Batches.Sum == 0 })
	if len(topics) > 0 {
		w.writeHeader(name, "histogram", "Records in a call of a batch handler.")
	}
	for _, h := range topics {
		b := h.Batches
		w.writeBuckets(name, []string{"group", h.Group, "topic", h.Topic}, b.Buckets[:], float64(b.Sum), func(i int) float64 { return float64(b.Bound(i)) })
	}
}
