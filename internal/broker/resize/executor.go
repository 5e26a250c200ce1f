package resize

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
)

const (
	// roundInterval is the least time between two rounds. A round reads all partitions, and the
	// metadata changes several times for each one that moves.
	roundInterval = 50 * time.Millisecond

	retryInterval = time.Second
	stepTimeout   = 10 * time.Second

	// warnAfter is how long a resize must be stuck before that is logged.
	warnAfter = time.Minute

	// unregisterDelay is how long a drained broker must have been fenced before it is unregistered.
	// A broker that has just registered is fenced too, until it has caught up.
	unregisterDelay = 5 * time.Second
)

// brokerNode is the part of a node.Node that an [Executor] uses.
type brokerNode interface {
	Changed() (log.Offset, <-chan struct{})
	Resize() partition.Resize
	Brokers() []partition.Broker
	Image() partition.Image
	HandleChange(ctx context.Context, request any) partition.ChangeResponse
	HandleVoter(ctx context.Context, req partition.VoterRequest) partition.ChangeResponse
}

// metadataQuorum is the part of a [quorum.Quorum] that an [Executor] uses.
type metadataQuorum interface {
	Watch() (quorum.Status, <-chan struct{})
	Transfer(ctx context.Context, to partition.BrokerID) error
}

// An Executor carries out the cluster's resize while its broker is the controller, and unregisters
// drained brokers that have stopped. Without such work it has no timer and sends no request.
type Executor struct {
	Node   brokerNode
	Quorum metadataQuorum
	Router *cluster.Router // of the broker's own client
	Logger *slog.Logger

	plan        *Plan
	fencedSince map[partition.Member]time.Time // drained brokers that have stopped
	stuckSince  time.Time                      // zero unless the last round failed or had to wait
	warned      bool
}

// Run runs until ctx ends, and then returns nil.
func (e *Executor) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		status, quorumChanged := e.Quorum.Watch()
		var metadataChanged <-chan struct{}
		var retry <-chan time.Time
		if status.Leading {
			_, metadataChanged = e.Node.Changed()
			if busy := e.round(ctx, status); busy {
				sleep.For(ctx, roundInterval)
				retry = time.After(retryInterval)
			}
		} else {
			e.plan, e.fencedSince, e.stuckSince = nil, nil, time.Time{}
		}
		select {
		case <-quorumChanged:
		case <-metadataChanged:
		case <-retry:
		case <-ctx.Done():
		}
	}
	return nil
}

// round performs the steps that are due, and reports whether work remains.
func (e *Executor) round(ctx context.Context, status quorum.Status) (busy bool) {
	resize := e.Node.Resize()
	if len(resize.Drained) > 0 {
		busy = e.unregisterStopped(ctx, Stopped(resize, e.Node.Brokers(), voterIDs(slices.Concat(status.Voters, status.Learners))))
	}
	if !resize.InProgress() {
		e.plan, e.stuckSince = nil, time.Time{}
		return busy
	}
	c, err := newCluster(e.Node.Image())
	if err != nil || !c.Resize().InProgress() {
		e.noteObstacle(err)
		return true
	}
	c.setQuorum(status)
	if r := c.Resize(); r.Phase == partition.ResizeRunning && (e.plan == nil || e.plan.version != r.Version) {
		e.Logger.Info("resize running", "brokers", r.Brokers, "bytes_per_second", r.BytesPerSecond)
	}
	e.plan = e.plan.Update(c)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	steps := e.plan.Next(c)
	if v := steps.Voter; v != nil && v.Remove != partition.NoBroker {
		// A smaller quorum may need every vote. The metadata shows neither a lost one, nor a broker
		// that has died within the session timeout.
		if err := e.restoreVotes(ctx, filter(v.Remaining, c.isActive)); err != nil {
			e.noteObstacle(err)
			return true
		}
		c.Unusable = e.unusableVoters(ctx, c)
		steps = e.plan.Next(c)
	}
	if steps.Voter != nil {
		err = e.changeVoter(ctx, c, *steps.Voter)
	} else {
		err = e.sendRequests(ctx, c.Resize(), steps.Requests)
	}
	if err == nil && len(steps.Waiting) > 0 {
		err = errors.New(steps.Waiting[0])
	}
	e.noteObstacle(err)
	return true
}

