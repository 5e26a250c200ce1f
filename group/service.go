package group

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/coordinator"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A ServiceConfig configures a [Service]. The zero value is valid.
type ServiceConfig struct {
	Config

	// Logger receives events such as failures to load coordinators or to write their records.
	//
	// Nil disables logging.
	Logger *slog.Logger

	// Transactions is required if the Service is to coordinate transactions, or take part in them.
	Transactions TransactionPeers

	// Meter limits the state of the coordinators. The Services of a broker share one.
	//
	// Nil means no limits.
	Meter *limits.Meter

	// OnShareEvents receives the events of a share group. It must not block. The context ends with the
	// coordinator's term.
	//
	// Nil discards them.
	OnShareEvents func(term context.Context, group string, e share.Events)
}

// A Service runs the coordinators of all groups and transactional IDs stored in one partition of
// __consumer_offsets. It serves requests while Run is running.
//
// All work on the coordinators is done in tasks, which run one at a time from a queue. A caller
// that finds the queue idle drains it: it runs the queued tasks and appends their records until
// none are left. Other callers queue their tasks and wait. There is no goroutine per member or
// group.
//
// If an append fails, or the store cannot confirm that a record is committed, the in-memory state
// may be ahead of the log. The Service then discards all state, fails the waiting calls with
// NotCoordinator, and reloads. If the append can be retried, the records wait in a backlog instead.
type Service struct {
	cfg    ServiceConfig
	store  offsets.Store
	meta   Metadata
	wakeup chan struct{} // capacity 1; makes Run recompute its next tick

	onEmptyGroup func() // may be nil

	mu            sync.Mutex // guards taskQueue and drainingTasks; held only briefly
	taskQueue     []func()
	drainingTasks bool // a goroutine is running the queued tasks

	// Only tasks may access the following fields.
	currentTerm     *coordinatorTerm // nil while not serving
	unavailableCode partition.Code
	lastToken       uint64
	pendingCalls    map[uint64]chan callResult
	appendAttempted bool // an append was attempted, so the log may have uncommitted records
}

// A coordinatorTerm is the period from one load of the coordinators to the next, together with its
// state.
type coordinatorTerm struct {
	id           int64           // random, and not 0
	ctx          context.Context // canceled when the term ends
	cancel       context.CancelFunc
	sequencer    *coordinator.Sequencer
	groups       map[string]*Coordinator
	groupTimers  coordinator.Timers
	transactions *coordinator.Transactions
	goroutines   sync.WaitGroup // deliver markers and check for orphans
	meter        *limits.Meter  // nil without limits
	nextReclaim  time.Time      // see reclaimUnusedGroups

	// The state as of the latest refreshMetadata.
	metadataOffset log.Offset
	brokers        []partition.Broker
	hasNewGroups   bool // a group has been added since

	mu                 sync.Mutex
	committedEndOffset log.Offset // guarded by mu; all records below it are known to be committed
}

// A callResult is a response that may be returned once all records below requiredEndOffset are
// committed, or the reason why there is none.
type callResult struct {
	code              partition.Code // the other fields are set if it is OK
	response          any
	term              *coordinatorTerm
	requiredEndOffset log.Offset
}

// NewService returns a Service that responds with NotCoordinator until Run is called. A broker must
// create a new Service each time it becomes the partition's leader. If it never runs, store and meta
// may be nil.
func NewService(cfg ServiceConfig, store offsets.Store, meta Metadata) *Service {
	if cfg.Assignor == nil && meta != nil {
		cfg.Assignor = localUniform{preferredLeaders: meta.PreferredLeaders}
	}
	cfg.Config = cfg.withDefaults()
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Service{
		cfg: cfg, store: store, meta: meta, wakeup: make(chan struct{}, 1),
		unavailableCode: partition.NotCoordinator, pendingCalls: map[uint64]chan callResult{},
	}
}

// damagedReloadInterval paces the attempts to load a corrupt log, which rarely succeed.
const damagedReloadInterval = time.Minute

