package replicatest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// Options configures a simulation run.
type Options struct {
	Seed   uint64
	Events int // number of events before fault injection ends; 0 means 5,000

	// Journal lets the brokers use their journals, as they do from metadata level 4 on.
	Journal bool

	// Transactions adds coordinators and transactional clients. It changes the whole run of a seed.
	Transactions bool

	// Spare holds the numbers ([Fault.N]) of the faults to skip. [Shrink] uses it to find out which
	// faults a failure depends on.
	Spare map[int]bool

	// Story, if not nil, is called with every trace line and with extra diagnostics for human
	// readers.
	Story func(line string)
}

// A Result is the outcome of running one seed.
type Result struct {
	Seed    uint64
	Events  int
	Virtual time.Duration // virtual time that elapsed
	Hash    uint64        // hash of the entire trace
	Err     error         // the first invariant violation, or nil
	Faults  []Fault       // all generated faults in order, including skipped ones
	Trace   []string      // the last lines of the trace
	Counts  Counts
}

// Counts measures how much activity a run had, so that tests can detect a simulation that exercises
// too little.
type Counts struct {
	Acked     int // acks=all batches acknowledged to a producer
	Refused   int // batches that were definitely rejected
	Unknown   int // batches whose outcome the producer never learned
	Read      int // records read by consumers
	Epochs    int // elections that changed a partition's leader
	Crashes   int // processes that were killed or crashed
	Committed int // batches committed
	Wishes    int // successful admin requests to the controller
	Removed   int // replicas removed from a broker
	Unclean   int // unclean elections
	Balanced  int // balanced elections that lost committed records
	Settled   int // checks of a compacted key against the winner of a lossy election
	Deleted   int // record deletions confirmed to an operator
	Cold      int // responses to incremental fetches
	Deferring int // those among them with DeferInSession
	Compacted int // records removed by compaction
	Anew      int // replicas discarded in order to be rebuilt

	DisksRolledBack    int // disks rolled back to an earlier snapshot
	IncompleteReplicas int // replicas that the controller found to lack committed records
	RunsEndedEarly     int // runs that ended early because no complete replica was available after a rollback

	Promotions    int // learners promoted to voters
	VoterRequests int // completed requests to add or remove a voter
	Takeovers     int // registrations of a second live process with a broker's ID

	TransactionsCommitted int // commits reported to a client
	TransactionsAborted   int // aborts that a client has requested successfully
	CoordinatorTerms      int // loads of the transaction coordinators
	Orphans               int // transactions that a leader has aborted by itself
	ReadAhead             int // times that a reader has passed a batch before its marker was committed
}

// A World is one simulated cluster, with its clients, its fault injector and its checker.
type World struct {
	*timeline
	opt                     Options
	brokers                 []*simBroker
	config                  clusterConfig
	faultsEnded             bool // the run is in its final phase, without new faults
	finalElectionsRequested bool // the operator has requested the final unclean elections

	// The network, the disks and everything else use separate random number generators, so that
	// skipping one fault changes the rest of the run as little as possible.
	rng, netRand, diskRand *rand.Rand

	diskRollback diskRollback
	voterRequest voterRequest
	duplicate    *simBroker // the latest machine that has run a second process with a broker's ID, or nil

	network network
	faults  *faultInjector
	clients []*client
	checker *invariantChecker

	clientMetadataSource *brokerProcess // the process from which the clients have their latest metadata

	transactions        *transactionWorkload // nil without Options.Transactions
	conditionalRequests bool                 // see enableConditionalRequests
	fullDisks           bool                 // see enableFullDisks
	linkFaults          *linkFaultInjector   // nil without enableLinkFaults
	minFaultDuration    time.Duration        // the faults do not end before this time

	// These are set only with enableAddressFaults.
	addrSuffix string    // of the voters' addresses, in a cluster that has moved or is a copy
	other      *World    // the other cluster of the run, or nil
	idOffset   int       // secondClusterOffset in the second cluster
	copyPlan   *copyPlan // nil unless this cluster is a copy of the other
}

