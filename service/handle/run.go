package handle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/notbefore"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

const (
	handlerCancelTimeout   = time.Second      // time for a handler to return after its context is canceled
	baseCommitTimeout      = 10 * time.Second // initial value of runner.commitTimeout, which doubles after a failure
	deadLetterWriteTimeout = 10 * time.Second // for writing a dead letter; afterwards the record stays unfinished
)

var (
	errNilHandler = errors.New("handle: the handler is nil")
	errRejoin     = errors.New("the member must rejoin") // stops a runner so that Run starts a new one
)

// handlers holds the function of Run or RunBatch.
type handlers struct {
	single Func
	batch  BatchFunc // nil for Run
}

// A runner holds the state of one group membership of Run.
type runner struct {
	cfg                    Config
	handlers               handlers
	client                 *samsa.Client
	requeueTopics          []string // requeue topics that this member subscribes to
	deadLetterIDs          *deadLetterIDIndex
	isolationLock          *handlerIsolationLock
	isolationJitterApplied atomic.Bool   // the random delay in runCrashSuspectAlone has been applied
	maintenanceTrigger     chan struct{} // wakes maintenanceLoop; capacity 1
	consumer               *samsa.Consumer
	deadLetterProducer     *samsa.Producer
	waitLogProducer        *samsa.Producer
	background             sync.WaitGroup          // work on wait logs; it ends when its partition is dropped
	readCtx                context.Context         // canceled with the context of Run, or by abort
	abort                  context.CancelCauseFunc // stops the runner with an error
	handlerCtx             context.Context         // parent of all handler contexts
	commitLock             chan struct{}           // capacity 1; serializes commits
	commitTimeout          time.Duration           // timeout of the next commit; guarded by commitLock
	outputTrigger          chan struct{}           // wakes the outputCommitter; capacity 1
	transactorRequests     chan chan error         // asks the outputCommitter for its first transactor
	transactorReady        chan struct{}           // closed once it has one
	logLimits              logLimits

	mu               sync.Mutex // guards the fields below; never held across a blocking call
	progress         *sync.Cond // broadcast when an attempt, a transaction or a write to a wait log ends
	partitions       map[samsa.TopicPartition]*partitionState
	runQueue         runQueue
	keyClaims        keyClaims
	runningAttempts  int // attempts in progress
	busyWorkers      int // handler calls in progress; a batch has several attempts
	maxBatchSize     int // at most Config.BatchSize; see finishBatchWithOutput
	outbox           outbox
	rateLimiter      rateLimiter
	stalePartitions  map[samsa.TopicPartition][]*partitionState // dropped partitions with attempts in progress
	stopping         bool                                       // no new attempts may start
	shutdownWaitDone bool                                       // shutdown has finished waiting for handlers

	reloadsToFetch []*partitionState
	reloadsToApply []reload
	interruptPoll  context.CancelFunc // makes the poll loop apply them

	memoryBudget          memoryBudget
	jobBudget             *backlog.Budget
	waitLogWarnedAt       map[[2]string]time.Time // time of the last warning by source topic and message
	forwardTopicCheckedAt map[string]time.Time    // time of the last check by source topic; see ensureForwardTopic
}

// Run joins the consumer group and calls fn for each record of the configured topics until ctx is
// done. See the package documentation for the delivery guarantees.
//
// Run creates the group's two dead-letter topics. If the client may not create topics, create them
// in advance with one partition each: "<group>.dead", which must be compacted, and "<group>.again",
// with Retention -1. Run raises their MaxBatchBytes if a dead letter does not fit. It creates a wait
// topic when records first have to wait long, and keeps them in memory if it may not. Each of these
// topics gets the highest MinISR of its sources. Run logs a later difference, and does not change it.
//
// When ctx is done, Run starts no more handlers and gives the running ones Config.Grace to finish.
// It then commits their results, leaves the group and returns nil. Wait for Run to return before
// closing the client or its broker. If a handler is still running one second after its context was
// canceled, Run stops waiting and returns an error.
//
// Run also returns an error if cfg is invalid or it cannot continue, for example because the group
// rejects the member.
func Run(ctx context.Context, client *samsa.Client, cfg Config, fn Func) error {
	return run(ctx, client, cfg, handlers{single: fn})
}

func run(ctx context.Context, client *samsa.Client, cfg Config, fn handlers) error {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return err
	}
	if fn.single == nil {
		return errNilHandler
	}
	if client == nil {
		return errors.New("handle: the client is nil")
	}
	if cfg.Logger == nil {
		cfg.Logger = cluster.Of(client).Router.Logger
	}
	activity := newActivityReporter(client, cfg.Group)
	defer activity.unregister()
	if err := createDeadLetterTopics(ctx, client, cfg.Group, cfg.Topics...); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	disableRetentionOrWarn(ctx, client, cfg, topics.RequeueTopic(cfg.Group))
	isolationLock, release := isolationLockFor(client)
	defer release()
	for {
		if err := runGroupMember(ctx, client, cfg, fn, isolationLock, activity); !errors.Is(err, errRejoin) {
			return err
		} else if !errors.Is(err, errNewForwardTopic) {
			sleep(ctx, waitLogRetryDelay)
		}
	}
}

