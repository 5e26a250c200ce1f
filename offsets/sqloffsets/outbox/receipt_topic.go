package outbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

var errRestoring = errors.New("the cluster is being restored")

func (o *Outbox) receiptTopic() string { return topics.ReceiptTopic(o.cfg.Name) }

func (o *Outbox) clusterWasRestored() bool { return len(o.router().Image().Restored) > 0 }

func (o *Outbox) isRestoring(topic string) bool {
	t, _ := o.router().View.Topic(topic)
	return o.router().RestoreMark(t.ID) != ""
}

// checkNotAwaited returns an error if cause is a missing topic that a restore may yet create. The restore of
// single topics into a running cluster does not count, because the whole outbox would wait for it.
func (r *relay) checkNotAwaited(topic string, cause error) error {
	if !errors.Is(cause, samsa.ErrUnknownTopic) {
		return nil
	}
	if r.router().AwaitsRestore(topic) || (r.behind || !r.attached()) && len(r.router().Backups().RestoreMarks()) > 0 {
		return fmt.Errorf("the cluster has been replaced, and topic %q has not been restored yet", topic)
	}
	return nil
}

// ensureReceiptTopic creates the receipt topic once it is needed, and refuses one that could lose a receipt.
func (r *relay) ensureReceiptTopic(ctx context.Context, pending []row) (exists bool, err error) {
	syncing, cancel := context.WithTimeout(ctx, r.cfg.Producer.DeliveryTimeout)
	defer cancel()
	if err := r.router().Sync(syncing); err != nil {
		return false, fmt.Errorf("find topic %q: %w", r.receiptTopic(), err)
	}
	if err := r.router().ReadDenial(syncing, r.receiptTopic()); err != nil {
		return false, err
	}
	if r.currentDestination() == (destination{}) {
		if err := r.createReceiptTopicIfNeeded(ctx, pending); err != nil {
			return false, err
		}
	}
	t, exists := r.router().View.Topic(r.receiptTopic())
	known := t.Config.MaxBatchBytes != 0 // Kafka may hide the settings
	switch {
	case !exists:
		return false, nil
	case r.isRestoring(r.receiptTopic()):
		return true, errRestoring
	case len(t.Partitions) != 1 || known && (!t.Config.Compact || t.Config.CompactAndDelete):
		return true, fmt.Errorf("topic %q must have one partition, and Compact without CompactAndDelete", r.receiptTopic())
	}
	return true, nil
}

// createReceiptTopicIfNeeded creates the receipt topic if the topic of a pending row exists, or if a
// restored cluster may lack kept rows. It must never be a cluster's first topic: that would keep an empty
// cluster from recovering its backup.
func (r *relay) createReceiptTopicIfNeeded(ctx context.Context, pending []row) (err error) {
	var kept []row
	if r.keeping && r.clusterWasRestored() {
		q := r.keptAfter(position{}, maxBatchRows)
		q.withoutRecords = true
		if kept, err = r.queryRows(ctx, q); err != nil {
			return err
		}
	}
	targets := r.existingTopics(slices.Concat(kept, pending))
	switch {
	case len(targets) == 0 && len(kept) == 0:
		return nil
	case slices.ContainsFunc(targets, r.isRestoring), len(targets) == 0 && len(r.router().Backups().RestoreMarks()) > 0:
		return errRestoring // the restore may yet create the receipt topic
	case len(targets) == 0:
		targets = []string{"**"} // the outbox may write to any topic
	}
	cfg := samsa.TopicConfig{Name: r.receiptTopic(), Compact: true}
	return r.router().TopicAdmin().CreateIfAbsent(ctx, r.router().TopicAdmin().FollowSources(cfg, r.router().TopicAdmin().ReplicationSources(targets...)))
}

// existingTopics returns the distinct topics of rows that are in the client's cached metadata.
func (o *Outbox) existingTopics(rows []row) []string {
	found := make(map[string]bool)
	for i := range rows {
		if _, ok := o.router().View.Topic(rows[i].topic); ok {
			found[rows[i].topic] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// A minISRCheck remembers the topics that a relay has written to, and the last mismatch with them.
type minISRCheck struct {
	targets  map[string]bool
	reported topics.Mismatch
}

// checkMinISR compares the receipt topic with the relay's topics whenever rows add to them.
func (r *relay) checkMinISR(rows []row) {
	c := &r.minISR
	if c.targets == nil {
		c.targets = make(map[string]bool)
	}
	known := len(c.targets)
	for i := range rows {
		c.targets[rows[i].topic] = true
	}
	if len(c.targets) == known {
		return
	}
	receipts, _ := r.router().TopicConfig(r.receiptTopic())
	m, found := topics.FindMismatch(receipts, r.router().TopicAdmin().ReplicationSources(slices.Collect(maps.Keys(c.targets))...))
	if found && m != c.reported {
		c.reported = m
		r.cfg.Logger.Warn("MinISR of the outbox's receipts differs from the highest of the topics written so far",
			"topic", m.Topic, "min_isr", m.Have.MinISR, "highest", m.Want.MinISR, "remedy", m.Remedy())
	}
}