// Run loads the coordinators and serves requests until ctx is done. It then fails the waiting calls
// with NotCoordinator and returns nil, leaving no goroutines behind.
func (s *Service) Run(ctx context.Context) error {
	defer s.runTask(func() { s.unavailableCode = partition.NotCoordinator })
	lastLogged := "" // suppresses repeated logging of the same error
	damaged := false
	for backoff := minRetryBackoff; ; backoff = min(2*backoff, maxRetryBackoff) {
		if !damaged {
			s.runTask(func() { s.unavailableCode = partition.CoordinatorLoading })
		}
		t, err := s.loadCoordinators(ctx)
		if damaged = errors.Is(err, partition.ReplicaDamaged); damaged {
			s.runTask(func() { s.unavailableCode = partition.ReplicaDamaged })
			backoff = damagedReloadInterval
		}
		if err == nil {
			backoff, lastLogged = minRetryBackoff, ""
			s.runTask(func() { s.beginTerm(t) })
			s.runTickLoop(t)
			t.goroutines.Wait()
		} else if ctx.Err() == nil && err.Error() != lastLogged {
			lastLogged = err.Error()
			level := slog.LevelWarn
			if damaged || errors.Is(err, ErrRecord) || errors.Is(err, offsets.ErrRecord) || errors.Is(err, txn.ErrRecord) {
				level = slog.LevelError // retrying cannot fix this; an operator must act
			}
			s.cfg.Logger.Log(ctx, level, "group coordinators not loaded; trying again", "error", err)
		}
		if !sleep.For(ctx, backoff) {
			return nil
		}
	}
}

// loadCoordinators builds a new term from all committed records. Records that this Service appended
// earlier may be in the log but not yet committed. It first waits for those, behind a barrier
// record, so that they cannot become visible after the load.
func (s *Service) loadCoordinators(ctx context.Context) (*coordinatorTerm, error) {
	var end log.Offset
	var err error
	s.runTask(func() {
		if s.appendAttempted {
			end, err = s.store.Append([]log.Record{barrierRecord(time.Now().UnixMilli())})
		}
	})
	if err != nil {
		return nil, err
	}
	if end > 0 {
		if err := s.store.Wait(ctx, end); err != nil {
			return nil, err
		}
	}
	t := s.newTerm(ctx)
	err = s.store.Scan(ctx, func(r log.Record) error {
		if name, ok := txn.NameOfRecord(r.Key); ok && s.cfg.Transactions != nil {
			return t.transactions.Load(name, r)
		}
		group, rec, err := decodeRecord(r.Key, r.Value)
		if err == nil && rec != nil {
			t.coordinator(s.cfg.Config, group, true).Load(rec)
			t.trackMember(group, rec)
		}
		return err
	})
	if err != nil {
		t.cancel()
	}
	return t, err
}

// runTickLoop calls tick at each deadline, until the term ends.
func (s *Service) runTickLoop(t *coordinatorTerm) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		var next time.Time
		receivedUntil := time.Now() // heartbeats received until now are queued ahead of the task below
		s.runTask(func() { next = s.tick(t, receivedUntil) })
		if next.IsZero() {
			timer.Stop()
		} else {
			timer.Reset(max(time.Until(next), 1)) // a positive duration, so that the timer always blocks
		}
		select {
		case <-timer.C:
		case <-s.wakeup:
		case <-t.ctx.Done():
			s.runTask(func() { s.endTerm(t, "end of the term", nil) })
			return
		}
	}
}

// runTask submits a task and waits until it has run. Another goroutine drains the queue, because under
// load that may never end, and the tick loop would miss its deadlines.
func (s *Service) runTask(task func()) {
	done := make(chan struct{})
	go s.submitTask(func() { task(); close(done) })
	<-done
}

