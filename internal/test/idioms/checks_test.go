package idioms

import (
	"bytes"
	"fmt"

	"github.com/samsalog/samsa"
)

func checks(all ...func(*run) error) []func(*run) error { return all }

// eachOnce requires that every record but a deleted one was finished exactly once.
func eachOnce(r *run) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, e := range r.entries {
		want := 1
		if r.poisoned && id == poisonID {
			want = 0
		}
		if e.finishes != want {
			return fmt.Errorf("record %d was finished %d times", id, e.finishes)
		}
	}
	return nil
}

// inOrder requires that the records of each partition were finished in their order.
func inOrder(r *run) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.disorder
}

// committed requires that the group would get no record again.
func committed(r *run) error {
	info, err := r.admin.Group(group).Info(r.ctx)
	if err != nil {
		return err
	}
	if len(info.Partitions) < r.partitions {
		return fmt.Errorf("the group has offsets in only %d partitions", len(info.Partitions))
	}
	for _, p := range info.Partitions {
		if p.Lag != 0 {
			return fmt.Errorf("%v has a lag of %d", p.TopicPartition, p.Lag)
		}
	}
	return nil
}

// stored requires that a topic has n records with the ID of each finished one, and none for a
// discarded one.
func stored(topic string, n int) func(*run) error {
	return storedIf(topic, func(e entry, found int) bool {
		switch {
		case e.isDiscarded:
			return found == 0
		case e.isInDoubt:
			return found == 0 || found == n
		}
		return found == n
	})
}

// storedAtLeastOnce is for a program that repeats sends with an unknown outcome.
func storedAtLeastOnce(topic string) func(*run) error {
	return storedIf(topic, func(_ entry, found int) bool { return found > 0 })
}

func storedIf(topic string, isRight func(e entry, found int) bool) func(*run) error {
	return func(r *run) error {
		info, err := r.admin.Topic(topic).Info(r.ctx)
		if err != nil {
			return err
		}
		found := make([]int, len(r.entries))
		err = r.readAll(topic, func(rec samsa.Record) error {
			found[idOf(rec)]++
			return r.checkOutput(rec, info.Config.KeyHash)
		})
		if err != nil {
			return err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		for id, e := range r.entries {
			if !isRight(e, found[id]) {
				return fmt.Errorf("%s has %d records with ID %d, whose entry is %+v", topic, found[id], id, e)
			}
		}
		return nil
	}
}

// checkOutput requires the partition of the record's key. The value of a handler's output is the ID.
func (r *run) checkOutput(rec samsa.Record, hash samsa.KeyHash) error {
	if home, _ := hash.Partition(rec.Key, r.partitions); rec.Partition != home {
		return fmt.Errorf("record %s is in %v instead of partition %d", rec.Key, partitionOf(rec), home)
	}
	if bytes.Equal(rec.Value, rec.Key) {
		return nil
	}
	return r.checkValue(rec)
}

func (r *run) readAll(topic string, visit func(samsa.Record) error) error {
	info, err := r.admin.Topic(topic).Info(r.ctx)
	if err != nil {
		return err
	}
	for _, p := range info.Partitions {
		for rec, err := range r.admin.Topic(topic).Partition(p.ID).Range(r.ctx, 0, -1) {
			if err != nil {
				return err
			}
			if err := visit(rec); err != nil {
				return err
			}
		}
	}
	return nil
}
