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

// A common is what the parts of a node share. So no part needs the node itself.
type common struct {
	*picture
	cfg     *Config
	self    partition.BrokerID
	logger  *slog.Logger
	workers *workers
	eager   bool    // the disk syncs for nothing, so that each append is flushed at once
	stalled *signal // the disk does not answer
	peers   Peers
	quorum  Quorum
	handle  func(context.Context, Message) (Message, error) // answers a message to this very broker
	markOld func(proof error) error

	ctx        context.Context // ends with the node
	stop       context.CancelCauseFunc
	failed     atomic.Bool  // no clean mark may be left
	diskFailed atomic.Bool  // the controller is to fence this broker at once
	epoch      atomic.Int64 // this incarnation's broker epoch; 0: not registered
}

func newCommon(cfg *Config, eager bool) *common {
	c := &common{picture: newPicture(), cfg: cfg, self: cfg.Self, logger: cfg.Logger, workers: new(workers), eager: eager, stalled: newSignal()}
	c.ctx, c.stop = context.WithCancelCause(context.Background())
	return c
}

// Epoch is this incarnation's broker epoch, or 0 while it is not registered.
func (c *common) Epoch() partition.BrokerEpoch { return partition.BrokerEpoch(c.epoch.Load()) }

// Fail takes the node offline for good: [Node.Run] ends, and no clean mark is left. Run returns the
// first failure. If err is the quorum's proof that the directory is old, Fail marks the directory.
func (c *common) Fail(err error) {
	if proof, ok := errors.AsType[*quorum.LostEntriesError](err); ok {
		err = c.markOld(proof.Unwrap())
	}
	c.failed.Store(true)
	if c.ctx.Err() == nil {
		c.logger.Error("broker stopped", "broker", c.self, "error", err)
	}
	c.stop(fmt.Errorf("broker %d: %w", c.self, err))
}

// failStorage is Fail for a disk that can be trusted no more.
func (c *common) failStorage(err error) {
	c.diskFailed.Store(true)
	c.Fail(fmt.Errorf("storage: %w", err))
}

// message returns a message with nothing but a head.
func message(kind Kind, head interface{ Encode(w *wire.Writer) }) Message {
	w := wire.NewWriter(nil)
	head.Encode(w)
	return Message{Kind: kind, Head: w.Bytes()}
}

// askController sends one message to the controller, which may be this very broker.
func (c *common) askController(ctx context.Context, m Message) (Message, error) {
	st := c.quorum.Status()
	switch st.Leader {
	case partition.NoBroker:
		return Message{}, errNotController
	case c.self:
		return c.handle(ctx, m)
	}
	got, err := c.peers.Call(ctx, st.LeaderAddr, m)
	if errors.Is(err, ErrUnreachable) {
		c.quorum.Gone(st.Leader) // the voters need not wait for its silence
	}
	return got, err
}

// call asks a broker, at the address that the metadata has for it.
func (c *common) call(ctx context.Context, to partition.BrokerID, m Message) (Message, error) {
	if to == c.self {
		return c.handle(ctx, m)
	}
	b, ok := c.Broker(to)
	if !ok {
		return Message{}, fmt.Errorf("broker %d is not registered", to)
	}
	return c.peers.Call(ctx, b.Addr, m)
}

// ping asks whether a broker answers at an address.
func (c *common) ping(ctx context.Context, addr string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err := c.peers.Call(ctx, addr, Message{Kind: KindPing})
	return err
}

// rest reports whether ctx still runs after d.
func rest(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
