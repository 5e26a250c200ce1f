package leftover

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/quorum"
)

const (
	gracePeriod = time.Hour

	// takeoverDelay is how long a new controller removes nothing. It outlasts the writes that follow a
	// request to its predecessor.
	takeoverDelay = 3 * time.Minute

	// pollInterval applies to the changes of which the controller is not notified: the stop or deletion
	// of a group on another broker, and the deletion of the last record of a leftover.
	pollInterval = 24 * time.Hour
)

var errInUse = errors.New("the topics may be about to be used")

// Controller is the part of a node.Node that a [TopicRemover] uses.
type Controller interface {
	HandleChange(ctx context.Context, request any) partition.ChangeResponse
}

// Quorum is the part of a [quorum.Quorum] that a [TopicRemover] uses.
type Quorum interface {
	Watch() (quorum.Status, <-chan struct{})
}

// A TopicRemover deletes signed, empty leftovers after a grace period, while its broker is the controller.
type TopicRemover struct {
	Gate Gate

	tracker    *tracker
	controller Controller
	quorum     Quorum
	router     *cluster.Router
	reportOnly bool

	term         log.Epoch
	leadingSince time.Time            // zero unless the broker is the controller
	keptUntil    map[string]time.Time // when to examine a leftover again; by ledgerKey
}

// NewTopicRemover returns a remover. With reportOnly, it logs the topics that it would delete.
func NewTopicRemover(host Host, controller Controller, q Quorum, reportOnly bool) *TopicRemover {
	r := &TopicRemover{tracker: newTracker(host, topicsFile, gracePeriod), controller: controller, quorum: q, reportOnly: reportOnly}
	r.Gate.onClaim = r.tracker.ticker.Request
	return r
}

// Attach sets the router, which must use the broker's own metadata. Call it before Run.
func (r *TopicRemover) Attach(router *cluster.Router) { r.router = router }

// GroupsChanged reports that a group of this broker may have become empty or been deleted. It does not block.
func (r *TopicRemover) GroupsChanged() { r.tracker.ticker.Request() }

// Run runs until ctx ends. It returns an error only if the disk has failed.
func (r *TopicRemover) Run(ctx context.Context) error {
	defer r.tracker.ticker.Stop()
	var seen log.Offset
	for {
		status, quorumChanged := r.quorum.Watch()
		offset, metadataChanged := r.router.View.Changed()
		if !status.Leading {
			r.leadingSince, metadataChanged = time.Time{}, nil
		} else if r.leadingSince.IsZero() || status.Term != r.term {
			r.term, r.leadingSince, seen = status.Term, time.Now(), -1
		}
		if status.Leading && offset != seen {
			seen = offset
			r.tracker.ticker.Request()
		}
		select {
		case <-r.tracker.ticker.C:
			if err := r.round(ctx); err != nil {
				return err
			}
		case <-quorumChanged:
		case <-metadataChanged:
		case <-ctx.Done():
			return nil
		}
	}
}

// round takes a census of the leftovers, and removes those that are due.
func (r *TopicRemover) round(ctx context.Context) error {
	leftovers, ok := r.findAll(ctx)
	c := census{make(map[string]uint64), coversNothing}
	if ok {
		c.covers = coversAll
	}
	for key, l := range leftovers {
		c.versions[key] = versionOf(l)
	}
	now := time.Now()
	due, err := r.tracker.update(now, c)
	if err != nil {
		return err
	}
	if r.isLeading() && !ok {
		r.tracker.retryLater()
		return nil // the claims stay for the next round
	}
	claims := r.Gate.takeClaims()
	for key, l := range leftovers {
		if slices.ContainsFunc(l.Names(), func(name string) bool { return claims[name] }) {
			r.tracker.forget(key)
			r.tracker.ticker.Request()
			due = slices.DeleteFunc(due, func(k string) bool { return k == key })
		}
	}
	if allowedAt := r.leadingSince.Add(takeoverDelay); len(due) > 0 && now.Before(allowedAt) {
		r.tracker.ticker.RequestAt(allowedAt)
		return nil
	}
	keptUntil := make(map[string]time.Time)
	for _, key := range due {
		next := r.keptUntil[key]
		if !now.Before(next) {
			next = now.Add(r.process(ctx, leftovers[key]))
		}
		keptUntil[key] = next
		r.tracker.ticker.RequestAt(next)
	}
	r.keptUntil = keptUntil
	return nil
}

