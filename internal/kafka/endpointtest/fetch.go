package endpointtest

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
)

// These bound how long a fetch waits for records.
const (
	minFetchWait     = 50 * time.Millisecond  // a client that polls without waiting would stop the virtual clock
	maxRealFetchWait = 100 * time.Millisecond // sarama's commits, and the Close of most clients, wait for the fetch
	maxFetchWait     = 500 * time.Millisecond
)

// fetch serves a fetch, with those records that the process may get.
func (e *Endpoint) fetch(ctx context.Context, req *kmsg.FetchRequest, serve kafka.ServeFunc) (kmsg.Response, error) {
	wait := min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxFetchWait)
	if idle.HasMonotonicReading(time.Now()) {
		wait = min(wait, maxRealFetchWait)
	}
	if wait <= 0 {
		wait = minFetchWait
	}
	req.MaxWaitMillis = int32(wait.Milliseconds())
	if e.process == nil {
		return serve(ctx, req)
	}
	req.SessionEpoch = -1 // a session would not return withheld records again
	deadline := time.Now().Add(wait)
	resp, err := serve(ctx, req)
	if err != nil {
		return nil, err
	}
	parts, batches := e.fetchedRecords(req, resp.(*kmsg.FetchResponse))
	if len(parts) == 0 {
		return resp, nil
	}
	counts, lost := e.awaitDelivery(ctx, batches, deadline)
	if lost {
		return nil, io.EOF
	}
	for i, n := range counts {
		parts[i].truncate(n)
		if n > 0 && batches[i].Group != "" {
			e.clients.noteDelivered(batches[i].Records[n-1])
		}
	}
	return resp, nil
}

// awaitDelivery waits until the process may get any of the records, or until the deadline.
func (e *Endpoint) awaitDelivery(ctx context.Context, batches []testhook.Fetched, deadline time.Time) (counts []int, lost bool) {
	for {
		counts, lost = e.process.Deliver(batches)
		left := time.Until(deadline)
		next := time.Now().Truncate(testhook.DeliveryInterval).Add(testhook.DeliveryInterval)
		if lost || slices.Max(counts) > 0 || left <= 0 || !sleep.For(ctx, min(left, time.Until(next))) {
			return counts, lost
		}
	}
}

// A fetchedPartition is a part of a response that has records.
type fetchedPartition struct {
	resp    *kmsg.FetchResponseTopicPartition
	records []storedRecord
}

// fetchedRecords returns the partitions with records, and their descriptions. A response without a session has
// the order of its request.
func (e *Endpoint) fetchedRecords(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) (parts []fetchedPartition, batches []testhook.Fetched) {
	for i, t := range resp.Topics {
		for k, p := range t.Partitions {
			records := decodeRecords(p.RecordBatches, log.Offset(req.Topics[i].Partitions[k].FetchOffset))
			if len(records) == 0 {
				continue
			}
			topic := e.topicName(t)
			group, static := e.clients.readerOf(topic)
			parts = append(parts, fetchedPartition{&t.Partitions[k], records})
			batches = append(batches, testhook.Fetched{Group: group, Static: static, Records: describeRecords(topic, p.Partition, records)})
		}
	}
	return parts, batches
}

func (e *Endpoint) topicName(fetched kmsg.FetchResponseTopic) string {
	for _, t := range unexported.Router(e.client).View.Topics() {
		if t.ID == fetched.TopicID {
			return t.Config.Name
		}
	}
	return fetched.Topic
}

// truncate keeps the first n records, as if the others had not been sent yet.
func (p fetchedPartition) truncate(n int) {
	if n == len(p.records) {
		return
	}
	p.resp.HighWatermark = int64(p.records[n].Offset)
	p.resp.LastStableOffset = min(p.resp.LastStableOffset, p.resp.HighWatermark)
	p.resp.RecordBatches = []byte{}
	for _, rec := range p.records[:n] { // their offsets may have gaps
		var builder log.Builder
		builder.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
		batch := builder.Build()
		batch.Place(rec.Offset, rec.epoch)
		p.resp.RecordBatches = append(p.resp.RecordBatches, batch...)
	}
}

type storedRecord struct {
	log.Record
	epoch log.Epoch
}

// decodeRecords returns the application's records from an offset onwards. It stops at a corrupt batch, which the
// listener or the client reports.
func decodeRecords(data []byte, from log.Offset) (records []storedRecord) {
	for len(data) > 0 {
		batch, rest, err := log.SplitBatch(data)
		if err != nil || batch.Check() != nil {
			break
		}
		for rec, err := range batch.Records() {
			if err == nil && !batch.Control() && rec.Offset >= from {
				records = append(records, storedRecord{rec, batch.Epoch()})
			}
		}
		data = rest
	}
	return records
}

func describeRecords(topic string, partition int32, records []storedRecord) (all []testhook.Record) {
	p := testhook.Partition{Topic: topic, Number: int(partition)}
	for _, rec := range records {
		all = append(all, testhook.Record{Partition: p, Offset: int64(rec.Offset), Key: rec.Key, Value: rec.Value})
	}
	return all
}
