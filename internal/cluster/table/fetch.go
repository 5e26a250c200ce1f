package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/starvation"
)

const (
	fetchBytes     = 1 << 20
	fetchMaxWait   = 500 * time.Millisecond
	fetchTimeout   = 5 * time.Second // grows on a slow link
	initialBackoff = 5 * time.Millisecond
	maxBackoff     = 500 * time.Millisecond
)

// A fetcher sends the requests of a state, and publishes its changes. Only the goroutine in run uses
// its fields.
type fetcher struct {
	router  *cluster.Router
	name    string
	clock   *tombstoneClock
	state   *state
	view    *view
	streams map[streamID]*stream
	done    chan *fetch
	fetches sync.WaitGroup
}

// A streamID identifies a sequence of fetches from one broker, of which one is in flight at a time.
type streamID struct {
	broker partition.BrokerID
	sweep  bool
}

type stream struct {
	pace.Pace
	starvation starvation.Guard
	busy       bool

	order fetchOrder

	lastPoll     *idle.Poll
	lastRequests []partition.ReadPartition // of lastPoll, in the order of the cursors
}

// requestStatus tracks one of the two request streams of a cursor.
type requestStatus struct {
	inFlight bool
	backoff  time.Duration
	retryAt  time.Time
	err      error      // a failure that retrying is unlikely to fix
	lag      log.Offset // offsets left to read after the last response; zero for a sweep
	skips    int        // consecutive responses that had no space for those offsets
}

func (c *cursor) statusOf(sweep bool) *requestStatus {
	if sweep {
		return &c.sweep
	}
	return &c.following
}

// A fetch is one request to a broker, and its outcome.
type fetch struct {
	streamID
	requests []request
	answers  []partition.ReadAnswer
	data     [][]byte
	err      error
	timedOut bool
	took     time.Duration
}