// Heartbeat handles a member's heartbeat. It blocks until there is an update for the member or the
// heartbeat interval ends.
func (s *Service) Heartbeat(ctx context.Context, r HeartbeatRequest) HeartbeatResponse {
	errorResponse := func(code partition.Code) HeartbeatResponse { return HeartbeatResponse{Code: code} }
	var callToken uint64 // only tasks access it
	resp := callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		callToken = token
		s.reclaimUnusedGroups(t, time.Now(), r.Group)
		if c := t.coordinator(s.cfg.Config, r.Group, r.Epoch == Join); c != nil {
			s.stepWithTopics(t, c, r.Topics, func(topics []Topic) Input {
				return Heartbeat{Token: token, Request: r, Topics: topics}
			})
			s.parkHeartbeat(ctx, t, c, &r, token)
			return
		}
		t.sequencer.Reply(token, HeartbeatResponse{Code: partition.UnknownMember})
	})
	if ctx.Err() != nil {
		s.submitTask(func() { s.forgetHeartbeat(r.Group, callToken) })
	}
	return resp
}

// Classic handles the request of a Kafka client of the classic protocol. A Join or Sync may block
// until a rebalance proceeds.
func (s *Service) Classic(ctx context.Context, r classic.Request) classic.Response {
	errorResponse := func(code partition.Code) classic.Response { return classic.Response{Code: code} }
	if r.Group == "" {
		return classic.Response{Code: partition.Malformed}
	}
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		s.reclaimUnusedGroups(t, time.Now(), r.Group)
		c, in := t.coordinator(s.cfg.Config, r.Group, true), classicInput{token: token, request: r}
		if r.Op == classic.Join {
			in.topics = s.lookupTopics(c.Names(r.Member.Subscription.Topics), nil)
		}
		s.stepCoordinator(t, r.Group, c, in)
	})
}

// Commit commits offsets for a group.
func (s *Service) Commit(ctx context.Context, r offsets.CommitRequest) offsets.CommitResponse {
	errorResponse := func(code partition.Code) offsets.CommitResponse { return offsets.CommitResponse{Code: code} }
	if r.Group == "" || len(r.Group) > maxDecodedNameBytes {
		return offsets.CommitResponse{Code: partition.Malformed}
	}
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		if slices.ContainsFunc(r.Partitions, func(p offsets.PartitionCommit) bool { return s.isRestoring(p.ID) }) {
			t.sequencer.Reply(token, offsets.CommitResponse{Code: partition.CoordinatorLoading})
			return
		}
		s.reclaimUnusedGroups(t, time.Now(), r.Group)
		if c := t.coordinator(s.cfg.Config, r.Group, r.MemberEpoch <= offsets.NoMember); c != nil {
			s.stepCoordinator(t, r.Group, c, s.withTopicNames(Commit{Token: token, Request: clearRequeueEpochOnOffsetReset(r, s.meta)}))
			return
		}
		t.sequencer.Reply(token, offsets.CommitResponse{Code: partition.UnknownMember})
	})
}

// CommitRestored commits the offsets of a restore, provided that all topics have its mark.
func (s *Service) CommitRestored(ctx context.Context, r offsets.RestoreRequest) offsets.CommitResponse {
	errorResponse := func(code partition.Code) offsets.CommitResponse { return offsets.CommitResponse{Code: code} }
	if r.Mark == "" || r.Group == "" || len(r.Group) > maxDecodedNameBytes {
		return offsets.CommitResponse{Code: partition.Malformed}
	}
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		if code := s.checkRestoreMarks(&r); code != partition.OK {
			t.sequencer.Reply(token, errorResponse(code))
			return
		}
		s.stepCoordinator(t, r.Group, t.coordinator(s.cfg.Config, r.Group, true), restoredCommit{token, r.CommitRequest})
	})
}

// Fetch returns a group's commits. An unknown group has none.
func (s *Service) Fetch(ctx context.Context, r offsets.FetchRequest) offsets.FetchResponse {
	errorResponse := func(code partition.Code) offsets.FetchResponse { return offsets.FetchResponse{Code: code} }
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		if slices.ContainsFunc(r.Partitions, s.isRestoring) {
			t.sequencer.Reply(token, offsets.FetchResponse{Code: partition.CoordinatorLoading})
			return
		}
		c := t.coordinator(s.cfg.Config, r.Group, false)
		if c == nil {
			c = newCoordinator(r.Group, s.cfg.Config)
		}
		resp := s.markPartitionsCreatedAfterGroup(c, c.Fetch(r))
		resp.Created = s.creationOffsets(r.CreationOf)
		t.sequencer.Reply(token, resp)
	})
}

