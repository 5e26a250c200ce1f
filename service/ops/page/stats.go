package page

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// rateWindow is the period over which record rates are averaged.
const rateWindow = 10 * time.Second

// recordRates returns the recent rate of each partition in records per second, based on record
// timestamps. The rate is -1 if the partition's leader does not respond.
func (p *server) recordRates(ctx context.Context, topic string, parts []samsa.PartitionInfo) []float64 {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/8)
	defer cancel()
	all := make([]float64, len(parts))
	since := time.Now().Add(-rateWindow)
	var wg sync.WaitGroup
	for i, part := range parts {
		wg.Go(func() {
			first, err := p.Client.Topic(topic).Partition(part.ID).OffsetAt(ctx, since)
			if all[i] = -1; err == nil && part.HighWatermark >= 0 {
				all[i] = float64(max(0, part.HighWatermark-first)) / rateWindow.Seconds()
			}
		})
	}
	wg.Wait()
	return all
}

// lagAge returns the formatted age of the oldest record that a group has yet to consume. It returns
// "" if the group has no lag or the age cannot be determined.
func (p *server) lagAge(ctx context.Context, info samsa.GroupInfo) string {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout/4)
	defer cancel()
	lags, _ := handle.LagOf(ctx, p.Client, info)
	behind, oldest := false, time.Duration(0)
	for _, l := range lags {
		behind, oldest = behind || l.Records > 0, max(oldest, l.Age)
	}
	switch {
	case !behind:
		return ""
	case oldest < time.Second:
		return "less than a second"
	}
	return oldest.Round(time.Second).String()
}

// handlerStats returns the statistics of this process's handlers for a group, and the partitions
// that they have paused.
func (p *server) handlerStats(group string) (topics []handle.TopicStats, paused map[samsa.TopicPartition]bool) {
	if p.Handlers == nil {
		return nil, nil
	}
	paused = make(map[samsa.TopicPartition]bool)
	for _, t := range p.Handlers.Topics() {
		if t.Group != group {
			continue
		}
		topics = append(topics, t)
		for _, id := range t.Paused {
			paused[samsa.TopicPartition{Topic: t.Topic, Partition: id}] = true
		}
	}
	return topics, paused
}
