package handle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/diagnostics"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// peerPollInterval is the minimum time between two requests for the other members' usage of keys.
const peerPollInterval = time.Second

var (
	errMixedGroup    = errors.New("not all members of the group can keep state")
	errHomeElsewhere = errors.New("forwarded records are assigned to a member that does not own their keys; finish the deploy, or give the handlers without state another group")
)

// A stateKeeper decides when the partitions of RunState may start, and loads their values. Other runners
// have none. Its methods acquire the monitor as necessary, unless they say that the caller holds it.
type stateKeeper struct {
	*member
	mu              *monitor
	partitions      partitionMap
	dispatcher      *dispatcher      // resumes the partitions
	outputCommitter *outputCommitter // checks that transactions work

	producer   *samsa.Producer // for barriers
	cache      *keystate.Cache
	limit      *keystate.Limit
	trigger    trigger // the assignment has changed
	refusalLog loglimit.Limiter

	// The monitor guards these.
	refused  bool  // the group has members that cannot keep state
	admitErr error // why admit fails persistently, or nil
}

func newStateKeeper(m *member, mu *monitor, partitions partitionMap, d *dispatcher, c *outputCommitter, producer *samsa.Producer) *stateKeeper {
	if m.layout == nil {
		return nil
	}
	share, cacheBytes := newMemoryShare(&activeStates), cmp.Or(testhook.StateCacheBytes, keystate.CacheBytes)
	cache := keystate.NewCache(func() int { return share.of(cacheBytes) })
	return &stateKeeper{
		member: m, mu: mu, partitions: partitions, dispatcher: d, outputCommitter: c,
		producer: producer, cache: cache, limit: m.layout.NewLimit(cache, m.cfg.MaxStateKeys), trigger: newTrigger(),
	}
}

// A keyState is the stateKeeper's state for one partition. It is zero without RunState.
type keyState struct {
	keeper   *stateKeeper
	admitted bool            // the group's members have been checked since the partition was assigned
	store    *keystate.Store // of a home partition; set once, before its first attempt
	startErr error           // the latest persistent failure to read the store or the wait log
}

// addPartition follows the addition of a partition. The caller must hold the monitor.
func (k *stateKeeper) addPartition(s *partitionState) {
	if k != nil {
		s.state.keeper = k
		k.trigger.fire()
	}
}

// removePartition discards the values of a dropped partition, including the uncommitted ones. The caller
// must hold the monitor.
func (k *stateKeeper) removePartition(s *partitionState) {
	if k == nil {
		return
	}
	if s.state.store != nil {
		s.state.store.Close()
	}
	k.trigger.fire() // it may go to a member of an earlier release
}

// allowsAttempts reports whether the records of s may start. The caller must hold the monitor.
func (k *stateKeeper) allowsAttempts(s *partitionState) bool {
	if k.refused || !s.state.admitted {
		return false
	}
	if s.state.store != nil {
		return true
	}
	home, needed := k.layout.homeOf(s.tp)
	return !needed || k.loadedHome(home) != nil
}

// loadedHome returns a home partition if its values may be used, or nil. The caller must hold the monitor.
func (k *stateKeeper) loadedHome(tp samsa.TopicPartition) *partitionState {
	if s := k.partitions[tp]; s != nil && s.state.store != nil && s.ownership == owned {
		return s
	}
	return nil
}

// admitKey returns an error if the state may not get another key.
func (k *stateKeeper) admitKey() error { return k.limit.Admit() }

// keyUsage returns the usage for a heartbeat.
func (k *stateKeeper) keyUsage() diagnostics.KeyUsage {
	if k == nil {
		return diagnostics.KeyUsage{}
	}
	return k.limit.Report()
}

// meterKeys counts the state toward the limits of its client, and keeps the other members' usage current
// while keys are being added. It returns when ctx is done.
func (k *stateKeeper) meterKeys(ctx context.Context) {
	requested := newTrigger()
	defer k.limit.Register(requested.fire, k.tickers.diagnosticsChanged)()
	for {
		select {
		case <-ctx.Done():
			return
		case <-requested:
		}
		_, _ = k.describeMembers(ctx) // after a failure, the last reports apply until the next key
		sleep.For(ctx, peerPollInterval)
	}
}

// describeMembers passes the reports of the other members to the limit. It returns the IDs of those that
// cannot keep state.
func (k *stateKeeper) describeMembers(ctx context.Context) (unable []string, err error) {
	info, err := unexported.Router(k.client).Groups().Describe(ctx, k.cfg.Group)
	if err != nil {
		return nil, err
	}
	var peers []diagnostics.KeyUsage
	for _, m := range info.Members {
		if m.ID != unexported.Consumer(k.consumer).MemberID() {
			peers = append(peers, diagnostics.Parse(m.Diagnostics).Keys)
		}
	}
	k.limit.SetPeers(peers)
	return diagnostics.Lacking(info.Members, diagnostics.KeyState), nil
}

