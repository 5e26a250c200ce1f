package handle

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
)

// Suffixes of a group's own topics.
const (
	deadTopic  = ".dead"  // the dead letters, by ID
	againTopic = ".again" // letters that were sent back
)

const (
	initialBatchBytes = 32 << 20 // MaxBatchBytes of a group's topics when they are created
	maxBatchBytes     = 64 << 20 // the highest MaxBatchBytes that a broker accepts
	maxName           = 249
)

// forwardTopic returns the name of the topic for those sent-back letters of a source topic that the
// owner of ".again" has no handler for. The hash bounds the length, and avoids the application's
// names. Keep the form in step with group.IsRequeueTopic.
func forwardTopic(group, source string) string {
	sum := sha256.Sum256([]byte(source))
	return fmt.Sprintf("%s%s-%x", group, againTopic, sum[:8])
}

// checkName returns an error if name+suffix is not a valid topic name.
func checkName(what, name, suffix string) error {
	limit := maxName - len(suffix)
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

// createTopics creates the two topics that every group has, if they are missing.
func createTopics(ctx context.Context, client *samsa.Client, group string) error {
	if err := createTopic(ctx, client, group, group+deadTopic); err != nil {
		return err
	}
	return createTopic(ctx, client, group, group+againTopic)
}

// createTopic creates one of a group's topics, if it is missing.
func createTopic(ctx context.Context, client *samsa.Client, group, name string) error {
	required := samsa.TopicConfig{Name: name, Partitions: 1, Compact: name == group+deadTopic}
	cfg := required
	cfg.MaxBatchBytes = initialBatchBytes
	if !cfg.Compact {
		cfg.Retention, cfg.RetentionBytes = -1, -1 // see runner.trim
	}
	err := client.CreateTopic(ctx, cfg)
	if errors.Is(err, samsa.ErrTopicExists) { // with sizes of the user's choice
		err = client.CreateTopic(ctx, required)
	}
	if errors.Is(err, samsa.ErrDenied) { // an operator may have created it for this client
		if _, missing := client.Topic(name).Info(ctx); missing == nil {
			err = nil
		}
	}
	if err != nil {
		return fmt.Errorf("handle: group %q needs topic %q: %w", group, name, err)
	}
	return nil
}

// disableRetention removes the limits of a requeue topic that an operator or an earlier release
// has created.
func disableRetention(ctx context.Context, client *samsa.Client, name string) error {
	info, err := client.Topic(name).Info(ctx)
	if err == nil && info.Config.Retention == -1 && info.Config.RetentionBytes == -1 {
		return nil
	}
	return client.AlterTopic(ctx, samsa.TopicConfig{Name: name, Retention: -1, RetentionBytes: -1})
}

// newLetterProducer returns a producer whose buffer holds the largest letter.
func newLetterProducer(client *samsa.Client, cfg samsa.ProducerConfig) (*samsa.Producer, error) {
	cfg.Partitioner, cfg.BufferBytes = samsa.Manual, maxBatchBytes
	return client.NewProducer(cfg)
}

// growIfTooLarge calls send. If the topic's MaxBatchBytes is too small, it raises the limit and
// calls send once more.
func growIfTooLarge(ctx context.Context, client *samsa.Client, topic string, send func() error) error {
	err := send()
	if !errors.Is(err, samsa.ErrTooLarge) {
		return err
	}
	if refused := client.AlterTopic(ctx, samsa.TopicConfig{Name: topic, MaxBatchBytes: maxBatchBytes}); refused != nil {
		return fmt.Errorf("%w; raise MaxBatchBytes of topic %q, which this client could not do: %w", err, topic, refused)
	}
	return send()
}
