package samsatest_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest/internal/history"
)

// expectedAdminErrors lists the errors that an admin call may return while brokers are failing.
var expectedAdminErrors = []error{
	context.DeadlineExceeded, samsa.ErrOutcomeUnknown, samsa.ErrIneligible, samsa.ErrNotEnoughReplicas, samsa.ErrInvalidReplicas,
	samsa.ErrInvalidTopic, samsa.ErrUnknownPartition,
}

// runAdminCall makes an admin call in the background, concurrently with other faults.
func (c *chaosRun) runAdminCall(what string, call func(ctx context.Context, client *samsa.Client) error) bool {
	c.adminCalls.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, 10*time.Second)
		defer cancel()
		err := call(ctx, c.cluster.Client())
		c.logEvent("%s: %v", what, err)
		if err == nil {
			c.mu.Lock()
			c.adminSuccesses[what]++
			c.mu.Unlock()
			return
		}
		for _, known := range expectedAdminErrors {
			if errors.Is(err, known) {
				return
			}
		}
		c.errorf("%s: %v", what, err)
	})
	return true
}

// pickPartition maps a random number to one of the topic's current partitions.
func pickPartition(client *samsa.Client, random int) samsa.PartitionID {
	return samsa.PartitionID(random % len(unexported.KnownPartitions(client, topic)))
}

func (c *chaosRun) transferLeader(random int, to samsa.BrokerID) bool {
	return c.runAdminCall("transfer", func(ctx context.Context, client *samsa.Client) error {
		return client.TransferLeader(ctx, topic, pickPartition(client, random), to)
	})
}

func (c *chaosRun) reassign(random int, to []samsa.BrokerID, cancel bool) bool {
	return c.runAdminCall("reassign", func(ctx context.Context, client *samsa.Client) error {
		p := pickPartition(client, random)
		if err := client.Reassign(ctx, topic, p, to); err != nil || !cancel {
			return err
		}
		return client.CancelReassign(ctx, topic, p)
	})
}

func (c *chaosRun) addPartition() bool {
	n := len(unexported.KnownPartitions(c.cluster.Client(), topic)) + 1
	if n > 8 {
		return false
	}
	return c.runAdminCall("grow", func(ctx context.Context, client *samsa.Client) error {
		return client.AddPartitions(ctx, topic, n)
	})
}

// recreatedTopic is a topic that is repeatedly deleted and recreated.
type recreatedTopic struct {
	run                  *chaosRun
	cfg                  samsa.TopicConfig
	recreationInProgress bool // guarded by chaosRun.mu; the goroutine that set it owns the fields below

	incarnation            uint32
	created                bool
	finalPartitionContents map[history.Log][]recordID // final contents of each incarnation's partitions
}

func newRecreatedTopic(c *chaosRun) *recreatedTopic {
	cfg := samsa.TopicConfig{Name: c.name + "-fleeting", Partitions: 2, Replicas: 3, MinISR: 2}
	return &recreatedTopic{run: c, cfg: cfg, finalPartitionContents: make(map[history.Log][]recordID)}
}

// senderIDs returns the IDs of the senders that write within one incarnation, and of the sender
// that keeps writing while the topic is recreated. The last records of that sender may land in the
// next incarnation.
func (r *recreatedTopic) senderIDs(incarnation uint32) (within [2]uint32, across uint32) {
	base := r.run.firstSender + 1000 + 10*incarnation
	return [2]uint32{base, base + 1}, base + 2
}

// recreateTopic runs one incarnation of the recreated topic in the background, unless one is
// already running.
func (c *chaosRun) recreateTopic() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.recreatedTopic
	if r.recreationInProgress {
		return false
	}
	r.recreationInProgress = true
	c.adminCalls.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, 10*time.Minute)
		defer cancel()
		if err := r.runIncarnation(ctx); err != nil {
			c.errorf("incarnation %d of topic %s: %v", r.incarnation, r.cfg.Name, err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		r.recreationInProgress = false
		c.adminSuccesses["remake"]++
	})
	return true
}

