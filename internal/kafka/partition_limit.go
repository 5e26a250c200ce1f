package kafka

import (
	"context"
	"slices"
	"sync"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A partitionForecast predicts the controller's refusals for a request that only validates, and so never
// reaches the controller. Each accepted topic counts against the later ones.
type partitionForecast struct {
	load        limits.Load
	brokers     []partition.Broker
	limits      []int64 // by index in brokers; 0 if unknown
	dataBrokers []partition.BrokerID
}

// partitionForecastOnDemand spares the brokers a request for their status if no topic is permitted and valid.
func (l *Listener) partitionForecastOnDemand(ctx context.Context) func() *partitionForecast {
	return sync.OnceValue(func() *partitionForecast { return l.newPartitionForecast(ctx) })
}

func (l *Listener) newPartitionForecast(ctx context.Context) *partitionForecast {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	f := &partitionForecast{load: limits.LoadOf(l.router.View.Topics()...)}
	for _, b := range l.router.View.Brokers() {
		if b.Fenced {
			continue
		}
		f.brokers = append(f.brokers, b)
		if !b.VoterOnly && !slices.Contains(l.router.Resize().Drained, b.ID) {
			f.dataBrokers = append(f.dataBrokers, b.ID)
		}
	}
	f.limits = make([]int64, len(f.brokers))
	forEachParallel(len(f.brokers), func(i int) {
		status, _ := l.router.BrokerAdmin().Status(ctx, f.brokers[i].ID) // without a status, the limit is unknown
		for _, s := range status.Limits {
			if s.Name == limits.Partitions.String() {
				f.limits[i] = s.Max
			}
		}
	})
	return f
}

// add counts more partitions of a topic, or returns the error for them.
func (f *partitionForecast) add(topic string, partitions, replicas int) (int16, *string) {
	var growth limits.Load
	growth.AddEvenly(partitions, replicas, f.dataBrokers)
	for i, b := range f.brokers {
		if reason := f.load.Check(b.ID, f.limits[i], topic, growth); reason != "" {
			return adminError(&partition.Error{Code: partition.TooManyPartitions, Text: reason})
		}
	}
	f.load.Add(growth)
	return 0, nil
}

// forecastCreateTopics replaces the results of the valid topics that would exceed a limit.
func (l *Listener) forecastCreateTopics(ctx context.Context, results []kmsg.CreateTopicsResponseTopic) {
	forecast := l.partitionForecastOnDemand(ctx)
	for i, t := range results {
		if t.ErrorCode != 0 {
			continue
		}
		if code, text := forecast().add(t.Topic, int(t.NumPartitions), int(t.ReplicationFactor)); code != 0 {
			results[i] = kmsg.NewCreateTopicsResponseTopic()
			results[i].Topic, results[i].ErrorCode, results[i].ErrorMessage = t.Topic, code, text
		}
	}
}

// forecastCreatePartitions is like forecastCreateTopics. results has an entry for each of requested.
func (l *Listener) forecastCreatePartitions(ctx context.Context, requested []kmsg.CreatePartitionsRequestTopic, results []kmsg.CreatePartitionsResponseTopic) {
	forecast := l.partitionForecastOnDemand(ctx)
	for i, r := range requested {
		if t, ok := l.router.View.Topic(r.Topic); ok && results[i].ErrorCode == 0 {
			results[i].ErrorCode, results[i].ErrorMessage = forecast().add(r.Topic, int(r.Count)-len(t.Partitions), t.Config.Replicas)
		}
	}
}