// A timeline is the state that the clusters of one run share.
type timeline struct {
	now            time.Duration
	postponedUntil time.Duration // due time of the last event that a pause or a hung disk has postponed
	queue          eventQueue
	lastEventSeq   uint64
	eventsRun      int
	identityCounts identityCounts

	traceHash          uint64
	recentTraceEntries [512]traceEntry
	traceLen           int // total number of trace entries so far
	err                error
}

// A clusterConfig holds the randomly chosen properties of one seed's cluster.
type clusterConfig struct {
	voters []partition.BrokerID
	topics []partition.TopicConfig

	memoryOnlyNonVoters bool          // non-voters keep all their data in memory
	loseReplicasOnKill  bool          // brokers may lose replicas when their process is killed
	hasIdlePeriods      bool          // clients stop writing to a partition from time to time
	maxQuorumDelay      time.Duration // upper bound on the extra delay of quorum messages to some brokers
	maxLatency          time.Duration // upper bound on the normal latency of a message
	partitionFetchBytes int32         // size limit per partition of a follower's fetch
	slowMessageRate     float64       // fraction of messages that are delayed by up to a second
	quorumSnapshotBytes int64         // bytes of quorum entries between snapshots; 0 means the default, which no run reaches
	balanceDelay        time.Duration // the controller's BalanceDelay; 0 turns leader balancing off
	survivorDelay       time.Duration // the controller's SurvivorDelay; see enableBlackouts
	earlierRelease      bool          // brokers and clients neither send nor check stamps, and withhold no addresses
	monitorsLinks       bool          // brokers run the monitor of package connectivity
}

var startTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// The cluster's timeouts and intervals are shorter than the production defaults, so that a few
// thousand events cover many failovers.
const (
	heartbeatInterval  = 250 * time.Millisecond
	sessionTimeout     = 1200 * time.Millisecond
	maxReplicaLag      = 1500 * time.Millisecond
	fetchMaxWait       = 300 * time.Millisecond
	requestTimeout     = 400 * time.Millisecond
	quorumTickInterval = 100 * time.Millisecond
	electionTicks      = 5
)

// A traceEntry is one line of the trace. The meaning of a and b depends on the label.
type traceEntry struct {
	at     time.Duration
	label  string
	broker partition.BrokerID
	a, b   int64
}

func (m traceEntry) String() string {
	return fmt.Sprintf("%12v  broker %d  %-18s %d %d", m.at, m.broker, m.label, m.a, m.b)
}

// firstLargeSeed is the first seed with the later additions to the simulator. Tests name the small ones, whose runs must not change.
const firstLargeSeed = 1_000_000

// hasRemoteFollowers reports whether brokers fetch as between processes.
func (w *World) hasRemoteFollowers() bool { return w.opt.Seed >= firstLargeSeed && w.opt.Seed%4 < 2 }

// manyPartitions returns [replica.FetchSchedulerConfig.ManyPartitions]. A quarter of the seeds with remote
// followers have a threshold that the few simulated partitions reach.
func (w *World) manyPartitions() int {
	isChosen := w.opt.Seed%16 == 0 || w.opt.Seed%16 == 9 // odd seeds have other kinds of faults
	if !w.hasRemoteFollowers() || !isChosen {
		return 0
	}
	return 1 + int(w.opt.Seed/16%2)
}

// Run simulates one seed to its end, or to the first invariant violation.
func Run(opt Options) Result {
	w := newWorld(opt)
	w.run()
	return w.result()
}

func newWorld(opt Options) *World {
	if opt.Events == 0 {
		opt.Events = 5000
	}
	w := &World{timeline: &timeline{traceHash: 14695981039346656037}, opt: opt}
	w.seedRandomness()
	n := 3 + pickWeighted(w.rng, 5, 3, 2) // number of brokers
	w.config = randomClusterConfig(w.rng, n)
	w.config.monitorsLinks = opt.Seed >= firstLargeSeed
	if opt.Transactions {
		w.transactions = newTransactionWorkload(w, w.newStream(5))
	}
	w.populate(n)
	return w
}

