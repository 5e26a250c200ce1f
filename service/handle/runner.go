package handle

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

// A runner is one group membership of Run. It connects the parts that do the work, and runs their loops.
//
// A record passes from the poller (poll.go) through the dispatcher (dispatch.go) to the workers
// (attempt.go). Its result is committed by the committer (commit.go), or with its output by the
// outputCommitter (outbox_commit.go). If it must wait long, the waitLogMover (wait_log_move.go) stores it.
// The assignment (assignment.go) adds and drops partitions, after a revocation (revocation.go) has waited for
// their calls. The jobController (control.go) cancels jobs.
//
// Each part owns its fields, and the others use only its methods. A part points to parts that newRunner
// creates before it. The few calls in the other direction go through function fields, which are all set
// at the end of newRunner. The parts share only the immutable member, the monitor and the partitions.
//
// Locks are acquired in this order: the isolation lock, committer.commitLock, the monitor, any other mutex.
type runner struct {
	*member
	poller          *poller
	assignment      *assignment
	dispatcher      *dispatcher
	committer       *committer
	outputCommitter *outputCommitter
	maintainer      *maintainer
	inspector       *inspector
	jobController   *jobController
	standby         *waitLogStandby
	stateKeeper     *stateKeeper // nil unless the handler has state
}

// resources holds the inputs of newRunner that only one or two parts need.
type resources struct {
	handlers           handlers
	isolationLock      *handlerIsolationLock
	requeueTopics      []string
	deadLetterProducer *samsa.Producer
	waitLogProducer    *samsa.Producer
}

func newRunner(m *member, res resources) *runner {
	mu := newMonitor()
	partitions := make(partitionMap)
	outputTrigger := newTrigger()
	share := newMemoryShare(&activeRuns)

	backoff := &backoffPolicy{member: m}
	memory := &memoryBudget{partitions: partitions, share: share}
	dispatcher := newDispatcher(m, mu, partitions, memory, res.handlers.batch != nil)
	committer := &committer{
		member: m, mu: mu, partitions: partitions, dispatcher: dispatcher,
		waiters: make(map[*partitionState]int), commitLock: make(chan struct{}, 1), timeout: baseCommitTimeout,
	}
	deadLetters := &deadLetterWriter{
		member: m, mu: mu, committer: committer,
		producer: res.deadLetterProducer, ids: newDeadLetterIDIndex(m.client, m.cfg.Group, share),
	}
	requeuer := &requeuer{member: m, deadLetters: deadLetters, subscribed: res.requeueTopics, checkedAt: make(map[string]time.Time)}
	jobBudget := newJobBudget()
	standby := newWaitLogStandby(m, mu, partitions, share, jobBudget)
	opener := &waitLogOpener{
		member: m, mu: mu, backoff: backoff, dispatcher: dispatcher, committer: committer, standby: standby,
		producer: res.waitLogProducer, share: share, jobBudget: jobBudget,
	}
	mover := &waitLogMover{member: m, mu: mu, memory: memory, dispatcher: dispatcher, opener: opener}
	outbox := &outbox{
		member: m, mu: mu, dispatcher: dispatcher, mover: mover, share: share,
		trigger: outputTrigger, urgent: newTrigger(), marked: make(map[samsa.TopicPartition]bool),
	}
	outputCommitter := &outputCommitter{
		member: m, committer: committer, outbox: outbox, trigger: outputTrigger,
		validator: res.deadLetterProducer, transactorRequests: make(chan chan error), transactorReady: make(chan struct{}),
	}
	streaks := make(failureStreaks)
	workers := &workers{
		member: m, mu: mu, partitions: partitions, backoff: backoff, deadLetters: deadLetters, requeuer: requeuer, memory: memory,
		dispatcher: dispatcher, committer: committer, outbox: outbox, outputCommitter: outputCommitter,
		handlers: res.handlers, isolationLock: res.isolationLock, streaks: streaks,
	}
	stateKeeper := newStateKeeper(m, mu, partitions, dispatcher, outputCommitter, res.waitLogProducer)
	inspector := &inspector{member: m, mu: mu, partitions: partitions, dispatcher: dispatcher, outbox: outbox, keeper: stateKeeper, streaks: streaks}
	maintainer := &maintainer{
		member: m, mu: mu, partitions: partitions, requeuer: requeuer, dispatcher: dispatcher, mover: mover, inspector: inspector,
		trigger: newTrigger(),
	}
	assignment := &assignment{
		member: m, mu: mu, partitions: partitions, requeuer: requeuer, memory: memory, dispatcher: dispatcher,
		committer: committer, opener: opener, mover: mover, outbox: outbox, maintainer: maintainer, stateKeeper: stateKeeper,
	}
	reloader := &reloader{member: m, mu: mu, dispatcher: dispatcher, assignment: assignment}
	poller := &poller{
		member: m, mu: mu, partitions: partitions, memory: memory, dispatcher: dispatcher,
		committer: committer, assignment: assignment, reloader: reloader,
	}
	jobController := &jobController{
		member: m, mu: mu, partitions: partitions, memory: memory, dispatcher: dispatcher, committer: committer,
		producer: res.deadLetterProducer, started: time.Now(),
	}

	dispatcher.work = workers.work
	dispatcher.outputIsBacklogged = outbox.isBacklogged
	dispatcher.moveWaitingRecords = mover.moveWaitingRecords
	committer.moveWaitingRecords = mover.moveWaitingRecords
	committer.dropPartition = assignment.dropPartition
	mover.dropPartition = assignment.dropPartition
	outbox.dropPartition = assignment.dropPartition
	outbox.beginReload = reloader.begin
	outputCommitter.fetchReloads = reloader.fetch

	return &runner{
		member: m, stateKeeper: stateKeeper, poller: poller, assignment: assignment, dispatcher: dispatcher, committer: committer,
		outputCommitter: outputCommitter, maintainer: maintainer, inspector: inspector, jobController: jobController, standby: standby,
	}
}

// run consumes records until the poll loop ends, then waits for the handlers, commits and leaves
// the group.
func (r *runner) run(ctx context.Context, cancelHandlers context.CancelFunc) error {
	loopCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var committers, maintenance sync.WaitGroup
	defer maintenance.Wait()
	maintenance.Go(func() { r.maintainer.run(loopCtx) })
	committers.Go(func() { r.committer.run(loopCtx) })
	committers.Go(func() { r.outputCommitter.run(loopCtx) })
	committers.Go(func() { r.jobController.run(loopCtx) })
	if r.stateKeeper != nil {
		maintenance.Go(func() { r.stateKeeper.run(loopCtx) })
		maintenance.Go(func() { r.stateKeeper.meterKeys(loopCtx) })
	}
	maintenance.Go(r.standby.run)
	r.standby.awaitLoaded()
	err := r.poller.run()
	r.standby.stop()

	if ctx.Err() != nil { // a member that only rejoins must not keep its partitions waiting for that long
		r.dispatcher.useStopGrace()
	}
	stuck := r.assignment.drain(cancelHandlers)
	r.jobController.awaitResponse()
	stop()
	committers.Wait()
	closeErr := r.consumer.Close() // commits through onRevoked
	r.assignment.close()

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
