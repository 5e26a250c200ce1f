package transactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

const (
	// abortTimeout limits the attempt to abort a failed transaction. If that fails, the next
	// transaction or the coordinator's timeout aborts it.
	abortTimeout = 5 * time.Second

	// abortGrace is how long Do waits for that attempt after its context has ended.
	abortGrace = 100 * time.Millisecond

	// closeTimeout is how long Close waits for a running transaction, and closeAbortTimeout how long
	// it then tries to abort it.
	closeTimeout      = 4 * time.Second
	closeAbortTimeout = time.Second

	// idleLimit is the idle time after which the identity is renewed, because it may soon expire.
	idleLimit = txn.RandomNameExpiry / 2
)

// Config configures a [Transactor]. Only Offsets is optional.
type Config struct {
	// Init has all fields of the request except for Previous.
	Init     txn.InitRequest
	Pool     *Pool    // shared by the transactors of a client
	Outages  *Outages // shared likewise
	Router   *cluster.Router
	Producer *produce.Producer
	Cluster  *Cluster // of Producer
	// RetryTimeout limits the retries of each request to a coordinator.
	RetryTimeout time.Duration

	Offsets *consume.TransactionalOffsets
	Group   string // of Offsets
	// ManualOffsets commits only the positions of [Tx.CommitAt], and never rewinds the consumer.
	ManualOffsets bool
}

// A Transactor runs one transaction at a time.
type Transactor struct {
	cfg    Config
	ctx    context.Context // canceled when Close stops waiting
	cancel context.CancelFunc
	busy   chan struct{} // capacity 1; held by the running call

	ownedByMember bool         // see rule T18 of package txn
	maxBytes      atomic.Int64 // see MaxBytes

	mu     sync.Mutex // guards closed
	closed bool

	// The holder of busy owns the remaining fields.
	identity   txn.Identity
	mayDefer   bool              // see txn.InitResponse
	written    []txn.Participant // those that the End of the latest transaction must name
	needsInit  bool              // the identity is missing, or may have an unfinished transaction
	lastUsed   time.Time         // when the coordinator last issued an identity
	needsNewID bool              // see txn.InitRequest.NewID
	unmarked   []partition.ID    // the partitions that may lack a marker of a generated ID; never changed in place
	timesOutAt time.Time         // of a generated ID's latest transaction
	fenced     bool
	inDoubt    bool  // a commit may have reached the coordinator, and no verdict has come back
	commitErr  error // why the latest request to commit has got no verdict
	outcome    error // of the latest transaction
	loop       loopCheck
	spare      spareID
}