// newStream returns the cluster's random number generator with the given number.
func (w *World) newStream(n int) *rand.Rand {
	return rand.New(rand.NewPCG(w.opt.Seed, uint64(n+1000*w.idOffset)))
}

func (w *World) seedRandomness() {
	w.rng = w.newStream(1)
	w.netRand = w.newStream(2)
	w.diskRand = w.newStream(3)
}

// populate creates the checker, n machines, the fault injector and the network.
func (w *World) populate(n int) {
	w.checker = newInvariantChecker(w)
	for id := 1; id <= n; id++ {
		w.brokers = append(w.brokers, newSimBroker(w, partition.BrokerID(id)))
	}
	w.faults = newFaultInjector(w, w.newStream(4))
	w.network = newNetwork(n + 1)
}

// enableConditionalRequests adds conditional writers, and makes reassignments depend on probes. It
// must precede run, and changes the whole run of a seed.
func (w *World) enableConditionalRequests() {
	w.conditionalRequests = true
	w.faults.kinds = append(slices.Clip(w.faults.kinds), killAndShrink)
	w.faults.weights = append(w.faults.weights, killAndShrink.weight)
}

// pickWeighted returns a random index into weights, with a probability proportional to its weight.
func pickWeighted(rng *rand.Rand, weights ...int) int {
	sum := 0
	for _, w := range weights {
		sum += w
	}
	n := rng.IntN(sum)
	for i, w := range weights {
		if n -= w; n < 0 {
			return i
		}
	}
	return len(weights) - 1
}

func randomClusterConfig(rng *rand.Rand, n int) clusterConfig {
	var s clusterConfig
	voters := 3
	switch {
	case rng.IntN(4) == 0:
		voters = 1
	case n == 5 && rng.IntN(2) == 0:
		voters = 5
	}
	for id := 1; id <= voters; id++ {
		s.voters = append(s.voters, partition.BrokerID(id))
	}
	first := partition.TopicConfig{Name: "rides", Partitions: 1 + rng.IntN(2), Replicas: 3, MinISR: 2}
	first.SegmentBytes = int64(1 << (10 + rng.IntN(4)))
	switch rng.IntN(6) {
	case 0, 1:
		first.RetentionBytes = 4 << 10
	case 2:
		first.Compact, first.SegmentBytes = true, 1<<10
	}
	if rng.IntN(6) == 0 {
		first.Durability = partition.Replicated
	}
	if rng.IntN(6) == 0 {
		// The offsets topic is created on the brokers that are already active, and gains replicas
		// as more join.
		s.topics = append(s.topics, partition.TopicConfig{Name: control.OffsetsTopic, Partitions: 1, SegmentBytes: 2 << 10})
	}
	s.topics = append(s.topics, first)
	if rng.IntN(2) == 0 {
		second := partition.TopicConfig{Name: "stops", Partitions: 1, SegmentBytes: 4 << 10}
		switch rng.IntN(4) {
		case 0:
			second.Replicas, second.MinISR, second.Durability = 3, 2, partition.Replicated
		case 1:
			second.Replicas, second.MinISR = 3, 1
		case 2:
			second.Replicas, second.MinISR = 2, 2
		case 3:
			second.Replicas, second.MinISR = min(n, 4), 3
		}
		if rng.IntN(5) < 2 {
			second.Compact, second.SegmentBytes = true, 1<<10
		}
		s.topics = append(s.topics, second)
	}
	s.loseReplicasOnKill = rng.IntN(4) == 0
	s.memoryOnlyNonVoters = n > voters && rng.IntN(3) == 0
	s.maxLatency = []time.Duration{900, 900, 5000, 20000}[rng.IntN(4)] * time.Microsecond
	s.partitionFetchBytes = []int32{maxPartitionFetchBytes, 256, 256}[rng.IntN(3)]
	s.slowMessageRate = []float64{0, 0, 0.02}[rng.IntN(3)]
	s.maxQuorumDelay = []time.Duration{0, 20, 100}[rng.IntN(3)] * time.Millisecond
	s.hasIdlePeriods = rng.IntN(2) == 0
	if rng.IntN(2) == 0 {
		s.quorumSnapshotBytes = int64(1 << (10 + rng.IntN(4)))
	}
	s.balanceDelay = []time.Duration{0, 0, 100, 1000}[rng.IntN(4)] * time.Millisecond
	return s
}

