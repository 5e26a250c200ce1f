package jobs

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/control"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	// confirmTimeout outlasts the session of a member that has crashed, also on Kafka.
	confirmTimeout = 2 * time.Minute
	// memberCheckInterval is how long Pause waits for responses before it checks whether their members have left.
	memberCheckInterval = time.Second
	// kafkaConfigDelay is the time for all Kafka brokers to apply a topic's new settings. Any of them may serve those.
	kafkaConfigDelay = time.Second
)

// ErrPauseUnconfirmed reports that a group has been paused, but that one of its members may still be calling its
// handler. Call [Pause] again to wait longer.
var ErrPauseUnconfirmed = errors.New("the pause is stored, but not confirmed")

// Pause keeps the handlers of a group from being called until [Resume], even if they or the brokers restart, or
// the cluster is restored from a later backup. The group does not expire meanwhile. Its records keep their order and
// attempts, and the retention of their topic still applies; package service/health warns of that. The members stay
// in the group, so [Cancel] keeps working. The group need not be running, and may already be paused.
//
// Pause lets running calls finish. Once it has returned nil, no member of the group is in a call or will start
// one. It waits for that until ctx ends, or for two minutes, and then returns [ErrPauseUnconfirmed]. It cannot wait
// for a process that has lost its membership, and has not noticed yet. If ctx is a handler's, Pause does not wait
// for the calls that have already been dispatched, because the caller may be among them.
//
// The error matches [samsa.ErrUnsupported], and nothing changes, if the group belongs to a scheduler or to plain
// consumers, or has a member of release 0.4.0 or earlier. If such a member joins later, as in a rollback, it handles
// its share of the partitions, and health checks report that.
//
// Besides the permissions of Cancel, the client must be allowed to alter the control topic, whose settings store the
// pause. Handlers that may not read those settings ignore it.
//
// During a pause, due jobs are still delivered to the topic, and time keeps counting toward MaxOutage. A rename waits
// until the former group is resumed. A paused cron job later runs the first and the latest slot that it has missed.
// Health reports a paused group, but the probes ignore it. The pause outlives even the deletion of the group. Apache
// Kafka expires the offsets of a group without members, by default after 7 days, so keep an instance running there.
func Pause(ctx context.Context, client *samsa.Client, group string) error {
	g, err := describe(ctx, client, group)
	if err == nil {
		err = g.pause(ctx)
	}
	return wrapError(group, err)
}

// Resume ends the pause of a group, and does nothing if there is none. It does not wait for the members, which
// continue at once, or on Apache Kafka within 5 s.
func Resume(ctx context.Context, client *samsa.Client, group string) error {
	g, err := describe(ctx, client, group)
	if err == nil {
		err = g.checkControlTopicKnown(ctx)
	}
	if err == nil && topics.IsPaused(g.router.View, group) {
		cfg := topics.Control.Settings(topics.ControlTopic(group))
		err = client.AlterTopic(ctx, samsa.TopicConfig{Name: cfg.Name, Retention: cfg.Retention})
	}
	return wrapError(group, err)
}

// checkControlTopicKnown fails unless the client's metadata shows whether the group is paused.
func (g *groupView) checkControlTopicKnown(ctx context.Context) error {
	if err := g.router.Sync(ctx); err != nil {
		return err
	}
	t, err := g.router.Find(ctx, topics.ControlTopic(g.name))
	if err == nil && t.Config.Retention == 0 { // only on Kafka
		return fmt.Errorf("%w: the client may not read the settings of topic %q", samsa.ErrDenied, t.Config.Name)
	} else if errors.Is(err, samsa.ErrUnknownTopic) {
		return nil
	}
	return err
}

func (g *groupView) pause(ctx context.Context) error {
	if err := g.checkPausable(ctx); err != nil {
		return err
	}
	if err := g.createControlTopic(ctx); err != nil {
		return err
	}
	if err := g.client.AlterTopic(ctx, samsa.TopicConfig{Name: topics.ControlTopic(g.name), Retention: topics.PausedRetention}); err != nil {
		return err
	}
	if g.router.IsKafka() {
		sleep.For(ctx, kafkaConfigDelay)
	}
	err := g.confirmPause(ctx)
	if err != nil && !errors.Is(err, errResumed) {
		return fmt.Errorf("%w: %w", ErrPauseUnconfirmed, err)
	}
	return err
}

// checkPausable fails if the group has no handlers, or a member that would ignore a pause.
func (g *groupView) checkPausable(ctx context.Context) error {
	if topic, ok := topics.ParseSchedulerGroup(g.name); ok {
		return fmt.Errorf("%w: it is the scheduler of topic %q; pause the groups that handle that topic", samsa.ErrUnsupported, topic)
	}
	if old := diagnostics.Lacking(g.members, diagnostics.GroupPause); len(old) > 0 {
		return fmt.Errorf("%w: member %s would ignore a pause, because it is a handler of an earlier release or a plain consumer; upgrade or stop it",
			samsa.ErrUnsupported, old[0])
	}
	_, err := g.router.Find(ctx, topics.DeadLetterTopic(g.name)) // the handlers of all releases create it
	if errors.Is(err, samsa.ErrUnknownTopic) {
		return fmt.Errorf("%w: only handlers can be paused, and none has run in this group; stop its consumers instead", samsa.ErrUnsupported)
	}
	return err
}

