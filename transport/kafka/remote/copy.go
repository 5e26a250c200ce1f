package remote

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
)

// Copy copies the records of a topic from one cluster to another, for example from Samsa to Kafka.
// Each record keeps its partition, key, value, headers and time. The named groups then go on in the
// other cluster at the same record.
//
// Before that, stop the producers and the groups, and create the topic in the other cluster with as
// many partitions. If Copy fails, delete that topic and begin again: Copy refuses a topic with
// records. In Kafka, [Kafka.XXHash64] must name a topic that has the key hash of Samsa, and the
// topic's Retention must cover the oldest timestamp.
func Copy(ctx context.Context, from, to *samsa.Client, topic string, groups ...string) error {
	old, err := from.Topic(topic).Info(ctx)
	if err != nil {
		return err
	}
	target, err := to.Topic(topic).Info(ctx)
	if err != nil {
		return err
	}
	if len(target.Partitions) != len(old.Partitions) {
		return fmt.Errorf("remote: topic %q has %d partitions in the other cluster; create it with %d",
			topic, len(target.Partitions), len(old.Partitions))
	}
	for _, p := range target.Partitions {
		if p.End > p.Start {
			return fmt.Errorf("remote: topic %q has records in the other cluster; delete it, and create it again", topic)
		}
	}
	places, err := placesOf(ctx, from, topic, groups)
	if err != nil {
		return err
	}
	producer, err := to.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	if err != nil {
		return err
	}
	defer func() { _ = producer.Close() }() // all results are known by then
	for i, p := range old.Partitions {
		open := places.within(p.ID)
		if err := copyPartition(ctx, from.Topic(topic).Partition(p.ID), p.Start, producer, target.Partitions[i].End, open); err != nil {
			return err
		}
	}
	for group, ps := range places {
		if err := to.Group(group).Commit(ctx, ps...); err != nil {
			return err
		}
	}
	return nil
}

// places are where groups go on in a topic, by the name of the group.
type places map[string][]samsa.Position

func placesOf(ctx context.Context, from *samsa.Client, topic string, groups []string) (places, error) {
	all := make(places)
	for _, group := range groups {
		info, err := from.Group(group).Info(ctx)
		if err != nil {
			return nil, err
		}
		for _, p := range info.Partitions {
			if p.Topic == topic && p.Committed >= 0 {
				all[group] = append(all[group], samsa.Position{TopicPartition: p.TopicPartition, Offset: p.Committed, Epoch: -1, Metadata: p.Metadata})
			}
		}
		if len(all[group]) == 0 {
			return nil, fmt.Errorf("remote: group %q has committed nothing in topic %q", group, topic)
		}
	}
	return all, nil
}

// within returns the places in one partition by rising offset. The caller may change them.
func (all places) within(id samsa.PartitionID) []*samsa.Position {
	var found []*samsa.Position
	for _, ps := range all {
		for i := range ps {
			if ps[i].Partition == id {
				found = append(found, &ps[i])
			}
		}
	}
	slices.SortFunc(found, func(a, b *samsa.Position) int { return int(a.Offset - b.Offset) })
	return found
}

// copyPartition copies a partition from its start to one that ends at end. It gives the places in
// it the offsets that their next records have in the copy.
func copyPartition(
	ctx context.Context, from *samsa.Partition, start samsa.Offset, to *samsa.Producer, end samsa.Offset, open []*samsa.Position,
) error {
	var (
		sent   sync.WaitGroup
		failed error // the calls of done are in order, because there is one partition
	)
	for rec, err := range from.Range(ctx, start, -1) {
		if err != nil {
			sent.Wait()
			return err
		}
		var here []*samsa.Position
		for len(open) > 0 && open[0].Offset <= rec.Offset {
			here, open = append(here, open[0]), open[1:]
		}
		rec.Epoch = 0
		sent.Add(1)
		to.SendAsync(ctx, rec, func(copied samsa.Record, err error) {
			defer sent.Done()
			if err != nil {
				failed = err
				return
			}
			end = copied.Offset + 1
			for _, p := range here {
				p.Offset = copied.Offset
			}
		})
	}
	sent.Wait()
	for _, p := range open {
		p.Offset = end
	}
	return failed
}
