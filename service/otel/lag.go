package otel

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// lagTimeout is how long a collection waits for the lag of the groups.
const lagTimeout = 5 * time.Second

// observeLag reports the lag of each group by topic. Groups that do not exist are skipped without
// an error.
func (m *clientMetrics) observeLag(ctx context.Context, o metric.Observer) error {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	found, errs := make([][]handle.Lag, len(m.groups)), make([]error, len(m.groups))
	var wg sync.WaitGroup
	for i, name := range m.groups {
		wg.Go(func() {
			info, err := m.client.Group(name).Info(ctx)
			if err == nil {
				found[i], err = handle.LagOf(ctx, m.client, info)
			}
			if !errors.Is(err, samsa.ErrUnknownGroup) {
				errs[i] = err
			}
		})
	}
	wg.Wait()
	for i, lags := range found {
		for _, l := range lags {
			attrs := metric.WithAttributes(groupAttribute(m.groups[i]), semconv.MessagingDestinationName(l.Topic))
			o.ObserveInt64(m.lag, int64(l.Records), attrs)
			o.ObserveFloat64(m.lagAge, l.Age.Seconds(), attrs)
		}
	}
	return errors.Join(errs...)
}
