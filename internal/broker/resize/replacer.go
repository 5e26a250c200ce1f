package resize

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
)

const (
	// electionGrace is how long a new controller replaces nothing. No broker can be unfenced without a
	// controller, so one that seems lost may have been waiting for the election.
	electionGrace = time.Minute

	// remeasureInterval is the time between two rounds while only the state of a disk prevents a step.
	remeasureInterval = time.Minute
)

// A replacer is the state of [Executor.ReplaceLostBrokers].
type replacer struct {
	*Executor
	presence presence // kept on every broker, so that a change of controller does not restart the hour

	leadingSince time.Time            // zero unless this broker is the controller
	displaced    bool                 // a replica or a vote may have a stand-in
	reportedLost []partition.BrokerID // the lost brokers that have been logged
	obstacle     string               // the last one that was logged
}

// ReplaceLostBrokers moves the replicas and votes of lost brokers to others, and back, while its broker
// is the controller. It runs until ctx ends, and then returns nil. It has no periodic work unless a step
// is waiting for disk space or has failed.
func (e *Executor) ReplaceLostBrokers(ctx context.Context) error {
	r := replacer{Executor: e}
	for ctx.Err() == nil {
		status, quorumChanged := e.Quorum.Watch()
		_, metadataChanged := e.Node.Changed()
		var due <-chan time.Time
		if next := r.poll(ctx, status); !next.IsZero() {
			due = time.After(max(time.Until(next), roundInterval))
		}
		select {
		case <-quorumChanged:
		case <-metadataChanged:
		case <-due:
		case <-ctx.Done():
		}
	}
	return nil
}

// poll does the work that is due. It returns the time of the next, or zero if only a change can cause any.
func (r *replacer) poll(ctx context.Context, status quorum.Status) time.Time {
	now := time.Now()
	brokers := r.presence.observe(now, r.Node.Brokers())
	if !status.Leading || len(r.presence) < 2 {
		r.leadingSince = time.Time{}
		return time.Time{}
	}
	if r.leadingSince.IsZero() {
		r.leadingSince, r.displaced = now, true
	}
	if start := r.leadingSince.Add(electionGrace); now.Before(start) {
		return start
	}
	for _, id := range without(brokers.lost, r.reportedLost) {
		r.Logger.Warn("broker lost", "broker", id, "down_for", now.Sub(r.presence[id].since).Round(time.Second))
	}
	r.reportedLost = brokers.lost
	next := brokers.nextLost
	if len(brokers.lost) == 0 && !r.displaced {
		r.obstacle = ""
		return next
	}
	switch pending, err := r.replace(ctx, status, brokers); {
	case err != nil:
		r.Logger.Debug("replacement step failed", "error", err)
		next = times.Earlier(next, now.Add(stepTimeout))
	case pending:
		next = times.Earlier(next, now.Add(remeasureInterval))
	}
	if r.displaced {
		next = times.Earlier(next, brokers.nextStable)
	}
	sleep.For(ctx, retryInterval) // a round reads all partitions, and measures all disks
	return next
}

// replace performs one round, and reports whether the metadata called for any step.
func (r *replacer) replace(ctx context.Context, status quorum.Status, brokers census) (pending bool, err error) {
	image := r.Node.Image()
	c, err := newCluster(image)
	if err != nil {
		return false, err
	}
	c.setQuorum(status)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	steps := replacementSteps(c, brokers, nil)
	if pending = steps.Voter != nil || len(steps.Requests) > 0; pending {
		used := measure(ctx, r.Router, c)
		for _, b := range image.Brokers {
			if _, responded := used[b.ID]; !responded {
				c.Unusable = append(c.Unusable, b.ID)
			}
		}
		steps = replacementSteps(c, brokers, used)
	}
	r.displaced = pending || hasStandIns(image)
	r.logSteps(c, steps)
	err = r.sendRequests(ctx, c.Resize(), steps.Requests)
	if steps.Voter != nil {
		err = errors.Join(err, r.changeVoter(ctx, c, *steps.Voter))
	}
	return pending, err
}

func hasStandIns(image partition.Image) bool {
	for _, p := range image.Placements {
		if p.Home != nil {
			return true
		}
	}
	return image.VoterPlacement.Home != nil
}

func (r *replacer) logSteps(c Cluster, steps Steps) {
	for _, req := range steps.Requests {
		switch req := req.(type) {
		case control.ReplaceReplicas:
			topic, _ := c.TopicByID(req.ID.Topic)
			r.Logger.Info("replacing replicas", "topic", topic.Config.Name, "partition", req.ID.Partition, "target", req.Target, "home", req.Home)
		case partition.VoterPlacement:
			if req.Changing {
				r.Logger.Info("replacing voters", "target", req.Goal, "home", req.Home)
			}
		}
	}
	if len(steps.Waiting) > 0 && !slices.Contains(steps.Waiting, r.obstacle) {
		r.obstacle = steps.Waiting[0]
		r.Logger.Warn("lost broker not replaced", "reason", r.obstacle)
	}
}