// findAll returns the signed leftovers by ledgerKey, or false if this broker cannot know them now.
func (r *TopicRemover) findAll(ctx context.Context) (map[string]topics.Leftover, bool) {
	if !r.isLeading() {
		return nil, false
	}
	inv, leftovers := topics.NewInventory(r.router.View.Topics()), make(map[string]topics.Leftover)
	groups := inv.Groups()
	for _, group := range groups {
		found, err := Find(ctx, r.router, inv, group)
		if err != nil {
			r.tracker.Logger.Debug("search for leftover topics failed", "group", group, "error", err)
			return nil, false
		}
		for _, l := range found {
			if l.IsSigned() {
				leftovers[ledgerKey(l)] = l
			}
		}
	}
	if len(groups) > 0 && len(r.router.View.Brokers()) > 1 {
		r.tracker.ticker.RequestAt(time.Now().Add(pollInterval))
	}
	return leftovers, true
}

// process tries to remove a leftover that is due, and returns the time until the next attempt.
func (r *TopicRemover) process(ctx context.Context, l topics.Leftover) time.Duration {
	logger := r.tracker.Logger.With("group", l.Group, "topics", l.Names())
	left, err := rollbackTimeLeft(ctx, r.router, l)
	if err != nil {
		logger.Debug("removal of leftover topics failed", "error", err)
		return gracePeriod
	}
	if left > 0 {
		return left
	}
	switch occupied, err := r.removeIfEmpty(ctx, l); {
	case errors.Is(err, errInUse):
		return takeoverDelay
	case err != nil:
		logger.Debug("removal of leftover topics failed", "error", err)
		return gracePeriod
	case occupied != "":
		logger.Info("leftover topics kept, because one is not empty", "topic", occupied)
	case r.reportOnly:
		logger.Warn("leftover topics are empty; delete them with Client.DeleteTopic")
	default:
		logger.Info("leftover topics removed")
	}
	return pollInterval
}

// removeIfEmpty verifies and deletes a leftover behind the closed gate. It returns the name of the topic
// whose records prevent that, if any.
func (r *TopicRemover) removeIfEmpty(ctx context.Context, l topics.Leftover) (occupied string, err error) {
	verifyCtx, interrupt := context.WithTimeout(ctx, requestTimeout)
	defer interrupt()
	if ctx.Err() != nil || !r.Gate.tryClose(l.Names(), interrupt) {
		return "", errInUse
	}
	defer r.Gate.open()
	if occupied, err = r.verify(verifyCtx, l); err != nil || occupied != "" || r.reportOnly {
		return occupied, err
	}
	for _, t := range l.Topics {
		if !r.isLeading() { // requests may have gone to another controller
			return "", errInUse
		}
		// There is no timeout, because the gate must stay closed while the deletion is pending.
		if resp := r.controller.HandleChange(ctx, partition.DeleteTopicRequest{Topic: t.ID}); resp.Code != partition.OK {
			return "", resp.Code
		}
	}
	return "", nil
}

// verify is like [Occupied], but fails unless l is still a leftover.
func (r *TopicRemover) verify(ctx context.Context, l topics.Leftover) (occupied string, err error) {
	all := r.router.View.Topics()
	if slices.ContainsFunc(all, func(t partition.Topic) bool { return r.router.RestoreMark(t.ID) != "" }) {
		return "", errors.New("a restore is unfinished, and may bring back the group or the source")
	}
	found, err := Find(ctx, r.router, topics.NewInventory(all), l.Group)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(found, func(current topics.Leftover) bool { return versionOf(current) == versionOf(l) })
	if i < 0 {
		return "", errInUse
	}
	return Occupied(ctx, r.router, found[i])
}

// isLeading reports whether the broker has been the controller since r.leadingSince.
func (r *TopicRemover) isLeading() bool {
	status, _ := r.quorum.Watch()
	return status.Leading && status.Term == r.term && !r.leadingSince.IsZero()
}

func ledgerKey(l topics.Leftover) string { return l.Topics[0].Config.Name }

// versionOf combines the random IDs of the topics, so it changes if one of them is created or deleted.
func versionOf(l topics.Leftover) (version uint64) {
	for _, t := range l.Topics {
		version += binary.BigEndian.Uint64(t.ID[:]) ^ binary.BigEndian.Uint64(t.ID[8:])
	}
	return version
}
