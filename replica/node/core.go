package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/keyindex"
	"github.com/samsalog/samsa/replica/quorum"
)

// sharedNodeState is the state that all components of a node share, so that none of them depends on
// Node itself.
type sharedNodeState struct {
	*metadataCache
	cfg                *Config
	self               partition.BrokerID
	logger             *slog.Logger
	workers            *workerGroup
	flushEveryAppend   bool          // syncs cost nothing (log.MemFS), so every append is flushed at once
	diskStalled        *waitableFlag // set while the disk is unresponsive
	peers              Peers
	quorum             Quorum
	handleLocalMessage func(context.Context, Message) (Message, error) // serves a message addressed to this broker
	markDataDirStale   func(proof error) error

	ctx         context.Context // canceled when the node stops
	stop        context.CancelCauseFunc
	failed      atomic.Bool  // prevents the clean-shutdown marker from being written
	diskFailed  atomic.Bool  // the controller should fence this broker at once
	brokerEpoch atomic.Int64 // this incarnation's broker epoch; 0 until it is registered

	syncsAreSlow  func() bool        // see journal.Journal.SlowDisk
	diskLatency   *latencyTrackingFS // nil for an in-memory file system
	keptFreeBytes int64              // see limits.KeptFree

	removals     *removal.Queue // nil if files are removed at once
	slowRemovals atomic.Value   // the removals' Idle channel for which awaitQuickRemovals last timed out

	processSlack func() time.Duration // busy.Slack, except in tests
	busyPeers    busy.Peers[partition.BrokerID]

	logSearches    chan struct{} // semaphore; see beginLogSearch
	keyIndexBudget *keyindex.Budget

	links      *linkMonitor
	pollQueues pollQueues
	timekeeper *timekeeper
	groups     groupPositions
	holds      holds

	idleState
}

func newSharedNodeState(cfg *Config, flushEveryAppend bool) *sharedNodeState {
	c := &sharedNodeState{metadataCache: newMetadataCache(), cfg: cfg, self: cfg.Self, logger: cfg.Logger, workers: new(workerGroup), flushEveryAppend: flushEveryAppend, diskStalled: newWaitableFlag()}
	c.tickers, c.processSlack = newTickers(cfg), busy.Slack
	c.logSearches = make(chan struct{}, maxLogSearches/sysmem.BudgetDivisor(sysmem.Available()))
	c.links = newLinkMonitor(cfg)
	c.keyIndexBudget = keyindex.NewBudget()
	c.ctx, c.stop = context.WithCancelCause(context.Background())
	return c
}

// Epoch returns this incarnation's broker epoch, or 0 while it is not registered.
func (c *sharedNodeState) Epoch() partition.BrokerEpoch {
	return partition.BrokerEpoch(c.brokerEpoch.Load())
}

// Fail stops the node permanently: [Node.Run] returns the first failure, and no clean-shutdown
// marker is written. If err is the quorum's proof that the data directory is an old copy, Fail also
// marks the directory as one.
func (c *sharedNodeState) Fail(err error) {
	if proof, ok := errors.AsType[*quorum.LostEntriesError](err); ok {
		err = c.markDataDirStale(proof.Unwrap())
	}
	c.failed.Store(true)
	if c.ctx.Err() == nil {
		c.logger.Error("broker stopped", "broker", c.self, "error", err)
	}
	c.stop(fmt.Errorf("broker %d: %w", c.self, err))
}

// stopOnDiskFailure is like Fail, for a disk that can no longer be trusted. The controller is also
// asked to fence the broker.
func (c *sharedNodeState) stopOnDiskFailure(err error) {
	c.diskFailed.Store(true)
	c.Fail(fmt.Errorf("storage: %w", err))
}