// runIncarnation writes to the topic and reads it back. It then deletes and recreates the topic
// while a sender is still writing.
func (r *recreatedTopic) runIncarnation(ctx context.Context) error {
	client := r.run.cluster.Client()
	if !r.created {
		if err := client.CreateTopic(ctx, r.cfg); err != nil {
			return fmt.Errorf("create: %w", err)
		}
		r.created = true
	}
	within, across := r.senderIDs(r.incarnation)
	var load sync.WaitGroup
	for _, number := range within {
		load.Go(func() { r.sendRecords(ctx, number, 40, nil) })
	}
	load.Wait()
	for p := range samsa.PartitionID(r.cfg.Partitions) {
		if err := r.readPartition(ctx, p); err != nil {
			return fmt.Errorf("read partition %d: %w", p, err)
		}
	}
	stop := make(chan struct{})
	load.Go(func() { r.sendRecords(ctx, across, 1<<20, stop) })
	err := r.recreate(ctx)
	close(stop)
	load.Wait()
	r.incarnation++
	return err
}

// recreate deletes the topic and creates it again.
func (r *recreatedTopic) recreate(ctx context.Context) error {
	client := r.run.cluster.Client()
	err := client.DeleteTopic(ctx, r.cfg.Name)
	for errors.Is(err, samsa.ErrOutcomeUnknown) {
		err = client.DeleteTopic(ctx, r.cfg.Name)
	}
	if err != nil && !errors.Is(err, samsa.ErrUnknownTopic) {
		return fmt.Errorf("delete: %w", err)
	}
	r.run.logEvent("incarnation %d of topic %s was deleted", r.incarnation, r.cfg.Name)
	if err := client.CreateTopic(ctx, r.cfg); err != nil {
		return fmt.Errorf("recreate: %w", err)
	}
	return nil
}

// sendRecords sends up to n records, or until stop is closed. A non-nil stop means that the topic
// is being recreated, so an acknowledgement may refer to either incarnation.
func (r *recreatedTopic) sendRecords(ctx context.Context, number uint32, n uint32, stop chan struct{}) {
	cfg := samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second}
	producer, err := r.run.cluster.Client().NewProducer(cfg)
	if err != nil {
		r.run.errorf("sender %d: %v", number, err)
		return
	}
	defer producer.Close()
	for i := range n {
		if stop != nil && isDone(stop) {
			return
		}
		id := recordID{Sender: number, Number: i}
		r.run.recorder.recordSend(id, stop == nil)
		rec, err := producer.Send(ctx, samsa.Record{Topic: r.cfg.Name, Key: fmt.Append(nil, i), Value: valueForID(id)})
		if stop != nil && err == nil {
			err = samsa.ErrOutcomeUnknown
		}
		rec.Topic = r.nameWithIncarnation()
		r.run.recorder.recordResult(id, rec, err, 0, 0)
		time.Sleep(time.Millisecond)
	}
}

// nameWithIncarnation returns the name of the topic's current incarnation in the history.
func (r *recreatedTopic) nameWithIncarnation() string {
	return fmt.Sprintf("%s#%d", r.cfg.Name, r.incarnation)
}

// readPartition reads a whole partition while no sender is writing, and checks that it has no
// records of an earlier incarnation.
func (r *recreatedTopic) readPartition(ctx context.Context, n samsa.PartitionID) error {
	p := r.run.cluster.Client().Topic(r.cfg.Name).Partition(n)
	info, err := p.Info(ctx)
	for ; err == nil && (info.HighWatermark < 0 || info.HighWatermark < info.End); info, err = p.Info(ctx) {
		time.Sleep(10 * time.Millisecond)
	}
	if err != nil || info.End == 0 {
		return err
	}
	reader := history.Reader{Name: "the reader of " + r.nameWithIncarnation()}
	within, _ := r.senderIDs(r.incarnation)
	_, across := r.senderIDs(r.incarnation - 1) // matches no sender in the first incarnation
	for rec, err := range p.Records(ctx, 0) {
		if err != nil {
			return err
		}
		rec.Topic = r.nameWithIncarnation()
		r.run.recorder.recordRead(reader, rec)
		r.run.recorder.recordProcessed(reader, rec)
		id, _ := parseValue(rec.Value)
		if id.Sender != within[0] && id.Sender != within[1] && id.Sender != across {
			r.run.errorf("%v at %v belongs to an earlier incarnation", id, historyPosition(rec))
		}
		at := historyLog(r.nameWithIncarnation(), n)
		if r.finalPartitionContents[at] = append(r.finalPartitionContents[at], id); rec.Offset == info.End-1 {
			return nil
		}
	}
	return ctx.Err()
}
