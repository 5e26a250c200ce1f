package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

// A groupLag is the lag of one group in one topic.
type groupLag struct {
	group string
	handle.Lag
	ageUnknown bool // a health check samples only some ages, and leaves the others at zero
}

// fetchLags fetches the per-topic lag of the groups concurrently. A group is omitted if it does not
// exist or its lag cannot be determined before ctx is done, and a topic if one of its partitions
// has no leader. errs[i] is the reason why any lag of groups[i] was omitted, or nil.
func fetchLags(ctx context.Context, client *samsa.Client, groups []string) (lags []groupLag, errs []error) {
	found := make([][]groupLag, len(groups))
	errs = make([]error, len(groups))
	var wg sync.WaitGroup
	for i, name := range groups {
		wg.Go(func() {
			info, err := client.Group(name).Info(ctx)
			if err != nil {
				errs[i] = err
				return
			}
			all, err := handle.LagOf(ctx, client, info)
			if err != nil {
				errs[i] = fmt.Errorf("samsa: group %.32q: %w", name, err)
				return
			}
			for _, l := range all {
				if l.Incomplete {
					errs[i] = fmt.Errorf("samsa: group %.32q: a partition of topic %q has no working leader", name, l.Topic)
					continue
				}
				found[i] = append(found[i], groupLag{group: name, Lag: l})
			}
		})
	}
	wg.Wait()
	return slices.Concat(found...), errs
}

// checkedLags is like fetchLags, for a group that a health check has examined.
func checkedLags(g health.Group) (lags []groupLag, err error) {
	for _, l := range g.Lags {
		if !l.Incomplete {
			lags = append(lags, groupLag{group: g.Name, Lag: l, ageUnknown: l.Records > 0 && l.Age == 0})
		}
	}
	if g.Lag < 0 {
		err = fmt.Errorf("samsa: group %.32q: %s", g.Name, cmp.Or(g.Error, "a topic is being restored"))
	}
	return lags, err
}

func (w *promWriter) writeLagMetrics(groups []string, lags []groupLag, errs []error) {
	var known, records, ages []metricSample
	for i, err := range errs {
		if err != nil {
			w.writeComment("No lag: " + err.Error())
		}
		known = append(known, metricSample{boolToFloat(err == nil), []string{"group", groups[i]}})
	}
	for _, l := range lags {
		labels := []string{"group", l.group, "topic", l.Topic}
		records = append(records, metricSample{float64(l.Records), labels})
		if !l.ageUnknown {
			ages = append(ages, metricSample{l.Age.Seconds(), labels})
		}
	}
	w.writeMetric("samsa_consumer_lag_known", metricTypeGauge, "1 if the lag of a group is known for all its topics, 0 if not.", known)
	w.writeMetric("samsa_consumer_lag_records", metricTypeGauge, "Records that a group has still to read. With transactions or compaction, an upper bound.", records)
	w.writeMetric("samsa_consumer_lag_seconds", metricTypeGauge, "Age of the oldest record that a group has still to read.", ages)
}