var errResumed = errors.New("another client has resumed it meanwhile")

// A confirmation collects the members' responses to a stored pause; see package control.
type confirmation struct {
	*groupView
	producer     *samsa.Producer
	exchange     string
	awaitsCalls  bool
	outcomes     map[string]control.Outcome // the latest of each member
	awaited      map[string]bool            // the members with a request in flight
	nextResponse samsa.Offset               // where to continue reading; -1 before the first request
}

// confirmPause returns nil once all current members have confirmed the pause.
func (g *groupView) confirmPause(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	producer, err := g.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	if err != nil {
		return err
	}
	defer func() { _ = producer.Close() }() // each send has returned its result
	_, attempt := handle.Current(ctx)
	c := &confirmation{
		groupView: g, producer: producer, exchange: rand.Text(), awaitsCalls: attempt == 0,
		outcomes: make(map[string]control.Outcome), awaited: make(map[string]bool), nextResponse: -1,
	}
	pending, err := c.pendingMembers(ctx)
	for err == nil && len(pending) > 0 {
		previous := pending
		if err = c.request(ctx, pending); err == nil {
			err = c.collect(ctx, pending)
		}
		if err == nil {
			pending, err = c.pendingMembers(ctx)
		}
		if len(pending) > 0 {
			sleep.For(ctx, ownerRetryDelay)
		}
		if ctx.Err() != nil && (err != nil || len(pending) > 0) {
			return fmt.Errorf("%s: %w", c.describeWait(previous), c.explainExchangeTimeout(ctx, ctx.Err()))
		}
	}
	return err
}

func (c *confirmation) isConfirmed(member string) bool {
	return c.outcomes[member] == control.InTime || c.outcomes[member] == control.Started && !c.awaitsCalls
}

// pendingMembers returns the IDs of the current members that have not confirmed the pause.
func (c *confirmation) pendingMembers(ctx context.Context) (ids []string, _ error) {
	info, err := c.router.Groups().Describe(ctx, c.name)
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
		return nil, err
	}
	if err := c.checkControlTopicKnown(ctx); err != nil {
		return nil, err
	} else if !topics.IsPaused(c.router.View, c.name) {
		return nil, errResumed
	}
	if old := diagnostics.Lacking(info.Members, diagnostics.GroupPause); len(old) > 0 {
		return nil, fmt.Errorf("member %s has just joined, and ignores it; upgrade or stop that member", old[0])
	}
	for _, m := range slices.DeleteFunc(info.Members, func(m group.MemberInfo) bool { return m.Away || c.isConfirmed(m.ID) }) {
		ids = append(ids, m.ID)
	}
	return ids, nil
}

// request sends a request to each of the members that has none in flight.
func (c *confirmation) request(ctx context.Context, members []string) error {
	for _, id := range members {
		if c.awaited[id] {
			continue
		}
		req := control.Message{Kind: control.ConfirmPause, Exchange: c.exchange, Member: id}
		sent, err := c.producer.Send(ctx, req.Record(topics.ControlTopic(c.name)))
		if err != nil {
			return err
		}
		if c.awaited[id] = true; c.nextResponse < 0 {
			c.nextResponse = sent.Offset
		}
	}
	return nil
}

// collect reads responses until each of the members has sent one, or for memberCheckInterval.
func (c *confirmation) collect(ctx context.Context, members []string) error {
	ctx, cancel := context.WithTimeout(ctx, memberCheckInterval)
	defer cancel()
	for rec, err := range c.client.Topic(topics.ControlTopic(c.name)).Partition(0).Records(ctx, c.nextResponse) {
		if ctx.Err() != nil {
			break
		} else if err != nil {
			return err
		}
		c.nextResponse = rec.Offset + 1
		if resp := control.Parse(rec.Value); resp.Exchange == c.exchange && resp.Kind == control.Result {
			c.outcomes[resp.Member], c.awaited[resp.Member] = resp.Outcome, false
		}
		if !slices.ContainsFunc(members, func(id string) bool { return c.awaited[id] }) {
			break
		}
	}
	return nil
}

// describeWait says why one of the members has not confirmed the pause.
func (c *confirmation) describeWait(members []string) string {
	id := members[max(slices.IndexFunc(members, func(id string) bool { return !c.isConfirmed(id) }), 0)]
	if c.outcomes[id] == control.Started {
		return fmt.Sprintf("member %s starts no more calls, but is still in one", id)
	}
	return fmt.Sprintf("member %s is busy, has crashed, or may not use topic %q", id, topics.ControlTopic(c.name))
}
