package keystate

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// MinForwardPartitions distinguishes the forward topic of a state from those of other handlers, which have
// one partition, and which a coordinator assigns regardless of their source.
const MinForwardPartitions = 2

// ErrNotCreated means that the handlers of a state have never run.
var ErrNotCreated = fmt.Errorf("%w: its handlers create it when they first run", samsa.ErrUnknownTopic)

// ErrOtherKey is the cause of a [samsa.DecodeError] for a record that would update the state of the wrong key.
var ErrOtherKey = errors.New("the record has another key than its declaration")

// topicConfig returns the settings with which a key has the same partition number in the state as in the input.
func topicConfig(state string, input partition.Topic) samsa.TopicConfig {
	return samsa.TopicConfig{Name: state, Compact: true, Partitions: len(input.Partitions)}.WithKeyHashOf(input.Config)
}

// CreateForReader creates or adopts a state topic whose handlers have not started yet. It does not replace a
// deleted one, whose readers would take all totals for zero. If input is empty, it returns [ErrNotCreated]
// instead, because the topic needs the key hash and the replication of the input.
func CreateForReader(ctx context.Context, client *samsa.Client, state, input string) error {
	b := &Binding{client: client, router: unexported.Router(client)}
	if t, err := b.router.Find(ctx, state); err == nil && input != "" {
		return Adopt(ctx, client, state, input)
	} else if err == nil {
		if adoptable, err := awaitsAdoption(ctx, b.router, t); !adoptable {
			return err
		}
		return ErrNotCreated
	} else if !errors.Is(err, samsa.ErrUnknownTopic) {
		return err
	}
	if err := b.router.ReadDenial(ctx, topics.StateOwnerTopic(state)); err != nil {
		return err
	}
	var exists bool
	if b.owner, exists = b.router.View.Topic(topics.StateOwnerTopic(state)); exists {
		if c, _, err := b.readOwnerTopic(ctx, -1); err != nil || c != nil {
			return err
		}
	}
	if input == "" {
		return ErrNotCreated
	}
	source, err := b.router.Find(ctx, input)
	if err == nil {
		_, err = FindOrCreate(ctx, client, topics.Application, topicConfig(state, source), input)
	}
	return err
}

// FindOrCreate returns a topic, whatever its settings. It creates a missing one with the replication of source. If
// cfg is that of a state, it applies [Adopt] to a topic that a reader may have created.
func FindOrCreate(ctx context.Context, client *samsa.Client, role topics.Role, cfg samsa.TopicConfig, source string) (partition.Topic, error) {
	router := unexported.Router(client)
	t, err := router.Find(ctx, cfg.Name)
	if errors.Is(err, samsa.ErrUnknownTopic) {
		err = router.TopicAdmin().EnsureSupporting(ctx, role, cfg, source)
		if err == nil || errors.Is(err, samsa.ErrTopicExists) {
			t, err = router.Find(ctx, cfg.Name)
		}
	}
	if err != nil || !cfg.Compact || t.Config.Compact {
		return t, err
	}
	if topics.MayBeFromReader(t.Config) {
		if err := Adopt(ctx, client, cfg.Name, source); err != nil {
			return t, err
		}
	}
	return router.Find(ctx, cfg.Name)
}

// Grow returns t with at least the given number of partitions.
func Grow(ctx context.Context, client *samsa.Client, t partition.Topic, partitions int) (partition.Topic, error) {
	if len(t.Partitions) >= partitions {
		return t, nil
	}
	router, name := unexported.Router(client), t.Config.Name
	addErr := client.AddPartitions(ctx, name, partitions) // another member may have been faster
	if _, err := router.ResolvePartition(ctx, name, samsa.PartitionID(partitions-1)); err != nil {
		return t, fmt.Errorf("topic %q needs %d partitions: %w", name, partitions, errors.Join(addErr, err))
	}
	return router.Find(ctx, name)
}
