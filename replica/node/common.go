package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport/wire"
)

// core is the state that all components of a node share, so that none of them depends on Node
// itself.
type core struct {
	*metadataCache
	cfg              *Config
	self             partition.BrokerID
	logger           *slog.Logger
	workers          *workerGroup
	eagerFlush       bool          // syncs cost nothing (log.MemFS), so every append is flushed at once
	stalled          *waitableFlag // set while the disk is unresponsive
	peers            Peers
	quorum           Quorum
	handleLocal      func(context.Context, Message) (Message, error) // serves a message addressed to this broker
	markOldDirectory func(proof error) error

	ctx        context.Context // canceled when the node stops
	stop       context.CancelCauseFunc
	failed     atomic.Bool  // prevents the clean-shutdown marker from being written
	diskFailed atomic.Bool  // the controller should fence this broker at once
	epoch      atomic.Int64 // this incarnation's broker epoch; 0 until it is registered
}

func newCore(cfg *Config, eagerFlush bool) *core {
	c := &core{metadataCache: newMetadataCache(), cfg: cfg, self: cfg.Self, logger: cfg.Logger, workers: new(workerGroup), eagerFlush: eagerFlush, stalled: newWaitableFlag()}
	c.ctx, c.stop = context.WithCancelCause(context.Background())
	return c
}

// Epoch returns this incarnation's broker epoch, or 0 while it is not registered.
func (c *core) Epoch() partition.BrokerEpoch { return partition.BrokerEpoch(c.epoch.Load()) }

// Fail stops the node permanently: [Node.Run] returns the first failure, and no clean-shutdown
// marker is written. If err is the quorum's proof that the data directory is an old copy, Fail also
// marks the directory as one.
func (c *core) Fail(err error) {
	if proof, ok := errors.AsType[*quorum.LostEntriesError](err); ok {
		err = c.markOldDirectory(proof.Unwrap())
	}
	c.failed.Store(true)
	if c.ctx.Err() == nil {
		c.logger.Error("broker stopped", "broker", c.self, "error", err)
	}
	c.stop(fmt.Errorf("broker %d: %w", c.self, err))
}

// failStorage is like Fail, for a disk that can no longer be trusted. The controller is also asked
// to fence the broker.
func (c *core) failStorage(err error) {
	c.diskFailed.Store(true)
	c.Fail(fmt.Errorf("storage: %w", err))
}

// newMessage returns a message with an encoded head and no data.
func newMessage(kind Kind, head interface{ Encode(w *wire.Writer) }) Message {
	w := wire.NewWriter(nil)
	head.Encode(w)
	return Message{Kind: kind, Head: w.Bytes()}
}

// callController sends a request to the controller, which may be this broker.
func (c *core) callController(ctx context.Context, m Message) (Message, error) {
	st := c.quorum.Status()
	switch st.Leader {
	case partition.NoBroker:
		return Message{}, errNotController
	case c.self:
		return c.handleLocal(ctx, m)
	}
	got, err := c.peers.Call(ctx, st.LeaderAddr, m)
	if errors.Is(err, ErrUnreachable) {
		c.quorum.Gone(st.Leader) // the voters need not wait for a timeout
	}
	return got, err
}

// call sends a request to a broker, at the address that the metadata lists for it.
func (c *core) call(ctx context.Context, to partition.BrokerID, m Message) (Message, error) {
	if to == c.self {
		return c.handleLocal(ctx, m)
	}
	b, ok := c.Broker(to)
	if !ok {
		return Message{}, fmt.Errorf("broker %d is not registered", to)
	}
	return c.peers.Call(ctx, b.Addr, m)
}

// ping checks whether a broker responds at addr within the timeout.
func (c *core) ping(ctx context.Context, addr string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.peers.Call(ctx, addr, Message{Kind: KindPing})
	return err
}

// sleep waits for d. It returns false if ctx is canceled first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
