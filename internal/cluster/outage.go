package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/partition/topics"
)

// Dependencies are the parts of the cluster that a call waits for. A topic that the view lacks implies
// the controller.
type Dependencies struct {
	Controller bool
	Broker     partition.BrokerID // zero for none
	Topics     []string           // with all their partitions
	Partitions []consume.TopicPartition
	// Coordinator is the name of a group or a transactional ID, or empty.
	Coordinator string
	// Idle says that the call also waits on a healthy cluster, as a consumer does for new records.
	Idle bool
}

// OnController returns the dependencies of a call that needs the controller, and all partitions of the topics.
func OnController(topics ...string) Dependencies {
	return Dependencies{Controller: true, Topics: topics}
}

// OnTopics returns the dependencies of a call that needs all partitions of the topics.
func OnTopics(topics ...string) Dependencies { return Dependencies{Topics: topics} }

// OnPartition returns the dependencies of a call that needs one partition.
func OnPartition(topic string, p partition.PartitionID) Dependencies {
	return Dependencies{Partitions: []consume.TopicPartition{{Topic: topic, Partition: p}}}
}

func (r *Router) onPartitionID(id partition.ID) Dependencies {
	t, _ := r.View.TopicByID(id.Topic)
	return OnPartition(t.Config.Name, id.Partition)
}

// OnCoordinator returns the dependencies of a call that needs the coordinator of a group or a transactional ID.
func OnCoordinator(name string) Dependencies { return Dependencies{Coordinator: name} }

// An outage is one reason why a dependency is unavailable. Its text has no times or counters, because
// loops log an error again whenever its text changes.
type outage struct {
	text        string
	failure     error            // how an attempt fails because of it; may be nil
	broker      partition.Broker // the one that is unreachable, or zero
	allowsReads bool             // consumers continue, as far as there are committed records
}

// Explain adds the current outage of the dependencies to the error of a call that has given up, because
// ctx has ended or a timeout has expired. It returns err itself for any other error, if there is no
// outage, or if err already names it.
//
// The outage is only text. The result matches exactly what err does, so no caller takes another path
// because of it. Call Explain when the call gives up, and not for each attempt, so that it never
// reports an outage that has ended.
func (r *Router) Explain(ctx context.Context, err error, deps Dependencies) error {
	if !hasGivenUp(ctx, err) || r.ctx.Err() != nil {
		return err
	}
	if o, found := r.firstOutage(deps); found {
		err = o.appendTo(err)
	}
	if o, found := r.metadataOutage(); found { // it prolongs any other outage, and the view may be wrong about that
		err = o.appendTo(err)
	}
	return err
}

// hasGivenUp reports whether err comes from the end of a context or of a timeout.
func hasGivenUp(ctx context.Context, err error) bool {
	switch {
	case err == nil:
		return false
	case isTimeout(err), errors.Is(err, context.Canceled):
		return true
	}
	return ctx.Err() != nil && errors.Is(err, context.Cause(ctx))
}

func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, produce.ErrTimeout)
}

// IsUnexplainedTimeout reports whether err is a timeout that includes no response of a broker. A
// request gets none while it waits for a leader, or behind other requests.
func IsUnexplainedTimeout(err error) bool {
	_, hasResponse := errors.AsType[partition.Code](err)
	return !hasResponse && isTimeout(err)
}

func (o outage) appendTo(err error) error {
	message := err.Error()
	if strings.Contains(message, o.text) || o.failure != nil && strings.Contains(message, o.failure.Error()) {
		return err
	}
	return fmt.Errorf("%w; %s", err, o.text)
}

func (r *Router) firstOutage(deps Dependencies) (outage, bool) {
	for o := range r.outages(deps) {
		return o, true
	}
	return outage{}, false
}

// outages yields the outage of each unavailable dependency.
func (r *Router) outages(deps Dependencies) iter.Seq[outage] {
	return func(yield func(outage) bool) {
		needsController := deps.Controller
		for t, p := range r.partitionsOf(deps, &needsController) {
			if o, found := r.partitionOutage(t, p, deps.Idle); found && !yield(o) {
				return
			}
		}
		if o, found := r.peers.outageOf(deps.Broker, deps.Idle); found && !yield(o) {
			return
		}
		if !needsController {
			return
		}
		if o, found := r.controllerOutage(deps.Idle); found {
			yield(o)
		}
	}
}