// sendRequests sends the requests concurrently, so that they share metadata entries. It returns the
// first error.
func (e *Executor) sendRequests(ctx context.Context, resize partition.Resize, requests []any) error {
	errs := make([]error, len(requests))
	var wg sync.WaitGroup
	for i, req := range requests {
		wg.Go(func() {
			errs[i] = responseError(e.Node.HandleChange(ctx, control.ResizeStep{Version: resize.Version, Request: req}))
			if _, last := req.(control.FinishResize); last && errs[i] == nil {
				e.Logger.Info("resize ended", "brokers", resize.Brokers, "cancelled", resize.Phase == partition.ResizeCancelling)
			}
		})
	}
	wg.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return nil
}

func (e *Executor) changeVoter(ctx context.Context, c Cluster, change VoterChange) error {
	if change.Add != partition.NoBroker {
		return e.addVoter(ctx, change.Add)
	}
	if remaining := filter(change.Remaining, c.isActive); change.Remove == c.Controller && len(remaining) > 0 {
		return e.Quorum.Transfer(ctx, remaining[0]) // the next controller removes this one
	}
	if err := responseError(e.Node.HandleVoter(ctx, partition.VoterRequest{Remove: change.Remove})); err != nil {
		return fmt.Errorf("remove voter %d: %w", change.Remove, err)
	}
	return nil
}

// restoreVotes adds the voters again, which changes nothing unless one has lost its directory.
func (e *Executor) restoreVotes(ctx context.Context, voters []partition.BrokerID) error {
	for _, id := range voters {
		if err := e.addVoter(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// unusableVoters asks the other running voters for their status, and returns those that do not
// respond or have no vote.
func (e *Executor) unusableVoters(ctx context.Context, c Cluster) []partition.BrokerID {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	others := filter(c.Voters, func(id partition.BrokerID) bool { return id != c.Controller && c.isActive(id) })
	usable := make([]bool, len(others))
	var wg sync.WaitGroup
	for i, id := range others {
		wg.Go(func() {
			status, err := e.Router.BrokerAdmin().Status(ctx, id)
			usable[i] = err == nil && status.Voting || errors.Is(err, partition.Denied) // a refusal proves that it runs
		})
	}
	wg.Wait()
	return filter(others, func(id partition.BrokerID) bool { return !usable[slices.Index(others, id)] })
}

func (e *Executor) addVoter(ctx context.Context, id partition.BrokerID) error {
	if err := responseError(e.Node.HandleVoter(ctx, partition.VoterRequest{Add: id})); err != nil {
		return fmt.Errorf("add voter %d: %w", id, err)
	}
	return nil
}

// unregisterStopped unregisters the brokers that have been stopped for unregisterDelay, and reports
// whether there are any stopped ones.
func (e *Executor) unregisterStopped(ctx context.Context, stopped []partition.Broker) bool {
	before := e.fencedSince
	e.fencedSince = make(map[partition.Member]time.Time)
	for _, b := range stopped {
		m := partition.Member{ID: b.ID, Epoch: b.Epoch}
		e.fencedSince[m] = cmp.Or(before[m], time.Now())
		if time.Since(e.fencedSince[m]) < unregisterDelay {
			continue
		}
		if err := responseError(e.Node.HandleChange(ctx, partition.RemoveBrokerRequest{Broker: b.ID, Epoch: b.Epoch})); err != nil {
			e.Logger.Debug("drained broker not unregistered", "broker", b.ID, "error", err)
		}
	}
	return len(stopped) > 0
}

// noteObstacle logs one warning when the rounds have kept failing or waiting. Single failures are
// normal, because the metadata changes under the steps.
func (e *Executor) noteObstacle(err error) {
	switch {
	case err == nil:
		e.stuckSince = time.Time{}
	case e.stuckSince.IsZero():
		e.stuckSince, e.warned = time.Now(), false
	case !e.warned && time.Since(e.stuckSince) >= warnAfter:
		e.warned = true
		e.Logger.Warn("resize is waiting", "reason", err)
	}
}

func responseError(resp partition.ChangeResponse) error {
	if resp.Code == partition.OK {
		return nil
	}
	return &partition.Error{Code: resp.Code, Text: resp.Text}
}

// setQuorum replaces the image's view of the quorum with that of its leader.
func (c *Cluster) setQuorum(status quorum.Status) {
	c.Controller, c.Voters = status.Self, voterIDs(status.Voters)
	c.Learners = without(voterIDs(status.Learners), c.Voters) // the others are regaining a lost vote
}

func voterIDs(voters []quorum.Voter) (ids []partition.BrokerID) {
	for _, v := range voters {
		ids = append(ids, v.ID)
	}
	return slices.Compact(ids)
}
