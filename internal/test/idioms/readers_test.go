package idioms

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
)

var readers = []program{
	{
		main: processInALoop, inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, trickle.withReplicas().withOutage(10 * time.Second), onePartition, imported},
	},
	{
		main: serveUrgentOrdersBesideABacklog, inputs: orders, hasUrgent: true, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{backlog, imported, documents},
	},
	{
		main: storeInBulkBySizeOrTime, inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, trickle.withOutage(10 * time.Second), singles, imported},
	},
	{
		main: commitEachPartitionOfAPollInTurn, since: "0.8.0", inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, backlog, manyJobs},
	},
	{
		main: mergeTwoTopicsByTime, inputs: []string{"orders", "payments"}, checks: checks(eachOnce, inOrder),
		conditions: []condition{onePartition, singles, backlog, documents},
	},
	{
		main: exportToTheEndAndStop, inputs: orders, checks: checks(eachOnce, inOrder),
		conditions: []condition{singles, imported, documents},
	},
	{
		main: serveEachRequestWithItsOwnConsumer, inputs: orders,
		conditions: []condition{onePartition, imported, documents},
	},
	{
		main: resumeAtAStoredOffset, inputs: orders, checks: checks(eachOnce, inOrder),
		conditions: []condition{backlog},
	},
	{
		main: joinAStreamWithATable, inputs: orders, prepare: writePrices, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, backlog},
	},
}

// loop is the consumer of the manual's first example.
func (r *run) loop(ctx context.Context, topics ...string) error {
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: topics})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for rec, err := range consumer.Records(ctx) {
		if err != nil {
			return err
		}
		r.process(rec)
	}
	return nil
}

func processInALoop(r *run) error { return r.loop(r.untilDone, "orders") }

func serveUrgentOrdersBesideABacklog(r *run) error { return r.loop(r.untilDone, "orders", urgent) }

func storeInBulkBySizeOrTime(r *run) error {
	const size, interval, insertTime = 500, time.Second, 50 * time.Millisecond
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for r.untilDone.Err() == nil {
		var rows []samsa.Record
		for deadline := time.Now().Add(interval); len(rows) < size && time.Now().Before(deadline); {
			recs, err := pollUntil(r.ctx, consumer, size-len(rows), deadline)
			if err != nil {
				return err
			}
			rows = append(rows, recs...)
		}
		if len(rows) == 0 {
			continue
		}
		time.Sleep(insertTime)
		for _, rec := range rows {
			r.finish(rec)
		}
		if err := consumer.Commit(r.ctx, rows...); err != nil {
			return err
		}
	}
	return nil
}

// The work takes no time, so the commits determine the duration.
func commitEachPartitionOfAPollInTurn(r *run) error {
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for {
		recs, err := consumer.Poll(r.untilDone, 200)
		if err != nil {
			return err
		}
		for _, own := range byPartition(recs) {
			for _, rec := range own {
				r.finish(rec)
			}
			if err := consumer.Commit(r.ctx, own...); err != nil {
				return err
			}
		}
	}
}

// endsOf returns the ends of the partitions that have records.
func (r *run) endsOf(topics ...string) (map[samsa.TopicPartition]samsa.Offset, error) {
	ends := make(map[samsa.TopicPartition]samsa.Offset)
	for _, topic := range topics {
		info, err := r.client.Topic(topic).Info(r.ctx)
		if err != nil {
			return nil, err
		}
		for _, p := range info.Partitions {
			if p.HighWatermark > p.Start {
				ends[samsa.TopicPartition{Topic: topic, Partition: p.ID}] = p.HighWatermark
			}
		}
	}
	return ends, nil
}

// It needs the next record of every unfinished partition, and pauses those that are ahead.
func mergeTwoTopicsByTime(r *run) error {
	const maxAhead = 10
	ends, err := r.endsOf("orders", "payments")
	if err != nil {
		return err
	}
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"orders", "payments"}, AllPartitions: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	queues := make(map[samsa.TopicPartition][]samsa.Record)
	var clock time.Time
	for len(ends) > 0 && err == nil {
		if len(queues) < len(ends) {
			var recs []samsa.Record
			recs, err = consumer.Poll(r.ctx, 100)
			for p, own := range byPartition(recs) {
				queues[p] = append(queues[p], own...)
				if len(queues[p]) >= maxAhead {
					err = consumer.Pause(p)
				}
			}
			continue
		}
		rec := earliestHead(queues)
		if rec.Time.Before(clock) {
			return fmt.Errorf("a record of %v follows one of %v", rec.Time, clock)
		}
		clock = rec.Time
		r.process(rec)
		p := partitionOf(rec)
		queues[p] = queues[p][1:]
		if rec.Offset+1 == ends[p] {
			delete(ends, p)
		}
		if len(queues[p]) == 0 {
			delete(queues, p)
			err = consumer.Resume(p)
		}
	}
	return err
}

