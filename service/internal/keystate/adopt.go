package keystate

import (
	"context"
	"fmt"
	"iter"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// Adopt gives a state topic the compaction and the partitions that it needs, if a reader has created it as an
// ordinary topic, and it is still unused. It leaves any other topic alone.
func Adopt(ctx context.Context, client *samsa.Client, state, input string) error {
	router := unexported.Router(client)
	t, err := router.Find(ctx, state)
	if err != nil {
		return err
	}
	if adoptable, err := awaitsAdoption(ctx, router, t); !adoptable {
		return err
	}
	source, err := router.Find(ctx, input)
	if err != nil {
		return err
	}
	err = client.AlterTopic(ctx, samsa.TopicConfig{Name: state, Compact: true})
	if n := len(source.Partitions); err == nil && n > len(t.Partitions) {
		_ = router.TopicAdmin().Grow(ctx, state, n) // if it fails, the claim calls Grow, and reports the error
	}
	return err
}

// awaitsAdoption reports whether a state topic is not compacted, and neither it nor its owner topic has ever had a
// record. After a claim, an empty topic may be a reader's replacement for one whose values were lost.
func awaitsAdoption(ctx context.Context, router *cluster.Router, t partition.Topic) (bool, error) {
	if t.Config.Compact || t.Config.Retention == 0 { // zero for a Kafka topic whose configuration this client may not read
		return false, nil
	}
	if err := router.Sync(ctx); err != nil {
		return false, err
	}
	mustBeUnused := []partition.Topic{t}
	if owner, exists := router.View.Topic(topics.StateOwnerTopic(t.Config.Name)); exists {
		mustBeUnused = append(mustBeUnused, owner)
	}
	for _, t := range mustBeUnused {
		if unused, err := router.TopicAdmin().IsUnused(ctx, t); err != nil {
			return false, err
		} else if !unused { // another instance may just have adopted the topic, and the caller must see that
			return false, router.Sync(ctx)
		}
	}
	return true, nil
}

// CheckUnclaimed returns an error if a topic is a state or the input of one, or if the client cannot rule that out.
func CheckUnclaimed(ctx context.Context, client *samsa.Client, topic string) error {
	const unknown = "a state may have claimed the topic: %w"
	if err := unexported.Router(client).CheckNoTopicHidden(); err != nil {
		return fmt.Errorf(unknown, err)
	}
	for c, err := range claims(ctx, client) {
		switch {
		case err != nil:
			return fmt.Errorf(unknown, err)
		case c.Input == topic || c.State == topic:
			return fmt.Errorf("state %q has fixed the partition of each key", c.State)
		}
	}
	return nil
}

// claims returns an iterator over the claims of all states in the client's metadata. It continues after an error.
func claims(ctx context.Context, client *samsa.Client) iter.Seq2[*claim, error] {
	return func(yield func(*claim, error) bool) {
		b := &Binding{client: client, router: unexported.Router(client)}
		for _, b.owner = range b.router.View.Topics() {
			if _, role := topics.ParseName(b.owner.Config.Name); role != topics.StateOwner {
				continue
			}
			if c, _, err := b.readOwnerTopic(ctx, -1); (c != nil || err != nil) && !yield(c, err) {
				return
			}
		}
	}
}