// Describe returns the state of a group.
func (s *Service) Describe(ctx context.Context, group string) DescribeResponse {
	errorResponse := func(code partition.Code) description {
		return description{Code: code}
	}
	d := callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		if c := t.coordinator(s.cfg.Config, group, false); c != nil && !c.Gone() {
			info := c.Info()
			c.describeDownMembers(&info, s.meta.Brokers(), time.Now())
			t.sequencer.Reply(token, description{DescribeResponse{Info: info}, c.dormantSpec()})
			return
		}
		t.sequencer.Reply(token, errorResponse(partition.UnknownGroup))
	})
	d.Info.Unstarted = s.unstartedPartitions(&d.Info, d.dormant)
	d.Info.Subscription = d.dormant.entries()
	return d.DescribeResponse
}

// List returns the names of the groups that have members or commits, and of all share groups.
func (s *Service) List(ctx context.Context) ListResponse {
	errorResponse := func(code partition.Code) ListResponse { return ListResponse{Code: code} }
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		names := slices.Sorted(maps.Keys(t.groups))
		t.sequencer.Reply(token, ListResponse{Groups: slices.DeleteFunc(names, func(name string) bool { return !t.groups[name].Used() && !t.groups[name].share.Exists() })})
	})
}

// MetadataChanged notifies the Service that the cluster metadata may have changed.
func (s *Service) MetadataChanged() {
	s.submitTask(func() {
		if t := s.currentTerm; t != nil {
			s.refreshMetadata(t)
		}
	})
}

// callCoordinator runs do as a task with a new token, waits for the response with that token, and
// then waits until the records that the response depends on are committed. On failure it returns
// the response that errorResponse builds.
func callCoordinator[R any](ctx context.Context, s *Service, errorResponse func(partition.Code) R, do func(t *coordinatorTerm, token uint64)) R {
	done := make(chan callResult, 1) // buffered, so that a task never blocks on a caller
	var token uint64
	s.submitTask(func() {
		if s.currentTerm == nil {
			done <- callResult{code: s.unavailableCode}
			return
		}
		s.lastToken++
		token = s.lastToken
		s.pendingCalls[token] = done
		do(s.currentTerm, token)
	})
	select {
	case result := <-done:
		if result.code != partition.OK {
			return errorResponse(result.code)
		}
		if !s.awaitCommit(ctx, result.term, result.requiredEndOffset) {
			return errorResponse(partition.NotCoordinator)
		}
		return result.response.(R)
	case <-ctx.Done():
		s.submitTask(func() { s.cancelCall(token) })
		return errorResponse(partition.NotCoordinator)
	}
}