// partitionsOf yields the partitions among deps. It sets *missing if the view lacks one of their topics.
func (r *Router) partitionsOf(deps Dependencies, missing *bool) iter.Seq2[partition.Topic, partition.PartitionID] {
	lookUp := func(name string) (partition.Topic, bool) {
		t, exists := r.View.Topic(name)
		*missing = *missing || !exists
		return t, exists
	}
	return func(yield func(partition.Topic, partition.PartitionID) bool) {
		for _, tp := range deps.Partitions {
			if t, exists := lookUp(tp.Topic); exists && !yield(t, tp.Partition) {
				return
			}
		}
		if deps.Coordinator != "" {
			if t, exists := lookUp(topics.Offsets); exists && !yield(t, group.PartitionOf(deps.Coordinator, len(t.Partitions))) {
				return
			}
		}
		for _, name := range deps.Topics {
			t, _ := lookUp(name)
			for p := range partition.PartitionID(len(t.Partitions)) {
				if !yield(t, p) {
					return
				}
			}
		}
	}
}

// DescribeOutage returns why a partition is unavailable to this client, or "" if no reason is known.
func (r *Router) DescribeOutage(t partition.Topic, p partition.PartitionID) string {
	o, _ := r.partitionOutage(t, p, false)
	return o.text
}

func (r *Router) partitionOutage(t partition.Topic, p partition.PartitionID, idle bool) (outage, bool) {
	st, known := r.View.State(partition.ID{Topic: t.ID, Partition: p})
	switch {
	case !known:
		return outage{}, false
	case st.Leader == partition.NoBroker:
		return outage{text: fmt.Sprintf("%s/%d has no leader, because none of its in-sync replicas is available", t.Config.Name, p)}, true
	}
	o, unreachable := r.peers.outageOf(st.Leader, idle)
	if unreachable && o.failure != nil || len(st.ISR) >= r.MinISR(t, p) {
		return o, unreachable
	}
	// Such a leader holds requests, so its silence is only a symptom.
	text := fmt.Sprintf("%s/%d has fewer replicas in sync than MinISR", t.Config.Name, p)
	return outage{text: text, failure: partition.NotEnoughReplicas, allowsReads: true}, true
}

func (r *Router) controllerOutage(idle bool) (outage, bool) {
	if o, unreachable := r.peers.outageOf(r.View.Controller(), idle); unreachable {
		return o, true
	}
	return r.metadataOutage()
}

// metadataOutage returns why the view receives no updates.
func (r *Router) metadataOutage() (outage, bool) {
	var failure error
	if v, dialled := r.View.(*remoteMetadataView); dialled {
		failure = v.connectionFailure()
	}
	switch {
	case failure != nil:
		return outage{text: fmt.Sprintf("cannot reach any broker: %v", failure), failure: failure}, true
	case r.View.Controller() == partition.NoBroker && !r.IsKafka():
		return outage{text: "the cluster has no controller, which needs a quorum of more than half of the voters"}, true
	}
	return outage{}, false
}

// A lastAttempt remembers why a call is retrying, for the causes that only a response shows, such as a
// full disk. The zero value is ready to use.
type lastAttempt struct{ failure error }

// record notes the result of an attempt, unless the end of ctx has cut it short.
func (a *lastAttempt) record(ctx context.Context, code partition.Code, err error) {
	switch {
	case ctx.Err() != nil:
	case err != nil && isResponse(err):
		a.failure = err
	default:
		a.failure = code.Err()
	}
}

// explainRetries is like [Router.Explain], but falls back on the last response if there is no outage.
func (r *Router) explainRetries(ctx context.Context, err error, deps Dependencies, last lastAttempt) error {
	explained := r.Explain(ctx, err, deps)
	if explained != err || last.failure == nil || !hasGivenUp(ctx, err) {
		return explained
	}
	return fmt.Errorf("%w; the last response was: %s", err, last.failure.Error())
}

// Await is [Router.WaitUntil] for a call that gives up when ctx ends.
func (r *Router) Await(ctx context.Context, deps Dependencies, cond func() bool) error {
	return r.Explain(ctx, r.WaitUntil(ctx, cond), deps)
}
