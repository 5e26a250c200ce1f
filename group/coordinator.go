package group

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// An Input is an event for a [Coordinator]. It is one of Loaded, Tick, Heartbeat, Commit, Changed
// and Forget.
type Input interface{ input() }

type (
	// Loaded reports that all of the group's records have been passed to Load. It is sent once, as
	// the first input.
	Loaded struct{}

	// Heartbeat carries a member's heartbeat request. Topics lists the existing topics among
	// Names(Request.Topics), sorted by name. The reply carries Token, and may come from a later
	// step.
	Heartbeat struct {
		Token   uint64
		Request HeartbeatRequest
		Topics  []Topic
	}

	// Commit carries an offset commit request. The reply carries Token, and is in the Output of the
	// [Coordinator.Step] call that handles the request.
	Commit struct {
		Token   uint64
		Request offsets.CommitRequest
	}

	// Changed reports a change of the cluster metadata. Topics lists the existing topics among
	// Names(nil), sorted by name. Brokers lists all registered brokers. Deleted lists the topics
	// among Committed() that do not exist.
	Changed struct {
		Topics  []Topic
		Brokers []partition.Broker
		Deleted []partition.UUID
	}

	// Forget reports that the caller has stopped waiting for the reply with Token.
	Forget struct{ Token uint64 }
)

func (Loaded) input()    {}
func (Tick) input()      {}
func (Heartbeat) input() {}
func (Commit) input()    {}
func (Changed) input()   {}
func (Forget) input()    {}

// An Output lists the actions that the caller of [Coordinator.Step] must perform, in field order.
// The zero Output requires no action.
type Output struct {
	// Records must be appended as one batch. The coordinator's state already includes them. If
	// they cannot be appended, discard the coordinator, and load a new one.
	Records []Record

	// Replies may be sent once these records and all earlier ones are committed. A reply may depend
	// on records from an earlier step.
	Replies []Reply

	// Waiting lists the members that have been holding up a rebalance for a while. It is meant for
	// logging.
	Waiting []Waiting

	// Fault is the error of the group's assignor, if it failed. The members keep their partitions.
	Fault error

	// Refused is the client name and ID of a member that the group has refused, because its Kafka
	// clients must assign. It is meant for logging.
	Refused string

	// Expired is the number of commits that expired in this step.
	Expired int

	// Overdue has an abort marker for each transaction that has been open for long. The caller applies
	// it if the transaction's coordinator owes no marker.
	Overdue []log.Marker

	// Wake is the latest time for the next Tick, or zero if none is needed.
	Wake time.Time
}

// A Reply carries the response to one request, such as a HeartbeatResponse or an
// offsets.CommitResponse.
type Reply struct {
	Token    uint64
	Response any

	// AtOnce means that the response only extends the member's lease, so it may be sent without
	// waiting for any record. This keeps a slow disk from costing members their leases.
	AtOnce bool
}

// A Config configures a [Coordinator].
type Config struct {
	// Interval is the longest time for which the response to a heartbeat is delayed. It is reduced
	// for members with short timeouts.
	//
	// Zero means 3 s.
	Interval time.Duration

	// Session is the default session timeout: a member that sends no heartbeat for this long is
	// fenced.
	//
	// Zero means 30 s.
	Session time.Duration

	// Rebalance is the default rebalance timeout: the time that a member may take to revoke
	// partitions.
	//
	// Zero means 60 s.
	Rebalance time.Duration

	// Assignor is the default assignor, which is used unless the members choose another one.
	//
	// Nil means Uniform.
	Assignor Assignor

	// Assignors holds the application's custom assignors, by the name with which members choose
	// them.
	Assignors map[string]Assignor
}

func (c Config) withDefaults() Config {
	setDefault := func(d *time.Duration, fallback time.Duration) {
		if *d <= 0 {
			*d = fallback
		}
	}
	setDefault(&c.Interval, defaultHeartbeatInterval)
	setDefault(&c.Session, defaultSessionTimeout)
	setDefault(&c.Rebalance, 60*time.Second)
	if c.Assignor == nil {
		c.Assignor = Uniform{}
	}
	c.Assignors = maps.Clone(c.Assignors)
	return c
}

