package samsa

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/broker/resize"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// ErrResizeInterrupted means that another call has cancelled a resize, or given it a different goal.
// See [Client.ResizeStatus], and repeat the resize if you still want it.
var ErrResizeInterrupted = resize.ErrInterrupted

// ResizeConfig configures [Client.Resize] and [Client.Drain].
type ResizeConfig struct {
	// Brokers lists all brokers that are to form the cluster, including those with VoterOnly. Resize
	// requires it. For Drain it must be empty.
	Brokers []BrokerID

	// BytesPerSecond limits the rate at which each broker copies its new replicas. Records that
	// producers write meanwhile come on top of the limit, so a copy finishes however fast they write.
	//
	// Zero means no limit for a new resize, and keeps the limit of a running one. -1 means no limit.
	BytesPerSecond int64

	// RaiseReplicas also gives the default number of replicas to topics that were created with fewer
	// than the cluster's default.
	//
	// The default is off: such topics keep their number.
	//
	// Set it if the cluster has grown through [Client.AddVoter]. The plan warns of topics that would keep a
	// single replica.
	RaiseReplicas bool

	// OnProgress is called on the caller's goroutine when the progress has changed, at most once a
	// second, and once more when the resize is complete.
	//
	// Nil means no reports.
	OnProgress func(ResizeProgress)
}

// A ResizePlan describes what a resize would change. Its lists of brokers are sorted.
type ResizePlan struct {
	Brokers      []BrokerID // the brokers that form the cluster afterwards
	Leaving      []BrokerID // the brokers that are drained
	Voters       []BrokerID // the voters afterwards
	AddVoters    []BrokerID
	RemoveVoters []BrokerID
	Topics       []TopicResize // the topics that change, including internal ones, sorted by name
	Partitions   int           // the partitions that get other replicas or another preferred leader
	Bytes        int64         // the bytes to copy, over all new replicas
	Warnings     []string      // risks of the result, and obstacles that the resize would wait for
}

// TopicResize describes the changes to one topic in a [ResizePlan].
type TopicResize struct {
	Name                          string
	ReplicasBefore, ReplicasAfter int
	MinISRBefore, MinISRAfter     int
	Partitions                    int   // the partitions that get other replicas or another preferred leader
	Bytes                         int64 // the bytes to copy
}

// ResizeProgress is the state of a resize.
type ResizeProgress struct {
	Running    bool // a resize is in progress
	Cancelling bool // it has been cancelled, and is reverting its unfinished moves

	Brokers []BrokerID // the goal; empty unless Running
	Drained []BrokerID // brokers that completed resizes have left out; they get no replicas

	BytesPerSecond int64 // the copy rate; 0 if there is no limit

	AddVoters, RemoveVoters []BrokerID // the remaining changes of the quorum

	// PartitionsLeft and BytesLeft estimate the remaining work. Partitions and Bytes are their
	// highest values during this call.
	Partitions, PartitionsLeft int
	Bytes, BytesLeft           int64

	Waiting []string // obstacles, such as a broker that is down, each with its remedy
}

// PlanResize returns what [Client.Resize] would change, and changes nothing. It fails in the same
// cases.
func (c *Client) PlanResize(ctx context.Context, cfg ResizeConfig) (ResizePlan, error) {
	return c.planResize(ctx, resizeTo(cfg))
}

// Resize makes cfg.Brokers the brokers of the cluster, and waits until that is done. It moves the
// votes, the replicas and the leaders, and adjusts each topic's Replicas and MinISR, while the
// cluster stays in use. Brokers that are not listed are drained as by [Client.Drain]. With the
// current brokers, it balances their replicas and leaders.
//
// Topics that have the default replication follow the default: three replicas and a MinISR of 2, or
// fewer on fewer brokers. Other topics keep their settings as far as the brokers allow. The cluster
// gets an odd number of voters, at most five. Resize waits for listed brokers that are not running.
//
// The goal is stored in the cluster, which keeps working on it when ctx ends, or the caller or any
// broker restarts. Call Resize again with the same brokers to wait for it. A call with other brokers
// replaces the goal, and the earlier call fails with [ErrResizeInterrupted].
//
// If the brokers cannot store the topics, the error matches [ErrInvalidReplicas]. If a broker has no
// address, it matches [ErrInvalidVoters], and if one runs an earlier release, [ErrUnsupported].
//
// # Replication
//
// A topic's first resize compares its settings with the defaults, and the cluster remembers the result.
// With a single voter, any Replicas up to 3 counts as the default. A topic with another number has one
// replica on each broker while there are too few. Meanwhile a custom MinISR is at most one less than
// the replicas, but is not lowered below the default. A value that is set later, by [Client.AlterTopic]
// or by reassigning all partitions, is kept in the same way. The internal offsets topic and topics that
// are created during the resize take part in it.
//
// # Placement
//
// Votes go to VoterOnly brokers first, then to the racks with the fewest, then to the current voters.
// Voters that are down are removed first.
//
// A replica moves only if its broker leaves, another rack is free, or its broker has at least two more
// than another. At most 32 partitions move at a time, and an old replica is deleted only when the new
// one is in sync. Reassignments in progress become part of the resize. The preferred leaders are spread
// too, and take over at the end. A leader chosen with [Client.TransferLeader] stays, unless the
// partition's replicas change.
//
// A broker that was down when a topic was created may have none of its replicas. A resize to the
// current brokers evens that out.
func (c *Client) Resize(ctx context.Context, cfg ResizeConfig) error {
	return c.resize(ctx, resizeTo(cfg))
}