// run admits partitions after each change of the assignment, until ctx is done. It makes the member
// rejoin if the topics change.
func (k *stateKeeper) run(ctx context.Context) {
	var loads sync.WaitGroup
	defer loads.Wait()
	router, backoff := unexported.Router(k.client), minStateBackoff
	var retry <-chan time.Time
	for k.readCtx.Err() == nil {
		_, changed := router.View.Changed()
		if !k.layout.isCurrent(router) {
			k.abort(fmt.Errorf("%w: the topics of the state have changed", errRejoin))
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
			continue
		case <-k.trigger:
		case <-retry:
		}
		err := k.admit(ctx, &loads)
		if err == nil {
			retry, backoff = nil, minStateBackoff
			continue
		}
		if backoff > time.Second && ctx.Err() == nil {
			logStateRefusal(ctx, k.cfg.Logger, &k.refusalLog, k.layout.Names, err)
			k.mu.Lock()
			k.admitErr = err
			k.mu.Unlock()
			k.tickers.diagnosticsChanged()
		}
		retry, backoff = time.After(backoff), min(2*backoff, maxStateBackoff)
	}
}

// admit checks that the group can keep state, and then starts to load the new home partitions.
func (k *stateKeeper) admit(ctx context.Context, loads *sync.WaitGroup) error {
	k.mu.Lock()
	assigned := k.partitions.list()
	k.mu.Unlock()
	if len(assigned) == 0 {
		return nil
	}
	err := k.checkMembers(ctx)
	if err == nil {
		err = k.outputCommitter.awaitTransactor(ctx)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil {
		k.refused = k.refused || errors.Is(err, errMixedGroup)
		return err
	}
	k.refused, k.admitErr = false, nil
	for _, s := range assigned {
		if s.isGone() || s.phase == reloading {
			continue
		}
		if home, ok := k.layout.homeOf(s.tp); ok && home == s.tp && !s.state.admitted {
			loads.Go(func() { k.load(s) })
		}
		s.state.admitted = true
		k.dispatcher.resumePartition(s)
	}
	return nil
}

// checkMembers fails while the group has plain consumers, or members of an earlier release.
func (k *stateKeeper) checkMembers(ctx context.Context) error {
	old, err := k.describeMembers(ctx)
	if err != nil {
		return err
	}
	if len(old) > 0 {
		return fmt.Errorf("%w: %q are plain consumers, or handlers of an earlier release; give consumers another group, and upgrade handlers", errMixedGroup, old)
	}
	return nil
}

// reportPause logs why a partition cannot start, and keeps the cause for health checks.
func (k *stateKeeper) reportPause(s *partitionState, err error) {
	logStateRefusal(s.ctx, k.cfg.Logger, &k.refusalLog, k.layout.Names, err)
	k.mu.Lock()
	defer k.mu.Unlock()
	s.state.startErr = err
	k.tickers.diagnosticsChanged()
}

// pauseCause returns why the records of s do not start, unless that is part of an ordinary takeover. The
// caller must hold the monitor.
func (k *stateKeeper) pauseCause(s *partitionState) error {
	if k.allowsAttempts(s) && !s.isRestoring() {
		return nil
	}
	if home, ok := k.layout.homeOf(s.tp); ok && k.partitions[home] == nil && s.isActive() && s.window.Status().Open > 0 {
		return cmp.Or(k.admitErr, errHomeElsewhere)
	}
	return cmp.Or(k.admitErr, s.state.startErr)
}

// load gives a home partition its store, unless it is given up first.
func (k *stateKeeper) load(s *partitionState) {
	ctx := s.attemptStartCtx()
	report := func(err error) {
		if ctx.Err() == nil {
			k.reportPause(s, fmt.Errorf("load partition %d: %w", s.tp.Partition, err))
		}
	}
	defer time.AfterFunc(maxCommitHoldTime, func() {
		report(errors.New("it is large, unavailable, on a full disk, or has an open transaction"))
	}).Stop()
	for backoff := minStateBackoff; ctx.Err() == nil; backoff = min(2*backoff, maxStateBackoff) {
		store, err := k.layout.Load(ctx, k.producer, k.cache, s.tp.Partition)
		if err == nil {
			k.attach(ctx, s, store)
			return
		}
		if backoff > time.Second {
			report(err)
		}
		sleep.For(ctx, backoff)
	}
}

// attach puts a store to use once its partition has a position, which forwarded records commit even if
// the partition itself has no records.
func (k *stateKeeper) attach(ctx context.Context, s *partitionState, store *keystate.Store) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for delay := time.Millisecond; ctx.Err() == nil && !k.resolvePosition(s); delay = min(2*delay, time.Second) {
		k.mu.Unlock()
		sleep.For(ctx, delay)
		k.mu.Lock()
	}
	if ctx.Err() != nil {
		store.Close()
		return
	}
	s.state.store = store
	k.tickers.diagnosticsChanged() // the usage has grown
	k.dispatcher.resumePartition(s)
	if forwarded := k.partitions[samsa.TopicPartition{Topic: k.layout.forward.Config.Name, Partition: s.tp.Partition}]; forwarded != nil {
		k.dispatcher.resumePartition(forwarded)
	}
}

// resolvePosition reports whether s has a position. A partition without a commit or a record gets that at
// which the consumer starts. The caller must hold the monitor.
func (k *stateKeeper) resolvePosition(s *partitionState) bool {
	if s.phase != awaitingRecords || s.wait.takeover.Offset >= 0 {
		return !s.isRestoring()
	}
	positions := k.consumer.Processed()
	i := slices.IndexFunc(positions, func(p samsa.Position) bool { return p.TopicPartition == s.tp })
	if i >= 0 {
		s.window = window.New(positions[i], k.cfg.Attempts)
	}
	return i >= 0
}
