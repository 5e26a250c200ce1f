package samsa

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition/produce"
)

// A ProducerConfig says how a producer sends. The zero value is safe: a record counts as sent
// when every in-sync replica has it.
type ProducerConfig struct {
	// Acks says when a record counts as sent.
	//
	// Zero means AcksAll.
	Acks Acks

	// Linger is how long a producer waits for more records before it sends the first batch to
	// an idle partition. While a batch is on its way, the next one fills up in any case.
	//
	// Zero means that it does not wait.
	Linger time.Duration

	// BatchBytes is the size at which a batch is full, before compression.
	//
	// Zero means 512 KiB.
	BatchBytes int

	// BufferBytes limits the records that wait to be sent or acknowledged. If the buffer is
	// full, the send calls block until there is room or ctx ends. Over a slow link fewer bytes
	// may wait, so that they arrive within DeliveryTimeout.
	//
	// Zero means 32 MiB.
	BufferBytes int

	// DeliveryTimeout is how long the producer tries to deliver a record. It counts from the
	// moment when the record has room in the buffer. A send may wait as long again for a missing
	// topic. SendAsync and SendAll wait only once, and then fail at once until the topic exists.
	//
	// Zero means 30 s.
	DeliveryTimeout time.Duration

	// Partitioner chooses the partition of each record.
	//
	// Nil means [ByKey].
	Partitioner Partitioner

	// Compression is [Gzip], [Snappy], [LZ4] or [Zstd]. Batches are sent and stored in
	// compressed form, and readers expand them. Larger batches shrink more, so Linger may help. A batch
	// that would not shrink is sent as it is.
	//
	// Zero means [NoCompression].
	Compression Compression

	// Idempotent may be left out. With [AcksAll], records are in the log once, even if the
	// producer had to send them again.
	Idempotent bool

	// AllowDuplicates turns that off. After a lost answer, records may be in the log twice.
	AllowDuplicates bool
}

// A Producer sends records. Its methods may be called at any time, from any goroutine. Records
// that one goroutine sends to one partition keep their order.
type Producer struct {
	client *Client
	p      *produce.Producer
}

// NewProducer returns a producer. Close it when you no longer need it.
func (c *Client) NewProducer(cfg ProducerConfig) (*Producer, error) {
	var missing []error
	if err := cfg.Compression.Check(); err != nil {
		missing = append(missing, fmt.Errorf("Compression: %w: %w", ErrUnsupported, err))
	}
	if cfg.Idempotent && (cfg.AllowDuplicates || cfg.Acks != AcksAll) {
		missing = append(missing, errors.New("Idempotent needs AcksAll, and no AllowDuplicates"))
	}
	if err := errors.Join(missing...); err != nil {
		return nil, fmt.Errorf("samsa: bad ProducerConfig: %w", err)
	}
	p, err := produce.New(produce.Config{
		Acks: cfg.Acks, Linger: cfg.Linger, BatchBytes: cfg.BatchBytes, BufferBytes: cfg.BufferBytes,
		DeliveryTimeout: cfg.DeliveryTimeout, Partitioner: cfg.Partitioner, Compression: cfg.Compression,
		First: rand.Uint32(), Logger: c.cluster.Logger, AllowDuplicates: cfg.AllowDuplicates, Counts: &c.sent,
	}, c.cluster)
	if err != nil {
		return nil, fmt.Errorf("samsa: %w", err)
	}
	out := &Producer{client: c, p: p}
	if err := own(c, c.producers, out); err != nil {
		return nil, err
	}
	return out, nil
}

// Send sends one record and waits until it is as safe as Acks asks. It returns the record with
// its partition, offset and time. The caller may reuse the memory of rec afterwards.
//
// ctx bounds the whole call. If it ends after the record was sent, the error matches both
// [ErrOutcomeUnknown] and ctx.Err().
func (p *Producer) Send(ctx context.Context, rec Record) (Record, error) {
	in := rec.toProduce()
	placed, err := p.p.SendSync(ctx, &in)
	if err != nil {
		return Record{}, wrapSent(err)
	}
	rec.place(placed, 0)
	rec.Time = time.UnixMilli(placed.Timestamp)
	return rec, nil
}

// SendAsync sends one record and calls done with the result. It blocks while the buffer is full,
// and once for a missing topic (see DeliveryTimeout). The caller may reuse the memory of rec
// afterwards.
//
// If ctx ends before the record is acknowledged, the record is cancelled, even after SendAsync has
// returned. The context of an HTTP request ends when its handler returns, so detach it:
//
//	producer.SendAsync(context.WithoutCancel(r.Context()), rec, nil)
//
// If done is nil, a failure is logged, and the next Flush, Close or Shutdown returns an error.
// [Client.Stats] counts all failures. Otherwise done is called exactly once, and in order for each
// partition, even if the record is refused at once. It receives the topic, place and time of the
// record, but not its key, value and headers. done must not block. It may call SendAsync, but not
// Send, SendAll, Flush or Close, which would wait for done itself.
func (p *Producer) SendAsync(ctx context.Context, rec Record, done func(Record, error)) {
	in := rec.toProduce()
	var to produce.Receiver
	if done != nil {
		to = receiver(done)
	}
	p.p.Send(ctx, &in, to)
}