// A Coordinator is the state machine of one group's coordinator (KIP-848). It does no I/O, reads no
// clock, starts no goroutines and uses no randomness.
//
// Its durable state is in the records that it writes, and a new Coordinator that loads them has the
// same state. The records omit the times of the members' last heartbeats and the delayed
// heartbeats.
//
// A Coordinator is not safe for concurrent use.
type Coordinator struct {
	cfg   Config
	group string

	// Durable state, rebuilt from the records, as are the record fields of each member.
	groupEpoch     GroupEpoch
	targetEpoch    GroupEpoch
	epochChangedMs int64        // EpochRecord.Changed
	groupRecord    *GroupRecord // nil until a join or a restore; earlier releases did not write it
	topics         []Topic
	commits        offsets.Table
	classicHeader  *classic.Header // nil unless the group is in classic mode; see classic.go

	expiryClock expiryClock
	spec        subscriptionSpecState
	pause       pauseState
	usage       usageCounters

	transactions           map[int64]*groupTransaction // by producer ID; see transaction.go
	pendingCommitProducers map[partition.ID]int64
	nextTransactionDue     time.Time // at or before the earliest groupTransaction.due

	members             map[string]*member
	memberIDs           []string // keys of members, sorted
	memberIDByPartition map[partition.ID]string
	summary             *memberSummary // nil after a member has changed

	tickDeadline time.Time // the latest Output.Wake

	brokers        []partition.Broker // from the latest Changed input, like deletedTopics; read-only
	deletedTopics  []partition.UUID   // sorted
	metadata       metadataProgress   // belongs to the Service
	revocationWait revocationWait

	classic classic.Group // has members only in classic mode

	share *share.Group // nil unless the name has been used for a share group; see share.go

	// State of the current step.
	now            time.Time
	latestTopics   []Topic // topic metadata from this step's input; nil if it has none
	needsRebalance bool    // the group needs a new epoch and target assignment
	stepOutput     Output

	topicNames map[partition.UUID]string // from this step's namedCommit
}

// newCoordinator returns a coordinator for a group that has no records yet.
func newCoordinator(group string, cfg Config) *Coordinator {
	return &Coordinator{
		cfg: cfg.withDefaults(), group: group,
		members: map[string]*member{}, memberIDByPartition: map[partition.ID]string{},
	}
}

// Step processes one input and returns the resulting actions.
func (c *Coordinator) Step(now time.Time, in Input) Output {
	c.now, c.latestTopics, c.needsRebalance, c.stepOutput = now, nil, false, Output{}
	if named, ok := in.(namedCommit); ok {
		in = named.Commit
		c.topicNames = named.names
		defer func() { c.topicNames = nil }()
	}
	switch in := c.admit(in).(type) {
	case refused:
	case Loaded:
		c.expiryClock = expiryClock{epochSeenAt: now}
		c.finishLoading()
	case Tick:
		c.handleTick(in.Heard)
	case Heartbeat:
		c.latestTopics = in.Topics
		c.handleHeartbeat(in.Token, &in.Request)
	case Commit:
		c.handleCommit(in.Token, &in.Request)
	case restoredCommit:
		c.backdateGroup(in.request.Began)
		c.reply(in.token, offsets.CommitResponse{Partitions: c.writeCommits(nil, &in.request, true)})
	case transactionalCommit:
		c.reply(in.token, txn.Response{Code: c.handleTransactionalCommit(in.serial, &in.request)})
	case transactionMarker:
		c.handleTransactionMarker(in.marker)
		c.reply(in.token, txn.Response{})
	case classicInput:
		c.latestTopics = in.topics
		c.handleClassic(in.token, &in.request)
	case shareInput:
		in(c.shareGroup())
	case Changed:
		c.latestTopics = in.Topics
		c.deletedTopics = slices.SortedFunc(slices.Values(in.Deleted), compareTopicIDs)
		c.restartRetentionAfterPause()
		c.removeMembersOfExitedProcesses(in.Brokers)
	case Forget:
		c.cancelDelayedHeartbeat(in.Token)
	case expireIfIdle:
		c.handleExpireIfIdle(in)
	case memberParked:
		in.member.parkedHeartbeats++
	case memberResumed:
		c.resumeMember(in.member)
	default:
		panic(fmt.Sprintf("group: input of unknown type %T", in))
	}
	if c.isRoutine(in) {
		c.tickDeadline = c.routineTickDeadline(in)
	} else {
		c.reconcileGroup()
		c.tickDeadline = c.nextTickDeadline()
	}
	c.storeSubscriptionSpec()
	c.stepOutput.Wake = c.tickDeadline
	c.usage.account.Set(c.currentUsage())
	out := c.stepOutput
	c.stepOutput = Output{} // an idle group must not retain its last records
	return out
}

// reconcileGroup brings the assignments and the mode up to date with the members and the topics.
func (c *Coordinator) reconcileGroup() {
	if !c.inClassicMode() {
		c.updateTargetAssignment()
		c.reconcileMembers()
		c.maybeEnterClassicMode()
	}
	if c.inClassicMode() {
		c.storeClassicGroup()
	}
	c.trackRevocationWait()
}