func earliestHead(queues map[samsa.TopicPartition][]samsa.Record) (earliest samsa.Record) {
	for _, queue := range queues {
		if earliest.Topic == "" || queue[0].Time.Before(earliest.Time) {
			earliest = queue[0]
		}
	}
	return earliest
}

func exportToTheEndAndStop(r *run) error {
	ends, err := r.endsOf("orders")
	if err != nil {
		return err
	}
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Topics: orders, AllPartitions: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for rec, err := range consumer.Records(r.ctx) {
		if err != nil {
			return err
		}
		r.finish(rec)
		if p := partitionOf(rec); rec.Offset+1 == ends[p] {
			delete(ends, p)
		}
		if len(ends) == 0 {
			break
		}
	}
	return nil
}

// A web page shows the first ten records of a partition since some time.
func serveEachRequestWithItsOwnConsumer(r *run) error {
	const requests, pageSize = 40, 10
	since := r.began.Add(-time.Hour)
	showPage := func(p samsa.TopicPartition) error {
		defer r.observeWait(time.Now())
		consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{p}, Start: samsa.StartAt(since)})
		if err != nil {
			return err
		}
		defer consumer.Close()
		for shown := 0; shown < pageSize; {
			recs, err := consumer.Poll(r.ctx, pageSize-shown)
			if err != nil {
				return err
			}
			for _, rec := range recs {
				if int(rec.Offset) != shown {
					return fmt.Errorf("%v: got offset %d instead of %d", p, rec.Offset, shown)
				}
				if err := r.checkValue(rec); err != nil {
					return err
				}
				shown++
			}
		}
		return nil
	}
	var server errgroup.Group
	for i := range requests {
		p := samsa.TopicPartition{Topic: "orders", Partition: samsa.PartitionID(i % r.partitions)}
		server.Go(func() error { return showPage(p) })
		time.Sleep(50 * time.Millisecond)
	}
	return server.Wait()
}

// A cron job without a group keeps its offsets in a file, and works for five seconds at a time.
func resumeAtAStoredOffset(r *run) error {
	file := make(map[samsa.TopicPartition]samsa.Offset)
	runJob := func() error {
		ctx, cancel := context.WithTimeout(r.untilDone, 5*time.Second)
		defer cancel()
		consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Topics: orders, AllPartitions: true})
		if err != nil {
			return err
		}
		defer consumer.Close()
		for p, next := range file {
			if err := consumer.Seek(p, next); err != nil {
				return err
			}
		}
		for rec, err := range consumer.Records(ctx) {
			if err != nil {
				return err
			}
			r.process(rec)
			file[partitionOf(rec)] = rec.Offset + 1
		}
		return nil
	}
	for r.untilDone.Err() == nil {
		if err := runJob(); err != nil {
			return err
		}
	}
	return nil
}

var prices = samsa.JSON[int]("prices")

const products = 1000

// writePrices sets each product's price twice. The second one is the product's number.
func writePrices(r *run) error {
	err := r.admin.CreateTopic(r.ctx, samsa.TopicConfig{Name: prices.Name, Partitions: r.partitions, Compact: true})
	if err != nil {
		return err
	}
	producer, err := r.admin.NewProducer(samsa.ProducerConfig{Linger: time.Second})
	if err != nil {
		return err
	}
	for i := -products; i < products; i++ {
		rec, err := prices.Record([]byte(strconv.Itoa((i+products)%products)), i)
		if err != nil {
			return err
		}
		producer.SendAsync(r.ctx, rec, nil)
	}
	return producer.Close()
}

func joinAStreamWithATable(r *run) error {
	table, err := prices.OpenTable(r.ctx, r.client)
	if err != nil {
		return err
	}
	defer table.Close()
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for rec, err := range consumer.Records(r.untilDone) {
		if err != nil {
			return err
		}
		product := idOf(rec) % products
		price, found, err := table.Get(strconv.Itoa(product))
		if err != nil {
			return err
		}
		if !found || price != product {
			return fmt.Errorf("product %d has the price %d, found: %t", product, price, found)
		}
		r.process(rec)
	}
	return nil
}
