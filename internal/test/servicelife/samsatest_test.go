package servicelife

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// failSend injects a failure into one send of the service. The invariants then require the record to
// be stored and handled, or never to be received, as its outcome says.
func (sim *simulation) failSend() {
	outcome := pick(sim, samsatest.Rejected, samsatest.RequestLost, samsatest.ResponseLost)
	r := sim.newRecord(permanentTopic, healthy)
	sim.logEvent("fail the send of record %d with outcome %d", r.id, outcome)
	producer, err := sim.client.NewProducer(samsa.ProducerConfig{}) // the service's own may still report a recreated topic
	sim.must(err)
	defer producer.Close()
	sim.cluster.FailNextSend(sim.t, permanentTopic, outcome)
	_, err = producer.Send(sim.ctx, r.toSamsaRecord())
	sim.require(err != nil && errors.Is(err, samsa.ErrOutcomeUnknown) == (outcome != samsatest.Rejected), "helpers", "the send of %v returned %v", r, err)
	if outcome == samsatest.ResponseLost {
		sim.assumeStored([]*record{r})
	} else {
		sim.withLock(func() { r.outcome = sendRejected })
	}
}

// testPipeline tests a small service with package samsatest, on a cluster that has been through
// restarts and has the groups and topics of the main service. The small service copies a temporary
// topic to a compacted one.
func (sim *simulation) testPipeline() {
	sim.stopWorkers() // their retries take hours
	sim.stopRemote()
	c, t := sim.cluster, sim.t
	in, out := sim.createTempTopic(1), sim.createTempTopic(1)
	sim.logEvent("test a copy from %s to %s", in, out)
	sim.must(sim.client.AlterTopic(sim.ctx, samsa.TopicConfig{Name: out, Compact: true}))
	var failedCommits atomic.Int32
	c.FailNextCommit(t, in, samsatest.RequestLost)
	stop := c.Go(t, func(ctx context.Context) error { return copyTopic(ctx, sim.client, in, out, &failedCommits) })
	recs := make([]samsatest.Record, 1+sim.rng.IntN(4))
	for i := range recs {
		recs[i] = samsatest.Record{Key: fmt.Sprint(i), Value: "task"}
	}
	expect := func(after string, want []samsatest.Record) {
		got := c.Collect(t, out, 0)
		sim.require(reflect.DeepEqual(got, want), "helpers", "after %s, %s has %v instead of %v", after, out, got, want)
	}

	c.Seed(t, in, recs...)
	c.WaitIdle(t)
	expect("WaitIdle", recs)
	sim.require(failedCommits.Load() == 1, "helpers", "%d commits failed instead of one", failedCommits.Load())
	c.Redeliver(t, in, in)
	expect("Redeliver", append(recs, recs...))
	c.RunCleanup(t, out, 0)
	expect("RunCleanup", recs)

	stop()
	sim.must(errors.Join(sim.client.Group(in).Delete(sim.ctx), sim.client.DeleteTopic(sim.ctx, in), sim.client.DeleteTopic(sim.ctx, out)))
}

// copyTopic copies records slowly, in a group that has the name of the source topic.
func copyTopic(ctx context.Context, client *samsa.Client, from, to string, failedCommits *atomic.Int32) error {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	defer producer.Close()
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: from, Topics: []string{from}, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for rec, err := range consumer.Records(ctx) {
		if err != nil {
			return err
		}
		time.Sleep(time.Second)
		producer.SendAsync(ctx, samsa.Record{Topic: to, Key: rec.Key, Value: rec.Value}, nil)
		if consumer.Commit(ctx, rec) != nil {
			failedCommits.Add(1)
		}
	}
	return nil
}
