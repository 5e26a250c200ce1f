package scheduler

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

const (
	// IDHeader is the header in which a delivered record has the ID of its job.
	IDHeader = "samsa-job-id"

	// DefaultWindow is the default of Request.Window.
	DefaultWindow = time.Hour

	// generatedWindow applies to generated IDs. They do not repeat, but their cancellation may.
	generatedWindow = time.Minute
)

// Errors that package service exports.
var (
	ErrUnknownJob  = errors.New("no job has this ID")
	ErrTooManyJobs = error(limits.Exceeded("too many job IDs"))
	ErrRepeatedJob = errors.New("the job was dropped, because its ID is in use")
)

// A Request describes a new job.
type Request struct {
	Record  samsa.Record  // only Topic, Key, Value and Headers are used
	ID      string        // generated if empty
	Due     time.Time     // zero means now
	Delay   time.Duration // if it is not zero, it replaces Due
	Replace bool
	Window  time.Duration // how long the ID is remembered after the delivery or cancellation

	RejectRepeat bool // Send returns ErrRepeatedJob instead of nil

	HasDelay bool // the sender has given a Delay, which may be 0

	UniqueFor string // the group until whose end of the job its ID is in use; empty if the window counts from the delivery
	Successor bool   // the running job with the ID sends it, and will report its end first

	// Follows is the delivery time of the running job with the ID, if that sends this one without UniqueFor.
	Follows time.Time
}

// Send posts a job if it may. Otherwise it waits until the owner has stored the job or dropped it as a repeat, and if
// the job is due, until its delivery.
func (s *Service) Send(ctx context.Context, req Request) error {
	c, command, err := s.prepare(ctx, req)
	if err != nil {
		return err
	}
	if s.mayPost(ctx, c, req, command) {
		return s.post(ctx, c, command)
	}
	outcome, err := s.execute(ctx, c, command)
	if err == nil {
		c.renewPostCredit()
	}
	if outcome == jobtable.Repeat && req.RejectRepeat {
		return ErrRepeatedJob
	}
	return err
}

// Command returns a record that starts the job, for the caller's transaction.
func (s *Service) Command(ctx context.Context, req Request) (samsa.Record, error) {
	c, command, err := s.prepare(ctx, req)
	if err == nil {
		err = s.checkCapacity(ctx, c, command.ID)
	}
	if err != nil {
		return samsa.Record{}, err
	}
	if order, running := orderOf(ctx); order != nil && isOrdered(command) {
		order.addToCall(running, c.commands, command.Payload.Key)
	}
	return c.recordOf(s.router, command)
}

// UnlimitedCommand is like [Service.Command] for a job with a due time, but the limit on IDs does not refuse it. The
// caller must bound the number of such jobs.
func (s *Service) UnlimitedCommand(ctx context.Context, req Request) (samsa.Record, error) {
	c, command, err := s.prepare(ctx, req)
	if err != nil {
		return samsa.Record{}, err
	}
	return c.recordOf(s.router, command)
}

// prepare validates a request, and sees to it that the topic has a scheduler.
func (s *Service) prepare(ctx context.Context, req Request) (*candidate, jobtable.Command, error) {
	if err := s.awaitClock(ctx); err != nil {
		return nil, jobtable.Command{}, err
	}
	command, err := req.command(s.now())
	if err != nil {
		return nil, command, err
	}
	delivery := deliveryOf(req.Record.Topic, command.ID, command.Payload)
	if err := unexported.ValidateRecord(ctx, s.producers[partition.ForWork], &delivery); err != nil {
		return nil, command, err
	}
	if err := s.checkTransactions(ctx); err != nil {
		return nil, command, err
	}
	c, err := s.use(ctx, namesOf(req.Record.Topic))
	return c, command, err
}

func (s *Service) use(ctx context.Context, n names) (*candidate, error) {
	if err := n.ensureTopics(ctx, s.router); err != nil {
		return nil, err
	}
	c := s.candidateFor(n)
	c.markUsed()
	return c, nil
}