// awaitCommit waits until all records below end are committed. It returns false if ctx or the term
// ends first. If the store fails, it ends the term.
func (s *Service) awaitCommit(ctx context.Context, t *coordinatorTerm, end log.Offset) bool {
	t.mu.Lock()
	committed := end <= t.committedEndOffset
	t.mu.Unlock()
	if committed {
		return t.ctx.Err() == nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	err := s.store.Wait(ctx, end)
	switch {
	case err == nil:
		t.mu.Lock()
		t.committedEndOffset = max(t.committedEndOffset, end)
		t.mu.Unlock()
		return t.ctx.Err() == nil
	case ctx.Err() == nil:
		s.submitTask(func() { s.endTerm(t, "wait for the commit", err) })
	}
	return false
}

// submitTask queues a task. If no other goroutine is draining the queue, the caller drains it.
func (s *Service) submitTask(task func()) {
	s.mu.Lock()
	s.taskQueue = append(s.taskQueue, task)
	drain := !s.drainingTasks
	s.drainingTasks = true
	s.mu.Unlock()
	if !drain {
		return // the draining goroutine checks the queue again before it stops
	}
	for {
		s.mu.Lock()
		work := s.taskQueue
		s.taskQueue = nil
		s.drainingTasks = len(work) > 0
		s.mu.Unlock()
		if len(work) == 0 {
			return
		}
		for _, task := range work {
			task()
		}
	}
}

// The methods below may be called only from tasks.

// beginTerm starts serving the loaded groups. Their members get a full session timeout, and the
// groups get the current metadata, which may have changed since their records were written.
func (s *Service) beginTerm(t *coordinatorTerm) {
	s.currentTerm = t
	s.stepAllCoordinators(t, func(*Coordinator) Input { return Loaded{} })
	t.transactions.Start(time.Now())
	s.refreshMetadata(t)
}

// stepCoordinator passes one input to a coordinator and performs the resulting actions.
func (s *Service) stepCoordinator(t *coordinatorTerm, name string, c *Coordinator, in Input) {
	if s.currentTerm != t {
		return
	}
	s.refreshPause(c, in)
	now := time.Now()
	out := c.Step(now, in)
	sequenceOutput(t.sequencer, now, name, &out)
	if s.currentTerm != t {
		return
	}
	s.logMembersBlockingRebalance(name, out.Waiting)
	if out.Fault != nil {
		s.cfg.Logger.Error("group assignor failed; members keep their partitions", "group", name, "error", out.Fault,
			"remedy", "fix the function in Config.Assignors, or register it on this broker too")
	}
	if out.Refused != "" {
		s.cfg.Logger.Warn("consumer refused; the group's Kafka clients assign partitions themselves", "group", name, "member", out.Refused,
			"remedy", "give this consumer another group name")
	}
	if out.Expired > 0 {
		s.cfg.Logger.Info("group offsets expired", "group", name, "partitions", out.Expired)
	}
	for _, abort := range out.Overdue {
		t.goroutines.Go(func() { s.abortIfOrphaned(t, name, abort) })
	}
	s.abortTransactionsOfRemovedMembers(t, name, out.Records)
	s.notifyIfEmpty(c, in)
	s.notifyShareEvents(t, c)
	if c.isStateless() && len(c.transactions) == 0 {
		delete(t.groups, name)
	}
	earliest := t.groupTimers.Set(name, out.Wake)
	if earliest {
		s.wakeTickLoop()
	}
}

// tick handles the deadlines that have passed, and returns when it must be called next. All
// heartbeats that arrived before receivedUntil have been handled.
func (s *Service) tick(t *coordinatorTerm, receivedUntil time.Time) (next time.Time) {
	now := time.Now()
	due, next := t.groupTimers.PopDue(now)
	if t.sequencer.Stalled() {
		t.sequencer.Retry()
		next = times.Earlier(next, time.Now().Add(coordinator.RetryInterval))
	}
	for _, name := range due {
		if c := t.groups[name]; c != nil {
			s.stepCoordinator(t, name, c, Tick{Heard: receivedUntil}) // wakes Run if the group needs a tick before next
		}
	}
	return times.Earlier(next, t.transactions.Tick(now))
}

// endTerm ends a term and fails the waiting calls with NotCoordinator. The Service may later reload
// and serve again.
func (s *Service) endTerm(t *coordinatorTerm, operation string, err error) {
	if s.currentTerm != t {
		return
	}
	if err != nil {
		s.cfg.Logger.Warn("group coordinators dropped; loading them again", "after", operation, "error", err)
	}
	s.currentTerm, s.unavailableCode = nil, partition.NotCoordinator
	t.sequencer.Close()
	t.releaseUsage()
	t.cancel()
	for _, token := range slices.Sorted(maps.Keys(s.pendingCalls)) {
		s.pendingCalls[token] <- callResult{code: partition.NotCoordinator}
		delete(s.pendingCalls, token)
	}
	s.wakeTickLoop()
}

func (s *Service) wakeTickLoop() { chans.Notify(s.wakeup) }
