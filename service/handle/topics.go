package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

const (
	maxBatchBytes = 64 << 20 // the highest MaxBatchBytes that a broker accepts
	maxNameBytes  = 249

	offlineCheckInterval = 3 * time.Second
)

var errTopicOffline = errors.New("the topic is offline")

// checkTopicName returns an error if name+suffix is not a valid topic name.
func checkTopicName(what, name, suffix string) error {
	limit := maxNameBytes - len(suffix)
	valid := name != "" && len(name) <= limit && name+suffix != "." && name+suffix != ".."
	for i := 0; valid && i < len(name); i++ {
		c := name[i]
		valid = 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '.' || c == '_' || c == '-'
	}
	if !valid {
		return fmt.Errorf("%s %.64q: %w: use 1 to %d of a-z A-Z 0-9 . _ -", what, name, samsa.ErrInvalidTopic, limit)
	}
	return nil
}

// createDeadLetterTopics creates the group's ".dead" and ".again" topics if they do not exist.
func createDeadLetterTopics(ctx context.Context, client *samsa.Client, group string, sources ...string) error {
	if err := claimTopic(ctx, client, topics.DeadLetterTopic(group), sources...); err != nil {
		return err
	}
	return claimTopic(ctx, client, topics.RequeueTopic(group), sources...)
}

// claimTopic creates a dead-letter, requeue or forward topic with the highest MinISR of the topics that
// sources names or matches. If the topic exists, this postpones its removal; see [topics.Role.NeedsClaim].
func claimTopic(ctx context.Context, client *samsa.Client, name string, sources ...string) error {
	group, role := topics.ParseName(name)
	router, cfg := unexported.Router(client), role.Settings(name)
	err := router.Sync(ctx) // another client may just have created a source
	if err == nil {
		err = router.TopicAdmin().EnsureSupporting(ctx, role, cfg, sources...)
	}
	required := samsa.TopicConfig{Name: name, Partitions: cfg.Partitions, Compact: cfg.Compact}
	if errors.Is(err, samsa.ErrTopicExists) { // accept an existing topic with other limits or replication
		err = client.CreateTopic(ctx, required)
	}
	if errors.Is(err, samsa.ErrDenied) { // an operator may have created the topic in advance
		if _, infoErr := client.Topic(name).Info(ctx); infoErr == nil {
			err = nil
		}
	}
	if errors.Is(err, samsa.ErrTopicExists) {
		if adopted, adoptErr := router.TopicAdmin().Adopt(ctx, name); adopted || adoptErr != nil {
			err = adoptErr
		}
	}
	if err != nil {
		return fmt.Errorf("handle: group %q needs topic %q: %w", group, name, err)
	}
	return nil
}

// claimUnlessOffline is claimTopic for a dead-letter topic, but does not wait for the leader of an
// existing one. Handlers need that only for the records that fail.
func claimUnlessOffline(ctx context.Context, client *samsa.Client, name string, sources ...string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	router := unexported.Router(client)
	go func() {
		for ctx.Err() == nil {
			sleep.For(ctx, offlineCheckInterval)
			t, _ := router.View.Topic(name)
			offline := slices.ContainsFunc(t.Partitions, func(st *partition.State) bool { return st.Leader == partition.NoBroker })
			if offline && t.Config.Compact && router.RestoreMark(t.ID) == "" {
				cancel(errTopicOffline)
			}
		}
	}()
	err := claimTopic(ctx, client, name, sources...)
	if errors.Is(context.Cause(ctx), errTopicOffline) {
		return nil
	}
	return err
}

// disableRetention removes the retention limits from a requeue topic that an operator or an earlier
// release has created.
func disableRetention(ctx context.Context, client *samsa.Client, name string) error {
	info, err := client.Topic(name).Info(ctx)
	if err == nil && info.Config.Retention == -1 && info.Config.RetentionBytes == -1 {
		return nil
	}
	return client.AlterTopic(ctx, samsa.TopicConfig{Name: name, Retention: -1, RetentionBytes: -1})
}

// newDeadLetterProducer returns a producer whose buffer can hold the largest possible dead letter.
func newDeadLetterProducer(client *samsa.Client, cfg samsa.ProducerConfig) (*samsa.Producer, error) {
	cfg.Partitioner, cfg.BufferBytes = samsa.Manual, maxBatchBytes
	return client.NewProducer(cfg)
}

// sendRaisingBatchLimit calls send. If that fails because the topic's MaxBatchBytes is too small,
// it raises the limit and calls send once more.
func sendRaisingBatchLimit(ctx context.Context, client *samsa.Client, topic string, send func() error) error {
	err := send()
	if !errors.Is(err, samsa.ErrTooLarge) {
		return err
	}
	if alterErr := client.AlterTopic(ctx, samsa.TopicConfig{Name: topic, MaxBatchBytes: maxBatchBytes}); alterErr != nil {
		return fmt.Errorf("%w; raise MaxBatchBytes of topic %q, which this client could not do: %w", err, topic, alterErr)
	}
	return send()
}