// checkTransactions fails if the cluster or the client's permissions would not let this service deliver.
func (s *Service) checkTransactions(ctx context.Context) error {
	if s.canTransact.Load() {
		return nil
	}
	select {
	case s.probing <- struct{}{}:
		defer func() { <-s.probing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.canTransact.Load() {
		return nil
	}
	t, err := s.client.NewTransactor(samsa.TransactorConfig{})
	if err == nil {
		err = cmp.Or(t.Init(ctx), t.Close())
	}
	s.canTransact.Store(err == nil)
	return err
}

func (req Request) command(now time.Time) (c jobtable.Command, err error) {
	window := cmp.Or(req.Window, DefaultWindow)
	switch {
	case window < 0:
		return c, fmt.Errorf("IDWindow is %v, and must not be negative", window)
	case req.ID == "" && req.Replace:
		return c, errors.New("Replace needs an ID that is not empty")
	case req.ID == "" && req.RejectRepeat:
		return c, errors.New("RejectRepeat needs an ID that is not empty")
	case req.ID == "":
		req.ID, window = cluster.NewUUID().String(), generatedWindow
		req.UniqueFor = ""
	case len(req.ID) > jobtable.MaxIDBytes:
		return c, fmt.Errorf("%w: the ID has %d bytes; the limit is %d", samsa.ErrTooLarge, len(req.ID), jobtable.MaxIDBytes)
	}
	if req.Delay != 0 {
		req.Due = now.Add(req.Delay)
	}
	c = jobtable.Command{
		Op: jobtable.Send, ID: req.ID, Immediate: !req.Due.After(now), Window: max(window.Milliseconds(), 1),
		Payload: jobtable.Payload{Key: req.Record.Key, Value: req.Record.Value, Headers: req.Record.Headers},
	}
	if req.Replace || req.Successor {
		c.Op, c.IfFree = jobtable.Replace, !req.Replace
	}
	if !req.Follows.IsZero() {
		c.Op = jobtable.Replace
		c.Follows = max(req.Follows.UnixMilli(), 1)
	}
	c.Payload.Headers = withoutHeader(c.Payload.Headers, jobtable.ClaimHeader) // it may have been copied from another job
	if req.UniqueFor != "" {
		c.Payload.Headers = append(c.Payload.Headers, jobtable.Claim{Token: max(rand.Uint64(), 1), Group: req.UniqueFor}.Header())
	}
	c.Due, err = dueMillis(req.Due)
	return c, err
}

// dueMillis rounds up, so that no job is early.
func dueMillis(due time.Time) (int64, error) {
	switch {
	case due.After(time.UnixMilli(jobtable.MaxTime)):
		return 0, fmt.Errorf("%w: the due time is after the year 9999", samsa.ErrInvalidTimestamp)
	case due.Unix() < 0:
		return 0, nil
	}
	return due.Add(time.Millisecond - 1).UnixMilli(), nil
}

// deliveryOf returns the record of a job. Its topic never comes from a command, so a sender cannot make
// the owner write elsewhere.
func deliveryOf(topic, id string, p jobtable.Payload) samsa.Record {
	headers := withoutHeader(p.Headers, IDHeader)
	return samsa.Record{Topic: topic, Key: p.Key, Value: p.Value, Headers: append(headers, samsa.Header{Key: IDHeader, Value: []byte(id)})}
}

// withoutHeader returns a copy of headers.
func withoutHeader(headers []samsa.Header, key string) []samsa.Header {
	return slices.DeleteFunc(slices.Clone(headers), func(h samsa.Header) bool { return h.Key == key })
}

// IDOf returns the ID in the headers of a delivered record, or "".
func IDOf(headers []samsa.Header) string {
	for _, h := range slices.Backward(headers) {
		if h.Key == IDHeader {
			return string(h.Value)
		}
	}
	return ""
}

func (n names) recordOf(router *cluster.Router, c jobtable.Command) (samsa.Record, error) {
	rec := n.uncheckedRecordOf(c)
	return rec, checkSize(rec.Value, n.maxCommandBytes(router))
}

func (n names) uncheckedRecordOf(c jobtable.Command) samsa.Record {
	key := binary.BigEndian.AppendUint64(nil, rand.Uint64()) // see fingerprintOf
	return samsa.Record{Topic: n.commands, Key: key, Value: c.Encode()}
}

// maxCommandBytes returns the size of the largest command whose job fits in the table.
func (n names) maxCommandBytes(router *cluster.Router) int {
	table, _ := router.TopicConfig(n.table)
	return min(cmp.Or(table.MaxBatchBytes, maxBatchBytes), maxBatchBytes) - jobtable.MaxGrowthBytes
}

func checkSize(command []byte, limit int) error {
	if len(command) > limit {
		return fmt.Errorf("%w: the job has %d bytes; the MaxBatchBytes of the job table allows %d", samsa.ErrTooLarge, len(command), limit)
	}
	return nil
}