// New returns a transactor. It makes no request.
func New(cfg Config) *Transactor {
	t := &Transactor{cfg: cfg, busy: make(chan struct{}, 1), needsInit: true, ownedByMember: txn.IsMemberOwner(cfg.Init.Owner)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	if txn.IsRandomName(cfg.Init.Name) {
		if id, ok := cfg.Pool.take(&cfg.Init, cfg.Group); ok {
			t.resumeID(id)
		}
	}
	return t
}

// exclusively runs do as the only call, with a context that Close can cancel.
func (t *Transactor) exclusively(ctx context.Context, do func(context.Context) error) error {
	t.mu.Lock()
	closed := t.closed
	t.mu.Unlock()
	if closed {
		return errClosed
	}
	select {
	case t.busy <- struct{}{}:
		defer func() { <-t.busy }()
	default:
		return ErrInUse
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.ctx, func() { cancel(errClosed) })()
	err := do(ctx)
	return t.cfg.Router.Explain(ctx, err, cluster.OnCoordinator(t.cfg.Init.Name))
}

// Init makes the transactor the owner of its transactional ID, unless it already is.
func (t *Transactor) Init(ctx context.Context) error {
	return t.exclusively(ctx, func(ctx context.Context) error {
		if t.inDoubt {
			return nil
		}
		return t.ensureIdentity(ctx)
	})
}

// Resolve returns the outcome of the latest transaction, and first asks the coordinator if that is
// in doubt.
func (t *Transactor) Resolve(ctx context.Context) error {
	return t.exclusively(ctx, func(ctx context.Context) error {
		if t.inDoubt {
			if t.outcome = t.commit(ctx); t.outcome != nil && !t.inDoubt {
				t.rewind()
			}
		}
		return t.outcome
	})
}

// Do runs a transaction. See samsa.Transactor.Do.
func (t *Transactor) Do(ctx context.Context, site CallSite, fn func(*Tx) error) error {
	started := false
	err := t.exclusively(ctx, func(ctx context.Context) error {
		started = true
		committed := false
		defer func() { // also after a panic
			if !committed {
				t.rewind()
			}
		}()
		if err := t.resolvePrevious(ctx); err != nil {
			return err
		}
		t.outcome = errPanicked
		t.outcome = t.runChecked(ctx, site, fn)
		committed = t.outcome == nil
		return t.outcome
	})
	if !started && errors.Is(err, errClosed) && t.rewindsConsumer() {
		t.cfg.Offsets.Rewind() // another transactor may take over the consumer
	}
	return err
}

// resolvePrevious learns the outcome of a transaction that is in doubt. It returns an error if the
// next one must not run: the outcome is still unknown, or the consumer has moved past records that
// have turned out to be uncommitted.
func (t *Transactor) resolvePrevious(ctx context.Context) error {
	if !t.inDoubt {
		return nil
	}
	t.outcome = t.commit(ctx)
	switch {
	case t.fenced:
		return ErrFenced
	case t.inDoubt && ctx.Err() != nil:
		return fmt.Errorf("the outcome of the previous transaction is still unknown: %w", context.Cause(ctx))
	case t.inDoubt && !errors.Is(t.commitErr, produce.ErrTimeout): // it is permanent, and comes at once
		return fmt.Errorf("the outcome of the previous transaction is still unknown: %w", t.commitErr)
	case t.inDoubt:
		return fmt.Errorf("%w before it began, because the outcome of the previous one is still unknown: %w", ErrAborted, produce.ErrTimeout)
	case t.outcome != nil && t.cfg.Offsets != nil:
		return fmt.Errorf("%w before it began, because the previous one may not have committed", ErrAborted)
	}
	return nil
}

func (t *Transactor) rewindsConsumer() bool { return t.cfg.Offsets != nil && !t.cfg.ManualOffsets }

// rewind makes the consumer deliver the records of a failed transaction again. If that is in doubt,
// the consumer asks its group, which waits for the verdict. It cannot wait for the next Do, because
// on an idle topic none would come.
func (t *Transactor) rewind() {
	if t.cfg.Offsets == nil {
		return
	}
	if !t.inDoubt {
		t.cfg.Offsets.Aborted()
	}
	if t.rewindsConsumer() {
		t.cfg.Offsets.Reload()
		t.cfg.Offsets.Rewind()
	}
}

// run begins a transaction, calls fn, and commits or aborts.
func (t *Transactor) run(ctx context.Context, fn func(*Tx) error) (err error) {
	t.alternateID()
	if err := t.ensureIdentity(ctx); err != nil {
		return err
	}
	tx := t.begin(ctx)
	mustAbort, committed := true, false
	defer func() { // also after a panic
		tx.discard()
		t.written = tx.joins.written()
		if mustAbort && tx.touched {
			if t.abort(ctx); t.fenced && !errors.Is(err, ErrFenced) {
				err = fmt.Errorf("%w: %w", ErrFenced, withoutAborted(err))
			}
			if errors.Is(context.Cause(tx.ctx), partition.StaleProducer) {
				t.needsInit, t.needsNewID = true, true
			}
		}
		t.noteTransactionEnded(tx, committed)
		t.cfg.Cluster.running.Store(nil)
		err = t.adaptPolls(tx, tx.explainTimeout(err))
	}()
	err = fn(tx)
	tx.overrun.noteProgress()
	if err != nil {
		return err
	}
	if err := tx.finish(); err != nil || !tx.touched {
		return err
	}
	t.written = tx.joins.written()
	began := time.Now()
	err = t.interceptCommit(ctx)
	if committed = err == nil; committed {
		t.spare.noteCommit(time.Since(began))
	}
	mustAbort = err != nil && !t.inDoubt && !t.fenced && t.identity == tx.identity
	return err
}

func (t *Transactor) timeout() time.Duration {
	return time.Duration(t.cfg.Init.TimeoutMs) * time.Millisecond
}

// Close rejects further calls, and gives a running transaction some time to finish, until ctx ends
// at the latest. It then aborts that, so that readers need not wait for its timeout.
func (t *Transactor) Close(ctx context.Context) {
	t.mu.Lock()
	again := t.closed
	t.closed = true
	t.mu.Unlock()
	if again {
		<-t.ctx.Done()
		return
	}
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	select {
	case t.busy <- struct{}{}: // never released
		if txn.IsRandomName(t.cfg.Init.Name) && !t.needsInit && !t.inDoubt && !t.fenced {
			t.cfg.Pool.put(t.presentID())
		}
		if t.spare.collectInit(); t.spare.ready {
			t.cfg.Pool.put(t.spare.pooledID)
		}
	case <-ctx.Done():
		t.abortRunning(ctx)
	}
	t.cancel()
	_ = t.cfg.Producer.Close(t.ctx) // the records of a running transaction fail
	if t.rewindsConsumer() {
		t.cfg.Offsets.Reload() // if a transaction is in doubt, nobody will learn its verdict
	}
	if t.cfg.Offsets != nil {
		t.cfg.Offsets.Release()
	}
}

// abortRunning races with the running transaction. The coordinator decides, and tells both the same.
func (t *Transactor) abortRunning(ctx context.Context) {
	running := t.cfg.Cluster.running.Load()
	if running == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeAbortTimeout)
	defer cancel()
	_, _ = t.cfg.Router.Transactions().EndTransaction(ctx, txn.EndRequest{Name: running.name, Producer: running.identity, Bump: true, Unjoined: running.joins.written()})
}