// PlanDrain returns what [Client.Drain] would change, and changes nothing.
func (c *Client) PlanDrain(ctx context.Context, id BrokerID, cfg ResizeConfig) (ResizePlan, error) {
	return c.planResize(ctx, drain(id, cfg))
}

// Drain is [Client.Resize] to all current brokers except one, which may be running or dead. It may
// be the client's own. Afterwards the broker has neither replicas nor a vote, and gets none until a
// Resize lists it again. Once it stops, the cluster unregisters it.
//
// A drained broker does not count towards the default replication of new topics, even after a restart.
// Its own client keeps working.
func (c *Client) Drain(ctx context.Context, id BrokerID, cfg ResizeConfig) error {
	return c.resize(ctx, drain(id, cfg))
}

// CancelResize stops the resize in progress, if there is one. Partitions that are being copied
// return to their original replicas, those that have moved stay where they are, and no broker is
// drained. To undo the completed moves too, call [Client.Resize] with the former brokers.
//
// A MinISR that was lowered in advance is restored, and so are the voters if their change is half done.
// A topic's partitions may be left with different numbers of replicas.
func (c *Client) CancelResize(ctx context.Context) error {
	const op = "cancel the resize"
	if err := resize.Send(ctx, c.router, op, partition.ResizeRequest{Cancel: true}); err != nil {
		return err
	}
	return cluster.WrapError(op, c.router.Await(ctx, cluster.OnController(), func() bool { return c.router.Resize().Phase != partition.ResizeCancelling }))
}

// ResizeStatus returns the state of the resize in progress, according to the client's metadata. It
// does not wait for a controller. While a resize is running, it asks the brokers for the sizes of
// their replicas, for up to 2 s.
func (c *Client) ResizeStatus(ctx context.Context) (ResizeProgress, error) {
	p, err := resize.Observe(ctx, c.router)
	return ResizeProgress(p), cluster.WrapError("resize status", err)
}

// A resizeCall holds the arguments of Resize or Drain.
type resizeCall struct {
	ResizeConfig
	op      string
	drain   BrokerID
	problem string // why the arguments are invalid
}

func resizeTo(cfg ResizeConfig) resizeCall {
	call := resizeCall{ResizeConfig: cfg, op: fmt.Sprintf("resize to the brokers %v", cfg.Brokers)}
	if len(cfg.Brokers) > 1<<12 { // the controller could not decode the request
		call.op, call.problem = "resize", fmt.Sprintf("%d brokers are named", len(cfg.Brokers))
	}
	return call
}

func drain(id BrokerID, cfg ResizeConfig) resizeCall {
	call := resizeCall{ResizeConfig: cfg, op: fmt.Sprintf("drain broker %d", id), drain: id}
	switch {
	case id < 1:
		call.problem = "broker IDs begin at 1"
	case len(cfg.Brokers) > 0:
		call.problem = "ResizeConfig.Brokers is set; leave it empty, or call Client.Resize"
	}
	return call
}

func (call resizeCall) request() (partition.ResizeRequest, error) {
	req := partition.ResizeRequest{Brokers: call.Brokers, Drain: call.drain, BytesPerSecond: call.BytesPerSecond, RaiseReplicas: call.RaiseReplicas}
	switch {
	case call.problem != "":
		return req, fmt.Errorf("samsa: %s: %w: %s", call.op, ErrInvalidReplicas, call.problem)
	case call.BytesPerSecond < -1:
		return req, fmt.Errorf("samsa: %s: BytesPerSecond is %d; it may be 0 or more, or -1 for no limit", call.op, call.BytesPerSecond)
	}
	return req, nil
}

func (c *Client) planResize(ctx context.Context, call resizeCall) (ResizePlan, error) {
	req, err := call.request()
	if err != nil {
		return ResizePlan{}, err
	}
	sum, err := resize.Preview(ctx, c.router, call.op, req)
	plan := ResizePlan{
		Brokers: sum.Brokers, Leaving: sum.Leaving, Voters: sum.Voters, AddVoters: sum.AddVoters, RemoveVoters: sum.RemoveVoters,
		Partitions: sum.Partitions, Bytes: sum.Bytes, Warnings: sum.Warnings,
	}
	for _, t := range sum.Topics {
		plan.Topics = append(plan.Topics, TopicResize(t))
	}
	return plan, err
}

func (c *Client) resize(ctx context.Context, call resizeCall) error {
	req, err := call.request()
	if err != nil {
		return err
	}
	if err := resize.Send(ctx, c.router, call.op, req); err != nil {
		return err
	}
	var report func(resize.Progress)
	if call.OnProgress != nil {
		report = func(p resize.Progress) { call.OnProgress(ResizeProgress(p)) }
	}
	return cluster.WrapError(call.op, resize.Await(ctx, c.router, req, report))
}