// Names returns the sorted union of the group's subscribed topics and added.
func (c *Coordinator) Names(added []string) []string {
	names := slices.Clone(added)
	slices.Sort(names)
	findAdded := sequentialSearch(names, strings.Compare)
	for _, name := range c.cachedMemberSummary().topics {
		if _, ok := findAdded(name); !ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Gone reports whether the group has no state left, except for its settings and the serials of recent transactions.
func (c *Coordinator) Gone() bool {
	return !c.Used() && c.groupEpoch == 0 && c.classic.Unused() && !c.share.Exists()
}

// isStateless reports whether the group is gone, and has no settings either.
func (c *Coordinator) isStateless() bool { return c.Gone() && c.share.Unused() }

// Fetch returns the group's commits. Like a reply from Step, the response may be sent only once all
// records written so far are committed.
func (c *Coordinator) Fetch(r offsets.FetchRequest) offsets.FetchResponse {
	pending := c.pendingPartitions(r.Partitions)
	if r.MemberEpoch > offsets.NoMember {
		m := c.members[r.Member]
		switch {
		case m == nil:
			return offsets.FetchResponse{Code: partition.UnknownMember}
		case r.MemberEpoch > m.currentAssignment.Epoch:
			return offsets.FetchResponse{Code: partition.StaleMember}
		case len(pending) > 0 && !r.AcceptPending: // it would start from a stale offset
			return offsets.FetchResponse{Code: partition.CoordinatorLoading}
		}
	}
	return offsets.FetchResponse{Partitions: c.commits.Lookup(c.group, r.Partitions), Pending: pending}
}

// writeRecord applies a record to the state and adds it to the step's output.
func (c *Coordinator) writeRecord(rec Record) {
	c.applyRecord(rec)
	c.trackForExpiry(rec)
	c.stepOutput.Records = append(c.stepOutput.Records, rec)
}

func (c *Coordinator) reply(token uint64, response any) {
	c.stepOutput.Replies = append(c.stepOutput.Replies, Reply{Token: token, Response: response})
}

// rejectHeartbeat replies to a heartbeat with an error code.
func (c *Coordinator) rejectHeartbeat(token uint64, code partition.Code) {
	c.reply(token, HeartbeatResponse{Code: code})
}

// updateTopicMetadata updates the group's stored metadata of its subscribed topics, and requests a
// rebalance if that has changed.
func (c *Coordinator) updateTopicMetadata() {
	latest := c.latestTopics
	if latest == nil {
		latest = c.topics
	}
	summary := c.cachedMemberSummary()
	if summary.coversStoredTopics && (c.latestTopics == nil || slices.Equal(latest, c.topics)) {
		return
	}
	summary.coversStoredTopics = true
	findSubscribed := sequentialSearch(summary.topics, strings.Compare)
	findStored := sequentialSearch(c.topics, compareTopicName)
	topics := make([]Topic, 0, len(latest))
	for _, t := range latest {
		if _, ok := findSubscribed(t.Name); !ok {
			continue
		}
		if old, ok := findStored(t.Name); ok && old.ID == t.ID {
			// Partition counts never shrink, so a lower count means stale metadata.
			t.Partitions = max(t.Partitions, old.Partitions)
		}
		topics = append(topics, t)
	}
	topics = c.limitTopicGrowth(topics)
	if len(topics) == 0 {
		topics = nil // as after a load
	}
	if !slices.Equal(topics, c.topics) {
		c.writeRecord(TopicsRecord{Topics: topics})
		c.needsRebalance = true
	}
}

// updateTargetAssignment computes a new target assignment if members or topics have changed.
func (c *Coordinator) updateTargetAssignment() {
	c.updateTopicMetadata()
	if c.needsRebalance {
		c.needsRebalance = false
		c.computeTargetAssignment()
	}
}

// computeTargetAssignment increments the group epoch and computes the target assignment for it.
// Both go into the same batch.
func (c *Coordinator) computeTargetAssignment() {
	if c.groupEpoch == math.MaxInt32 {
		return // after two billion changes, stop assigning rather than overflow the epoch
	}
	c.writeRecord(EpochRecord{Epoch: c.groupEpoch + 1, Changed: c.now.UnixMilli()})
	subscribers := make([]Subscriber, 0, len(c.memberIDs))
	for _, id := range c.memberIDs {
		if m := c.members[id]; m.acceptsPartitions() {
			subscribers = append(subscribers, Subscriber{
				Member: id, Instance: m.options.Instance, Client: m.record.Client, Rack: m.record.Rack,
				Topics: m.record.Topics, Target: m.targetAssignment,
			})
		}
	}
	name := c.majorityAssignorName()
	targets, err := assignGroupPartitions(c.group, c.withHomes(c.cfg.assignorByName(name)), subscribers, c.topics)
	if err != nil {
		c.stepOutput.Fault = fmt.Errorf("assignor %q: %w", name, err)
		targets = previousTargetAssignments(subscribers, c.topics)
	}
	for _, id := range c.memberIDs {
		var target []partition.ID
		if c.members[id].acceptsPartitions() {
			target, targets = targets[0], targets[1:]
		}
		if !slices.Equal(target, c.members[id].targetAssignment) {
			c.writeRecord(TargetRecord{Member: id, Partitions: target})
		}
	}
	c.writeRecord(TargetEpochRecord{Epoch: c.groupEpoch})
}

// reconcileMembers moves members towards their targets, then completes the delayed heartbeats of
// those whose assignment has changed. It repeats the first phase while partitions are being freed,
// because other members may be waiting for them.
func (c *Coordinator) reconcileMembers() {
	for freed := true; freed; {
		freed = false
		for _, id := range c.memberIDs {
			if m := c.members[id]; (m.delayedHeartbeat != nil && m.delayedHeartbeat.assignmentAcknowledged || m.options.Away) && c.reconcileMember(m) {
				freed = true
			}
		}
	}
	for _, id := range c.memberIDs {
		if m := c.members[id]; m.delayedHeartbeat != nil && m.delayedHeartbeat.assignmentVersion != m.currentAssignment.Version {
			c.completeDelayedHeartbeat(m, c.heartbeatResponse(m, m.delayedHeartbeat.assignmentVersion))
		}
	}
}

// handleTick fences the members that have timed out, completes the delayed heartbeats that are due,
// and expires commits. Member timeouts are compared with receivedUntil: see [Tick].
func (c *Coordinator) handleTick(receivedUntil time.Time) {
	if receivedUntil.IsZero() {
		receivedUntil = c.now
	}
	c.sendClassicReplies(c.classic.Tick(c.now, receivedUntil))
	for _, id := range slices.Clone(c.timedMemberIDs()) {
		m := c.members[id]
		switch {
		case m.parkedHeartbeats > 0:
		case !receivedUntil.Before(m.sessionDeadline) && m.hasInstanceIDClaimants() && m.classic == nil:
			c.markStaticMemberStopped(m, instanceIDTakeoverGrace)
		case !receivedUntil.Before(m.sessionDeadline), !m.revokeDeadline.IsZero() && !receivedUntil.Before(m.revokeDeadline):
			c.removeMember(m)
		case m.delayedHeartbeat != nil && !c.now.Before(m.delayedHeartbeat.deadline):
			c.completeDelayedHeartbeat(m, c.heartbeatResponse(m, m.delayedHeartbeat.assignmentVersion))
		}
	}
	if c.share != nil {
		c.share.Tick(receivedUntil)
	}
	c.expireCommits()
	c.tickTransactions()
}

// timedMemberIDs returns the members whose timeouts the coordinator tracks. In classic mode, the
// classic.Group does that.
func (c *Coordinator) timedMemberIDs() []string {
	if c.inClassicMode() {
		return nil
	}
	return c.memberIDs
}

// nextTickDeadline returns the coordinator's earliest deadline, or zero if it has none.
func (c *Coordinator) nextTickDeadline() time.Time {
	at := times.Earlier(c.slowRevocationReportTime(), c.classic.Wake())
	if c.share != nil {
		at = times.Earlier(at, c.share.Wake())
	}
	for _, id := range c.timedMemberIDs() {
		at = times.Earlier(at, c.members[id].nextDeadline())
	}
	return times.Earlier(times.Earlier(at, c.nextTransactionDue), c.nextCommitExpiry())
}

// nextDeadline returns the member's earliest deadline, or zero if it has none.
func (m *member) nextDeadline() time.Time {
	if m.parkedHeartbeats > 0 {
		return time.Time{}
	}
	at := times.Earlier(m.sessionDeadline, m.revokeDeadline)
	if m.delayedHeartbeat != nil {
		at = times.Earlier(at, m.delayedHeartbeat.deadline)
	}
	return at
}

// cancelDelayedHeartbeat drops the delayed heartbeat with the given token without replying to it.
func (c *Coordinator) cancelDelayedHeartbeat(token uint64) {
	for _, m := range c.members {
		if m.delayedHeartbeat != nil && m.delayedHeartbeat.requestToken == token {
			m.delayedHeartbeat = nil
		}
	}
}