// runGroupMember joins the group and handles records until ctx is done, an error occurs, or the
// member must rejoin (errRejoin).
func runGroupMember(ctx context.Context, client *samsa.Client, cfg Config, fn handlers, isolationLock *handlerIsolationLock, activity *activityReporter) (err error) {
	r := &runner{
		client: client, requeueTopics: requeueTopics(client, cfg), deadLetterIDs: newDeadLetterIDIndex(client, cfg.Group), isolationLock: isolationLock,
		maintenanceTrigger: make(chan struct{}, 1), forwardTopicCheckedAt: make(map[string]time.Time),
		rateLimiter: newRateLimiter(cfg.Rate), jobBudget: newJobBudget(), waitLogWarnedAt: make(map[[2]string]time.Time),
		cfg: cfg, handlers: fn, commitLock: make(chan struct{}, 1), commitTimeout: baseCommitTimeout, maxBatchSize: cfg.BatchSize,
		outputTrigger: make(chan struct{}, 1), transactorRequests: make(chan chan error), transactorReady: make(chan struct{}),
		partitions: make(map[samsa.TopicPartition]*partitionState), stalePartitions: make(map[samsa.TopicPartition][]*partitionState), keyClaims: make(keyClaims),
	}
	r.progress = sync.NewCond(&r.mu)
	handlerCtx, cancelHandlers := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelHandlers()
	r.handlerCtx = handlerCtx
	r.readCtx, r.abort = context.WithCancelCause(ctx)
	defer r.abort(nil)

	r.deadLetterProducer, err = newDeadLetterProducer(client, samsa.ProducerConfig{DeliveryTimeout: deadLetterWriteTimeout})
	if err != nil {
		return fmt.Errorf("handle: %w", err)
	}
	defer func() { _ = r.deadLetterProducer.Close() }() // every write has completed, or its record stays unfinished
	if r.waitLogProducer, err = newWaitLogProducer(client); err != nil {
		return fmt.Errorf("handle: %w", err)
	}
	defer func() { _ = r.waitLogProducer.Close() }() // every write has completed or been canceled
	defer cfg.Stats.registerRunner(r)()
	consumerCfg := cfg.Consumer
	consumerCfg.Group, consumerCfg.Topics, consumerCfg.Manual = cfg.Group, slices.Concat(r.requeueTopics, cfg.Topics), true
	consumerCfg.OnAssigned, consumerCfg.OnRevoked, consumerCfg.OnLost = r.onAssigned, r.onRevoked, r.onLost
	if r.consumer, err = client.NewConsumer(consumerCfg); err != nil {
		return fmt.Errorf("handle: %w", err)
	}
	cluster.SetDiagnostics(r.consumer, func() string { return r.diagnose().Encode() })
	defer activity.track(r)()
	return r.run(ctx, cancelHandlers)
}

// run consumes records until the poll loop ends, then waits for the handlers, commits and leaves
// the group.
func (r *runner) run(ctx context.Context, cancelHandlers context.CancelFunc) error {
	loopCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var committer, auditor sync.WaitGroup
	defer auditor.Wait()
	auditor.Go(func() { r.maintenanceLoop(loopCtx) })
	committer.Go(func() { r.commitLoop(loopCtx) })
	committer.Go(func() { (&outputCommitter{r: r}).run(loopCtx) })
	err := r.pollLoop()

	r.mu.Lock()
	r.stopping = true
	for _, s := range r.partitions {
		s.stopStartingAttempts()
	}
	stuck := r.awaitHandlers(cancelHandlers, func() int { return r.runningAttempts })
	r.shutdownWaitDone = true
	r.awaitWrites(shutdownFlushTimeout, slices.Collect(maps.Values(r.partitions)))
	r.commitOrDiscardOutput(shutdownFlushTimeout, slices.Collect(maps.Values(r.partitions)))
	r.outbox.closed = true
	r.mu.Unlock()
	stop()
	committer.Wait()
	closeErr := r.consumer.Close() // commits through onRevoked
	r.mu.Lock()
	for _, s := range r.partitions { // some remain if the consumer could not leave the group
		r.dropPartition(s)
	}
	if r.rateLimiter.timer != nil {
		r.rateLimiter.timer.Stop()
	}
	r.mu.Unlock()
	r.background.Wait()
	if ctx.Err() != nil {
		err = nil
	}
	if stuck > 0 {
		closeErr = errors.Join(fmt.Errorf("handlers that ignore the end of their context: %d; their records are handled again", stuck), closeErr)
	}
	if err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("handle: group %q: %w", r.cfg.Group, err)
	}
	return nil
}