// start schedules the first events.
func (w *World) start() {
	for _, b := range w.brokers {
		w.schedule(time.Duration(w.rng.IntN(20))*time.Millisecond, nil, noPrecondition, "boot", b.boot)
	}
	w.schedule(0, nil, noPrecondition, "setup", w.startWorkload)
}

func (w *World) run() {
	w.start()
	for (w.eventsRun < w.opt.Events || w.now < w.minFaultDuration) && w.runNextEvent() {
	}
	if w.err == nil {
		w.endFaultsAndVerifyRecovery()
	}
}

// reportViolation records an invariant violation, which ends the run. Only the first one is kept.
func (w *World) reportViolation(rule, format string, args ...any) {
	if w.err == nil {
		if w.idOffset > 0 {
			format = "second cluster: " + format
		}
		w.err = &Violation{Rule: rule, Text: fmt.Sprintf(format, args...)}
		w.trace("violation", 0, 0, 0)
	}
}

// A Violation is the error for a broken invariant.
type Violation struct {
	Rule string // "I1" to "I55", or another rule listed in the package comment
	Text string
}

func (v *Violation) Error() string { return v.Rule + ": " + v.Text }

// trace appends an entry to the trace and updates the trace hash. The hash covers the length and
// first byte of label, so rewording a label changes it.
func (w *World) trace(label string, id partition.BrokerID, a, b int64) {
	const prime = 1099511628211
	if id != partition.NoBroker {
		id += partition.BrokerID(w.idOffset)
	}
	h := w.traceHash
	for _, v := range [...]uint64{uint64(w.now), uint64(len(label)), uint64(label[0]), uint64(id), uint64(a), uint64(b)} {
		h = (h ^ v) * prime
		h ^= h >> 29
	}
	w.traceHash = h
	m := traceEntry{w.now, label, id, a, b}
	w.recentTraceEntries[w.traceLen%len(w.recentTraceEntries)] = m
	w.traceLen++
	if w.opt.Story != nil {
		w.opt.Story(m.String())
	}
}

// logDiagnostic sends a diagnostic to [Options.Story]. Diagnostics are not part of the trace or its
// hash.
func (w *World) logDiagnostic(format string, args ...any) {
	if w.opt.Story != nil {
		w.opt.Story(fmt.Sprintf("%12v  ", w.now) + fmt.Sprintf(format, args...))
	}
}

func (w *World) clock() time.Time { return startTime.Add(w.now) }

func (w *World) result() Result {
	r := Result{
		Seed: w.opt.Seed, Events: w.eventsRun, Virtual: w.now, Hash: w.traceHash, Err: w.err,
		Faults: w.faults.generatedFaults, Counts: w.checker.counts,
	}
	if errors.Is(r.Err, errFaultsExceedGuarantees) {
		r.Err = nil
	}
	for i := max(0, w.traceLen-len(w.recentTraceEntries)); i < w.traceLen; i++ {
		r.Trace = append(r.Trace, w.recentTraceEntries[i%len(w.recentTraceEntries)].String())
	}
	return r
}

func (w *World) broker(id partition.BrokerID) *simBroker { return w.brokers[id-1] }

// randomDuration returns a uniformly distributed duration between low and high, inclusive.
func randomDuration(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)+1))
}

func randomUUID(rng *rand.Rand) (id partition.UUID) {
	for i := 0; i < len(id); i += 8 {
		binary.LittleEndian.PutUint64(id[i:], rng.Uint64())
	}
	return id
}
