package jobs

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/control"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	helloTimeout    = 8 * time.Second // after which the partition may have another owner
	ownerRetryDelay = 100 * time.Millisecond
)

var (
	errUnread    = fmt.Errorf("%w: the handlers have not read this far, and a job in their backlog cannot be canceled or run early", samsa.ErrUnsupported)
	errNotStored = errors.New("the handlers cannot use their wait topic; see their log")
)

// changeAtOwner sends a request to the owner of a job's partition, and follows the partition if that moves.
func (g *groupView) changeAtOwner(ctx context.Context, action control.Kind, r ref) (inTime bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, control.Timeout)
	defer cancel()
	for {
		s := g.source(samsa.TopicPartition{Topic: r.topic, Partition: r.partition})
		if s == nil || s.ref(r.offset) != r {
			return false, cmp.Or[error](g.readErr, unknownJobError{}) // the metadata may be outdated
		}
		switch outcome, err := g.request(ctx, action, s, r.offset); {
		case err != nil:
			return false, err
		case outcome == control.Finished:
			return false, unknownJobError{}
		case outcome == control.InTime, outcome == control.Started:
			return outcome == control.InTime, nil
		case outcome == control.Unread:
			return false, errUnread
		case outcome == control.NotStored:
			return false, errNotStored
		case outcome != control.NotOwner && outcome != control.Busy:
			return false, fmt.Errorf("%w: member %s could not commit the change; list the job again", samsa.ErrOutcomeUnknown, s.owner)
		}
		sleep.For(ctx, ownerRetryDelay)
		next, err := describe(ctx, g.client, g.name)
		if ctx.Err() != nil {
			return false, fmt.Errorf("nothing has changed, because the partition's owner is busy, has crashed, or may not use topic %q: %w",
				topics.ControlTopic(g.name), g.explainExchangeTimeout(ctx, ctx.Err()))
		} else if err != nil {
			return false, err
		}
		g = next
	}
}

// request performs one exchange with the owner of a partition; see package control.
func (g *groupView) request(ctx context.Context, action control.Kind, s *source, offset samsa.Offset) (control.Outcome, error) {
	if old := diagnostics.Lacking(g.members, diagnostics.JobControl); len(old) > 0 {
		return "", fmt.Errorf("%w: member %s is a handler of an earlier release, or a plain consumer; upgrade or stop it", samsa.ErrUnsupported, old[0])
	}
	if s.owner == "" {
		if slices.ContainsFunc(g.members, func(m group.MemberInfo) bool {
			return slices.Contains(m.Target, partition.ID{Topic: s.topicID, Partition: s.Partition})
		}) {
			return control.NotOwner, nil
		}
		return "", fmt.Errorf("%w; start the group's handlers", ErrNoHandler)
	}
	if err := g.createControlTopic(ctx); err != nil {
		return "", err
	}
	deadline, _ := ctx.Deadline()
	producer, err := g.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: max(time.Until(deadline), time.Second)})
	if err != nil {
		return "", err
	}
	defer func() { _ = producer.Close() }() // each send has returned its result

	req := control.Message{Kind: control.Hello, Exchange: rand.Text(), Member: s.owner}
	helloCtx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	resp, err := g.roundTrip(helloCtx, producer, req, control.Uptime)
	if err != nil && helloCtx.Err() == nil {
		return "", err
	} else if resp.Kind != control.Uptime {
		return control.Busy, nil
	}
	req.Kind, req.Deadline = action, resp.Uptime+time.Until(deadline)
	req.Job = control.Job{Topic: s.Topic, TopicID: s.topicID.String(), Partition: s.Partition, Offset: offset}
	if resp, err = g.roundTrip(ctx, producer, req, control.Result); err != nil {
		return "", fmt.Errorf("%w: member %s has not responded; list the job again: %w", samsa.ErrOutcomeUnknown, s.owner, err)
	}
	return resp.Outcome, nil
}

// roundTrip sends a message, and waits for the response.
func (g *groupView) roundTrip(ctx context.Context, producer *samsa.Producer, req control.Message, want control.Kind) (control.Message, error) {
	sent, err := producer.Send(ctx, req.Record(topics.ControlTopic(g.name)))
	if err != nil {
		return control.Message{}, err
	}
	for rec, err := range g.client.Topic(sent.Topic).Partition(0).Records(ctx, sent.Offset) {
		if resp := control.Parse(rec.Value); err != nil || resp.Exchange == req.Exchange && resp.Kind == want {
			return resp, err
		}
	}
	return control.Message{}, g.explainExchangeTimeout(ctx, cmp.Or(ctx.Err(), samsa.ErrClosed))
}

// createControlTopic creates the group's control topic if it does not exist, with the replication of its
// dead-letter topic.
func (g *groupView) createControlTopic(ctx context.Context) error {
	cfg := topics.Control.Settings(topics.ControlTopic(g.name))
	if err := g.router.TopicAdmin().EnsureSupporting(ctx, topics.Control, cfg, topics.DeadLetterTopic(g.name)); err != nil && !errors.Is(err, samsa.ErrTopicExists) {
		return fmt.Errorf("requests to handlers need topic %q: %w", cfg.Name, err)
	}
	return nil
}