// run maintains the table until ctx is done.
func (f *fetcher) run(ctx context.Context) {
	defer f.fetches.Wait()
	var changed <-chan struct{}
	for ctx.Err() == nil {
		if _, current := f.router.View.Changed(); current != changed {
			changed = current
			f.applyMetadata()
		}
		f.publish(ctx)
		var retry <-chan time.Time
		if at := f.sendFetches(ctx); !at.IsZero() {
			retry = time.After(time.Until(at))
		}
		select {
		case done := <-f.done:
			f.handleFetch(done)
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// applyMetadata passes the topic's metadata to the state, unless the topic is hidden, or may be about to be restored.
func (f *fetcher) applyMetadata() {
	mayReturn := func() bool { return f.router.AwaitsRestore(f.name) || f.router.IsHidden(f.state.topic) }
	wasAwaited := mayReturn() // the view may change between these calls
	image := f.router.ImageWithTopic(f.name)
	var topic partition.Topic
	if i := slices.IndexFunc(image.Topics, func(t partition.Topic) bool { return t.Config.Name == f.name }); i >= 0 {
		topic = image.Topics[i]
	} else if wasAwaited || mayReturn() {
		return
	}
	if f.state.topic != (partition.UUID{}) && f.state.topic != topic.ID {
		f.router.Logger.Warn("topic of a table deleted; its entries are dropped", "topic", f.name)
	}
	f.state.setTopic(image.Cluster, topic, image.PartitionCounts[topic.ID])
}

func (f *fetcher) publish(ctx context.Context) {
	next := f.view.currentStatus()
	misplaced, ambiguous := f.state.misplaced, f.state.ambiguous
	changes, ok := f.state.flush()
	if ctx.Err() != nil {
		return // the values may not have been decoded
	}
	if at := f.state.misplaced; at != misplaced {
		f.router.Logger.Warn("tombstone is in another partition than its key; the value returns when the tombstone expires",
			"topic", f.name, "partition", at.partition, "offset", at.offset, "remedy", "give all producers the topic's key hash, or set TombstoneRetention to -1")
	}
	if at := f.state.ambiguous; at != ambiguous {
		f.router.Logger.Warn("tombstone ignored; it is in a partition that its key may have left",
			"topic", f.name, "partition", at.partition, "offset", at.offset, "remedy", "unless it cleans up after AddPartitions, send it again with the topic's key hash")
	}
	if next.err = nil; ok {
		next.cluster, next.topic, next.partitions = f.state.cluster, f.state.topic, make([]progress, len(f.state.cursors))
	}
	for i, c := range f.state.cursors {
		if ok {
			next.partitions[i] = progress{c.start, c.Next, c.epoch}
		}
		if next.err = cmp.Or(next.err, c.following.err); c.sweeping {
			next.err = cmp.Or(next.err, c.sweep.err)
		}
	}
	f.view.publish(changes, next)
}

// sendFetches starts a fetch on each idle stream that has requests. It returns the time of the next
// retry, or zero.
func (f *fetcher) sendFetches(ctx context.Context) (retryAt time.Time) {
	ids := make([]partition.ID, len(f.state.cursors))
	for i, c := range f.state.cursors {
		ids[i] = c.Source.ID
	}
	leaders, _ := f.router.Leaders(ids)
	now, planned := time.Now(), make(map[streamID][]request)
	for i, c := range f.state.cursors {
		for _, id := range []streamID{{leaders[i].Broker, false}, {leaders[i].Broker, true}} {
			status := c.statusOf(id.sweep)
			switch s := f.streams[id]; {
			case id.broker == partition.NoBroker || status.inFlight || s != nil && s.busy:
			case now.Before(status.retryAt):
				retryAt = times.Earlier(retryAt, status.retryAt)
			case !id.sweep:
				planned[id], status.inFlight = append(planned[id], c.nextRequest(f.clock.now(), leaders[i].Epoch)), true
			default:
				if r, ok := c.nextSweepRequest(); ok {
					planned[id], status.inFlight = append(planned[id], r), true
				}
			}
		}
	}
	for id, requests := range planned {
		f.startFetch(ctx, id, requests)
	}
	return retryAt
}

func (f *fetcher) startFetch(ctx context.Context, id streamID, requests []request) {
	s := f.streams[id]
	if s == nil {
		s = &stream{Pace: pace.New(fetchBytes, fetchTimeout)}
		f.streams[id] = s
	}
	s.busy = true
	out := &fetch{streamID: id, requests: s.order.arrange(requests, id.sweep)}
	req := partition.ReadRequest{MaxWaitMs: int32(fetchMaxWait.Milliseconds()), MinBytes: 1, MaxBytes: int32(s.Bytes())}
	positions := make([]log.Offset, len(requests))
	timeout := s.starvation.Timeout(s.Limit())
	for i, r := range out.requests {
		req.Partitions = append(req.Partitions, partition.ReadPartition{ID: r.cursor.Source.ID, Epoch: r.epoch, From: r.from, MaxBytes: req.MaxBytes})
		if !id.sweep {
			positions[i] = r.cursor.Next
		}
		if r.cursor.needsPromptResponse() {
			req.MaxWaitMs = 0
		}
	}
	asked := slices.SortedFunc(slices.Values(req.Partitions), func(a, b partition.ReadPartition) int { return a.ID.Compare(b.ID) })
	if !slices.Equal(asked, s.lastRequests) {
		s.lastPoll, s.lastRequests = nil, asked
	}
	callCtx := idle.NewPoll(ctx, fetchMaxWait+timeout+busy.Slack(), f.router.Link, s.lastPoll)
	s.lastPoll = callCtx
	f.fetches.Go(func() {
		started := time.Now()
		var resp partition.ReadResponse
		resp, out.data, out.err = f.router.Fetch(callCtx, id.broker, req)
		out.answers, out.took, out.timedOut = resp.Partitions, time.Since(callCtx.SentAt(started)), callCtx.Err() != nil
		for i := range out.answers {
			f.verifyTruncation(callCtx, id.broker, req.Partitions[i].ID, positions[i], &out.answers[i])
		}
		callCtx.End(out.err == nil && !slices.ContainsFunc(out.answers, func(a partition.ReadAnswer) bool { return a.Code != partition.OK }))
		select {
		case f.done <- out:
		case <-ctx.Done():
		}
	})
}

// verifyTruncation turns an answer whose high watermark is below position into a retriable failure,
// unless the leader confirms it. A new leader may serve fetches before it knows the high watermark,
// and the table must not go back in time because of that.
func (f *fetcher) verifyTruncation(ctx context.Context, leader partition.BrokerID, id partition.ID, position log.Offset, a *partition.ReadAnswer) {
	if a.Code != partition.OK && a.Code != partition.OutOfRange || a.HighWatermark >= position {
		return
	}
	info, err := f.router.Info(ctx, leader, partition.InfoRequest{ID: id})
	if err != nil || info.Code != partition.OK || info.HighWatermark >= position {
		a.Code = partition.NotAvailable
	}
}

// handleFetch passes the outcome of a fetch to the state.
func (f *fetcher) handleFetch(done *fetch) {
	s, bytes := f.streams[done.streamID], 0
	for _, data := range done.data {
		bytes += len(data)
	}
	if s.busy = false; done.err == nil {
		s.Arrived(bytes, done.took)
	} else if done.timedOut {
		s.TimedOut()
		s.starvation.TimedOut(fetchTimeout)
	}
	now := time.Now()
	for i, r := range done.requests {
		c, status := r.cursor, r.cursor.statusOf(done.sweep)
		if status.inFlight = false; !f.state.isCurrent(c) {
			continue
		}
		isRepeat := !done.sweep && r.from < c.Next
		err := errRetry
		if done.err == nil {
			err = f.handleAnswer(done.sweep, r, done.answers[i], done.data[i])
		}
		if err == nil {
			s.starvation.Note(c.Source.ID, (isRepeat || len(done.data[i]) == 0) && r.from < done.answers[i].Stable())
			status.backoff, status.err = 0, nil
			continue
		}
		if !done.sweep {
			c.interrupt()
		}
		if !errors.Is(err, errRetry) {
			status.err = fmt.Errorf("partition %d, offset %d: %w", c.Source.ID.Partition, r.from, err)
		}
		status.backoff = min(max(2*status.backoff, initialBackoff), maxBackoff)
		status.retryAt = now.Add(status.backoff)
	}
	if done.err == nil {
		s.starvation.EndResponse(done.took)
	}
	s.order.noteResponse(done)
}

func (f *fetcher) handleAnswer(sweep bool, r request, a partition.ReadAnswer, data []byte) error {
	switch {
	case a.Code.Retriable(), a.Code == partition.TopicDeleted, a.Code == partition.OutOfRange && sweep:
		return errRetry
	case a.Code == partition.Denied:
		return &partition.Error{Code: a.Code, Text: string(data)}
	case a.Code != partition.OK && a.Code != partition.OutOfRange:
		return a.Code
	}
	batches, err := cluster.SplitBatches(data)
	if err != nil {
		return err
	}
	if sweep {
		return f.state.handleSweepResponse(r, batches)
	}
	warned := f.state.sweepAbandoned
	err = f.state.handleResponse(f.clock.now(), r, a, batches)
	if f.state.sweepAbandoned && !warned {
		f.router.Logger.Warn("table cannot catch up while tombstones expire before it reads them", "topic", f.name, "remedy", "raise the topic's TombstoneRetention")
	}
	return err
}