// pollLoop polls the consumer and dispatches its records until readCtx is done or polling fails.
func (r *runner) pollLoop() error {
	var ctx context.Context // of Poll
	for {
		maxRecords := window.Limit / 2
		r.mu.Lock()
		if ctx == nil || ctx.Err() != nil {
			ctx, r.interruptPoll = context.WithCancel(r.readCtx) //nolint:fatcontext // it always derives from readCtx
			r.applyReloads()
		}
		if r.memoryBudget.exceeded { // a partition may exceed its share of the budget by at most one record
			maxRecords = 1
		}
		r.mu.Unlock()
		recs, err := r.consumer.Poll(ctx, maxRecords)
		if r.readCtx.Err() != nil {
			return context.Cause(r.readCtx)
		}
		if err != nil && (ctx.Err() == nil || !errors.Is(err, context.Canceled)) {
			return err
		}
		if takenOver := r.addRecords(recs); len(takenOver) > 0 {
			r.commitTakeover(takenOver...)
		}
	}
}

// commitTakeover records in a commit that partitions have a new owner, and then lets their handlers
// start.
func (r *runner) commitTakeover(states ...*partitionState) {
	if err := r.commitPositions(r.readCtx, states...); err != nil {
		r.cfg.Logger.Debug("commit of a take-over failed", "group", r.cfg.Group, "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, s := range states {
		r.setPhase(s, running)
		r.updatePartition(s, now)
	}
	r.dispatchToWorkers(now)
}

// addRecords adds polled records to the windows of their partitions and starts handlers. It returns
// the partitions that received their first records, whose takeover the caller must commit.
func (r *runner) addRecords(recs []samsa.Record) (takenOver []*partitionState) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	var s *partitionState
	extended := make([]*partitionState, 0, 8) // partitions that received records
	for _, rec := range recs {
		if tp := (samsa.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}); s == nil || s.tp != tp {
			if s = r.partitions[tp]; s == nil {
				continue // the partition is no longer owned; its new owner gets the record
			}
			extended = append(extended, s)
		}
		if !s.isRestoring() && !s.window.AcceptsOffset(rec.Offset) {
			if s.commits.hasUncommittedOutput() { // a rewind would commit the finished records without it
				r.abort(fmt.Errorf("%w: a partition has lost records", errRejoin))
				r.dropPartition(s)
				s = nil
				continue
			}
			s = r.rewindPartition(s, rec.Offset)
			extended = append(extended, s)
		}
		if s.isRestoring() { // after a rewind, from which the consumer will deliver the records again
			continue
		}
		r.reportExpiredRecords(s, s.window.DropInheritedBefore(rec.Offset))
		it := s.newWindowItem(rec)
		it.Bytes = recordSize(&it.Record)
		before, _ := s.window.Open()
		s.window.Take(now, rec.Offset, rec.Epoch, it)
		if after, _ := s.window.Open(); after > before { // otherwise an earlier owner has finished the record
			r.addMemoryUsage(s, it.Bytes)
		}
		if s.topicID == "" {
			s.topicID = rec.StoredPartition().TopicID
		}
		if s.phase == awaitingRecords {
			r.setPhase(s, committingTakeover)
			takenOver = append(takenOver, s)
		}
		r.runQueue.push(s)
	}
	r.dispatchToWorkers(now)
	for _, s := range extended {
		r.updatePartition(s, now)
	}
	r.dispatchToWorkers(now)
	return takenOver
}

// newWindowItem returns the window item for rec. A requeued dead letter is unwrapped to its
// original record.
func (s *partitionState) newWindowItem(rec samsa.Record) *window.Item {
	if s.isRequeueTopic {
		if l, ok := decodeDeadLetter(rec); ok {
			return &window.Item{Record: l.Record, Returns: l.Returns}
		}
		return &window.Item{Record: rec}
	}
	due, _ := notbefore.Parse(rec.Headers) // resultWithoutHandler reports the error
	return &window.Item{Record: rec, NotBefore: due}
}

// awaitHandlers waits until running returns 0. It calls cancel after Config.Grace and gives up
// handlerCancelTimeout later. It returns the number of handlers still running. The caller must hold
// r.mu.
func (r *runner) awaitHandlers(cancel func(), running func() int) int {
	grace := time.AfterFunc(r.cfg.Grace, cancel)
	defer grace.Stop()
	r.awaitProgress(r.cfg.Grace+handlerCancelTimeout, func() bool { return running() == 0 || r.shutdownWaitDone })
	return running()
}