// adopt continues with an identity that the coordinator has just issued.
func (t *Transactor) adopt(id txn.Identity, mayDefer bool) {
	t.identity, t.mayDefer, t.needsInit, t.lastUsed = id, mayDefer, false, time.Now()
}

// maxIdleTime returns idleLimit, or less for a generated ID, which a coordinator may expire early.
func (t *Transactor) maxIdleTime() time.Duration {
	if txn.IsRandomName(t.cfg.Init.Name) {
		return txn.MinRandomNameExpiry * 3 / 4
	}
	return idleLimit
}

// ensureIdentity obtains an identity that has no open transaction.
func (t *Transactor) ensureIdentity(ctx context.Context) error {
	switch {
	case t.fenced:
		return ErrFenced
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	t.avoidOutage()
	if !t.needsInit && time.Since(t.lastUsed) < t.maxIdleTime() {
		return nil
	}
	t.needsInit = true
	var resp txn.InitResponse
	var reason string
	began := time.Now()
	attempt := func(ctx context.Context) (_ partition.Code, err error) {
		t.avoidOutage() // the view may have changed since the previous attempt
		req := t.cfg.Init
		req.Previous, req.NewID = t.identity, t.needsNewID
		resp, err = t.cfg.Router.Transactions().InitTransactions(ctx, req)
		reason = cmp.Or(resp.Text, reason)
		if resp.Code == partition.TransactionCompleting && t.stopsAwaitingMarkers(time.Since(began)) {
			t.replaceID()
		}
		return resp.Code, err
	}
	err := t.retry(ctx, attempt)
	if resp.Code == partition.Denied && txn.IsRandomName(t.cfg.Init.Name) && t.identity != (txn.Identity{}) {
		// Another principal may have claimed the ID after it expired.
		t.replaceID()
		err = t.retry(ctx, attempt)
	}
	switch {
	case err == nil:
		t.needsNewID, t.unmarked = false, nil
		t.adopt(resp.Producer, resp.MayDefer)
		return nil
	case resp.Code == partition.FencedProducer:
		t.fenced = true
		return ErrFenced
	case resp.Code == partition.Unsupported:
		err = &partition.Error{Code: resp.Code, Text: resp.Text}
	case reason != "" && reason != resp.Code.Error(): // the comparison is for 0.10.0 only, which repeats a limit as its text
		err = fmt.Errorf("%w: %s", err, reason)
	}
	return classify(fmt.Errorf("initialize the transactional ID: %w", err))
}
