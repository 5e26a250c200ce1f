package servicelife

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// routeByPattern replaces a topic while a group that subscribes to a pattern is down. Despite
// StartLatest, the group must read the new topic's record, and nothing of Samsa's or the handlers'.
func (sim *simulation) routeByPattern() {
	const lasting = "events.lasting" // keeps the group from expiring with its deleted topics
	sim.must(sim.client.EnsureTopic(sim.ctx, samsa.TopicConfig{Name: lasting}))
	sim.requireRouted()

	name, value := pick(sim, "events.eu", "events.dead"), time.Now().String()
	sim.logEvent("replace %s, which a pattern matches", name)
	if err := sim.client.DeleteTopic(sim.ctx, name); !errors.Is(err, samsa.ErrUnknownTopic) {
		sim.must(err)
	}
	sim.must(sim.client.CreateTopic(sim.ctx, samsa.TopicConfig{Name: name, Retention: -1}))
	producer, err := sim.client.NewProducer(samsa.ProducerConfig{})
	sim.must(err)
	_, err = producer.Send(sim.ctx, samsa.Record{Topic: name, Value: []byte(value)})
	sim.must(errors.Join(err, producer.Close()))
	sim.unrouted = []string{fmt.Sprint(name, ": ", value)}
	if sim.oneIn(3) { // otherwise the group stays down during further operations
		sim.requireRouted()
	}
}

// requireRouted runs the pattern's group briefly, and compares the records that its mux receives.
func (sim *simulation) requireRouted() {
	var got []string
	mux, err := handle.NewMux(handle.Route{Topic: "events.*", Func: func(_ context.Context, rec samsa.Record) error {
		got = append(got, fmt.Sprintf("%s: %s", rec.Topic, rec.Value))
		return nil
	}})
	sim.must(err)
	consumer, err := sim.client.NewConsumer(samsa.ConsumerConfig{
		Group: "audit", Topics: append(mux.Topics(), handlerGroup+".**", "__**"), Start: samsa.StartLatest,
	})
	sim.must(err)
	defer func() { _ = consumer.Close() }() // if a requirement fails
	ctx, cancel := context.WithTimeout(sim.ctx, 3*time.Second)
	defer cancel()
	for rec, err := range consumer.Records(ctx) {
		sim.must(err)
		err = mux.Handle(ctx, rec)
		sim.require(err == nil, "routing", "%v", err)
	}
	for _, p := range consumer.Assigned() {
		sim.require(strings.HasPrefix(p.Topic, "events."), "routing", "a pattern matches %s", p.Topic)
	}
	sim.must(consumer.Close())
	sim.require(slices.Equal(got, sim.unrouted), "routing", "the pattern's group received %q instead of %q", got, sim.unrouted)
	sim.unrouted = nil
}