// A receiver calls the done function of SendAsync.
type receiver func(Record, error)

// Receive implements [produce.Receiver].
func (done receiver) Receive(p produce.Placed, err error) {
	switch {
	case err != nil:
		done(Record{}, wrapSent(err))
	default:
		done(Record{Topic: p.Topic, Partition: p.Partition, Offset: p.Offset, Epoch: p.Epoch, Time: time.UnixMilli(p.Timestamp), topicID: p.TopicID}, nil)
	}
}

// A BatchError says which records of a [Producer.SendAll] were not acknowledged.
type BatchError struct {
	Errs []error // one a record, in their order; nil: it was sent
}

func (e *BatchError) Error() string {
	text, failed := "", e.Unwrap()
	if len(failed) > 0 {
		text = ": " + strings.TrimPrefix(failed[0].Error(), "samsa: ")
	}
	return fmt.Sprintf("samsa: %d of %d records were not confirmed%s", len(failed), len(e.Errs), text)
}

// Unwrap returns the errors of the records that have one.
func (e *BatchError) Unwrap() []error {
	var errs []error
	for _, err := range e.Errs {
		if err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// SendAll sends records and waits for all of them. It returns each record with its partition,
// offset and time. If a record was not acknowledged, its place in the result is the zero
// Record, and the error is a [*BatchError]. SendAll is no transaction: some records may be
// acknowledged and others not.
func (p *Producer) SendAll(ctx context.Context, recs []Record) ([]Record, error) {
	sent, all := slices.Clone(recs), &BatchError{Errs: make([]error, len(recs))}
	var left sync.WaitGroup
	left.Add(len(recs))
	var room [64]produce.Record
	for at := 0; at < len(recs); at += len(room) {
		in := room[:min(len(room), len(recs)-at)]
		for i := range in {
			in[i] = recs[at+i].toProduce()
		}
		p.p.SendMany(ctx, in, func(i, n int, first produce.Placed, err error) {
			err = wrapSent(err)
			for k := range n {
				sent[at+i+k].place(first, k)
				all.Errs[at+i+k] = err
			}
			left.Add(-n)
		})
		for i := range in {
			sent[at+i].Time = time.UnixMilli(in[i].Timestamp)
		}
	}
	left.Wait()
	var fault error
	for i, err := range all.Errs {
		if err != nil {
			sent[i], fault = Record{}, all
		}
	}
	return sent, fault
}

// SendTogether sends records that are stored together, one behind the other, or not at all. They
// must go to one partition, as records with the same key do, and fit into one batch of the topic
// (MaxBatchBytes). It waits and returns them as [Producer.SendAll] does. After an error that
// matches [ErrOutcomeUnknown], all of them are stored, or none is.
func (p *Producer) SendTogether(ctx context.Context, recs []Record) ([]Record, error) {
	in, sent := make([]produce.Record, len(recs)), slices.Clone(recs)
	for i := range recs {
		in[i] = recs[i].toProduce()
	}
	result := make(chan error, 1)
	err := p.p.SendTogether(ctx, in, produce.ReceiverFunc(func(first produce.Placed, err error) {
		for i := range sent {
			sent[i].place(first, i)
		}
		result <- err
	}))
	if err == nil {
		err = <-result
	}
	if err != nil {
		return nil, wrapSent(err)
	}
	for i := range sent {
		sent[i].Time = time.UnixMilli(in[i].Timestamp)
	}
	return sent, nil
}

// Flush waits until every record that was sent before has its result, or until ctx ends.
//
// If records without a callback have failed since the previous Flush, the error counts them and
// wraps the last failure. The failures of other records go only to their callback or caller.
func (p *Producer) Flush(ctx context.Context) error {
	dropped := p.p.WatchUnreported()
	err := p.p.Flush(ctx)
	return cluster.Wrap("flush", errors.Join(dropped(), err))
}

// Close refuses new records, and waits until every record has its result. That takes at most
// DeliveryTimeout. It reports failed records as [Producer.Flush] does. A second call has no effect.
func (p *Producer) Close() error {
	defer disown(p.client, p.client.producers, p) // until then a Shutdown must wait for it
	dropped := p.p.WatchUnreported()
	err := wrapSent(p.p.Close(context.Background()))
	return errors.Join(cluster.Wrap("close producer", dropped()), err)
}

func wrapSent(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, produce.ErrClosed):
		return fmt.Errorf("samsa: %w: %w", err, ErrClosed)
	}
	return fmt.Errorf("samsa: %w", err)
}
