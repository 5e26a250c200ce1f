package remote

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
)

// Copy copies the records of a topic from one cluster to another, for example from Samsa to Kafka.
// Each record keeps its partition, key, value, headers and timestamp. The committed offsets of the
// named groups are translated, so that each group resumes at the same record in the target cluster.
//
// Before calling Copy, stop the producers and the groups, and create the topic in the target
// cluster with the same number of partitions. Copy rejects a target topic that contains records, so
// after a failure, delete and recreate that topic before retrying. If the target is Kafka, list the
// topic in [Kafka.XXHash64] if it uses that key hash, and make sure that its Retention covers the
// oldest timestamp.
func Copy(ctx context.Context, from, to *samsa.Client, topic string, groups ...string) error {
	source, err := from.Topic(topic).Info(ctx)
	if err != nil {
		return err
	}
	target, err := to.Topic(topic).Info(ctx)
	if err != nil {
		return err
	}
	if len(target.Partitions) != len(source.Partitions) {
		return fmt.Errorf("remote: topic %q has %d partitions in the other cluster; create it with %d",
			topic, len(target.Partitions), len(source.Partitions))
	}
	for _, p := range target.Partitions {
		if p.End > p.Start {
			return fmt.Errorf("remote: topic %q has records in the other cluster; delete it, and create it again", topic)
		}
	}
	positions, err := committedPositions(ctx, from, topic, groups)
	if err != nil {
		return err
	}
	producer, err := to.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	if err != nil {
		return err
	}
	defer func() { _ = producer.Close() }() // every send has completed by then
	for i, p := range source.Partitions {
		pending := positions.inPartition(p.ID)
		if err := copyPartition(ctx, from.Topic(topic).Partition(p.ID), p.Start, producer, target.Partitions[i].End, pending); err != nil {
			return err
		}
	}
	for group, ps := range positions {
		if err := to.Group(group).Commit(ctx, ps...); err != nil {
			return err
		}
	}
	return nil
}

// groupPositions holds the committed positions in one topic, by group name.
type groupPositions map[string][]samsa.Position

// committedPositions returns the positions that the groups have committed in a topic. It fails if
// one of the groups has none.
func committedPositions(ctx context.Context, from *samsa.Client, topic string, groups []string) (groupPositions, error) {
	all := make(groupPositions)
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

// inPartition returns pointers to the positions in one partition, sorted by offset. The caller may
// modify the positions through them.
func (gp groupPositions) inPartition(id samsa.PartitionID) []*samsa.Position {
	var found []*samsa.Position
	for _, ps := range gp {
		for i := range ps {
			if ps[i].Partition == id {
				found = append(found, &ps[i])
			}
		}
	}
	slices.SortFunc(found, func(a, b *samsa.Position) int { return int(a.Offset - b.Offset) })
	return found
}

// copyPartition copies the records from offset start onwards to a target partition whose end offset
// is end. It translates the pending positions in place, which must be sorted by offset: each gets
// the target offset of the first record at or after it, or the new end offset if there is no such
// record.
func copyPartition(
	ctx context.Context, from *samsa.Partition, start samsa.Offset, to *samsa.Producer, end samsa.Offset, pending []*samsa.Position,
) error {
	var (
		inFlight sync.WaitGroup
		sendErr  error // needs no lock: the callbacks for one partition run in order
	)
	for rec, err := range from.Range(ctx, start, -1) {
		if err != nil {
			inFlight.Wait()
			return err
		}
		var reached []*samsa.Position
		for len(pending) > 0 && pending[0].Offset <= rec.Offset {
			reached, pending = append(reached, pending[0]), pending[1:]
		}
		rec.Epoch = 0
		inFlight.Add(1)
		to.SendAsync(ctx, rec, func(copied samsa.Record, err error) {
			defer inFlight.Done()
			if err != nil {
				sendErr = err
				return
			}
			end = copied.Offset + 1
			for _, p := range reached {
				p.Offset = copied.Offset
			}
		})
	}
	inFlight.Wait()
	for _, p := range pending {
		p.Offset = end
	}
	return sendErr
}
