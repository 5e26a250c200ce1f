package replicatest

import (
	"bufio"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

var (
	printEventsFlag  = flag.Bool("story", false, "play only the first seed, and print every event")
	journalFlag      = flag.Bool("journal", false, "with -story or -until.broken, let the brokers use their journals")
	transactionsFlag = flag.Bool("transactions", false, "play every seed with transactions, and none without")
	conditionalFlag  = flag.Bool("conditional", false, "play every seed with conditional requests, and none without")
	blackoutsFlag    = flag.Bool("blackouts", false, "play every seed with blackouts, and none without")
	addressesFlag    = flag.Bool("addresses", false, "play every seed with misdirected calls and a move or a second cluster, and none without")
	linksFlag        = flag.Bool("links", false, "play every seed with half-broken links, and none without")
	fullDisksFlag    = flag.Bool("fulldisks", false, "play every seed with the topics of handlers and nearly full disks, and none without")
	unmonitoredFlag  = flag.Bool("unmonitored", false, "with -story or -until.broken, let no broker monitor its links, as in the regression seeds")
	eventsFlag       = flag.Int("events", 5000, "events of a seed before its faults end")
	timeLimitFlag    = flag.Duration("limit", 0, "play no further seed once this time has passed; 0 is no limit")
)

// regressionSeeds once exposed a bug in the product or in the checker's checks, and run before the
// other seeds. Any change to the simulator can change what a seed does, so each bug also has a
// dedicated test next to its fix. All of them run with SAMSA_SEEDS or SAMSA_TESTS=full.
var regressionSeeds = []struct {
	seed     uint64
	events   int
	scenario string
}{
	{46, 5000, "a flipped bit below the recovery point, which recovery does not detect"},
	{378, 5000, "with MinISR 1, a damaged disk may hold the only complete replica"},
	{568, 5000, "a Replicated topic abandoned records lost in two power failures"},
	{692, 5000, "a delayed registration from the broker's previous disk"},
	{931, 5000, "a delayed registration of a dead process stopped the running one"},
	{1429, 5000, "same as the previous seed"},
	{2415, 5000, "a power failure lost a quorum-state file whose directory entry was never synced"},
	{2765, 5000, "same as the previous seed"},
	{116, 15000, "a replica acknowledged records from the page cache and lost them in a power failure"},
	{1601, 15000, "MinISR requires a replica that is permanently damaged"},
	{1906, 15000, "a disk was replaced twice after it had held acknowledged records"},
	{18, 5000, "a flipped bit below the log start, in the segment that contains the log start"},
	{43, 15000, "an unclean election ended a reassignment to the elected replica"},
	{116, 5000, "a log starts in the middle of the compacted remnant of several batches"},
	{147, 5000, "a reassignment to a broker whose disk replacement was not known yet"},
	{197, 5000, "a follower's log ended inside one of its leader's filler batches"},
	{237, 15000, "a replica has not yet received the records that superseded its own on other replicas"},
	{278, 5000, "a flipped bit on a voter whose flushed-offset checkpoint had never reached the disk"},
	{1330, 5000, "MinISR was lowered to 1 while a damaged disk held what became the only complete replica"},
	{1583, 5000, "a voter with a corrupt disk holds replicas that the cluster has come to depend on"},
	{840007412, 5000, "a second unclean election brought back records that its leader had deleted, and a follower had not"},
	{101770182, 5000, "a deposed controller told an operator that a leaderless partition had a leader"},
	{21004689, 5000, "a flipped bit made one entry of a voter's log overlap another"},
	{21002453, 5000, "entries survived a power failure, but the record that they were synced did not"},
	{7001070, 5000, "a flipped bit in entries written during the last second before a power failure"},
	{9000759, 5000, "a voter finds the corruption in its log while dropping entries"},
	{11002152, 5000, "the winner of an unclean election, unaware that it has won, hears from the previous leader"},
	{2495406201, 5000, "compacted remnants of records that an unclean election abandoned"},
	{2652307761, 5000, "an operator gave up during a controller failover"},
	{6, 5000, "two operators requested the election of different replicas, and both requests repeated forever"},
	{201524, 20000, "a replica is behind the leader's log start while its metadata says that it is complete"},
	{5644, 5000, "a bit was flipped before anything was committed, in what soon became the only replica"},
	{3601, 15000, "a leader's log starts inside a batch, at an offset that is no longer committed"},
	{815330, 5000, "a record was committed while its leader's compaction was being checked"},
	{711191, 20000, "a key's latest record was abandoned after compaction had removed the previous one"},
	{911144, 15000, "a hung disk delayed a controller's proposal from an earlier term into the next one"},
	{1256, 15000, "a leader's log starts above the log start of the other replicas"},
	{407, 15000, "compacted remnants of records that one unclean election abandoned and another restored"},
	{219, 15000, "a delayed registration from a previous disk, followed by one from the current disk"},
	{2793, 20000, "a replica was elected during its rebuild, having been told of tombstones beyond its log end"},
	{3027942801, 5000, "a replica started its rebuild from one leader, and continued from another that had removed fewer tombstones"},
	{3027938145, 5000, "compacted remnants of records that were abandoned and later restored"},
	{3027944129, 5000, "the creation of a topic was requested twice"},
	{3605520120, 5000, "a topic was being deleted while an operator requested an election"},
	{772384, 5000, "compacted remnants of abandoned records, between the end offsets of the batches that replaced them"},
	{88213565, 5000, "a write was in flight during a power failure, after a flipped bit in the same log"},
	{83000671, 5000, "a message from a replica's previous incarnation arrived after the replica had been discarded"},
	{77000397, 5000, "a balanced election while the winner of an unclean election had not yet reported that it leads"},
	{292, 15000, "a balanced election in the same entry that activates the last queried replica"},
	{77000024, 5000, "messages were still in flight when all faults had ended"},
	{86000020, 5000, "deleted records reappeared with the next leader"},
	{86000100, 5000, "same as the previous seed"},
	{86000861, 5000, "same as the previous seed"},
	{2667458392, 5000, "a balanced election did not learn that a damaged replica was intact again"},
	{1138806068, 5000, "a replica kept records of an abandoned history below its leader's log start"},
	{2822551358, 5000, "a broker knew of a follower's newer incarnation, but could not pass that on to its leader replica"},
	{92003978, 5000, "a high watermark from before an unclean election was lowered by the first of two truncations"},
	{92003979, 5000, "a log starts inside a compacted remnant, and a power failure removed its tail"},
	{91005015, 5000, "a flipped bit in a compaction's output before it replaced the segments"},
	{92502254, 5000, "a flipped bit in the newest checkpoint slot, until a power failure restored its earlier contents"},
	{92507554, 5000, "a broker compacted a replica of a deleted topic before learning of the deletion"},
	{3459700842, 5000, "a flipped bit in the synced checkpoint slot, after which a power failure lost the other slot"},
	{95002809, 5000, "a flipped bit in one replica while another had lost records and not yet reported that"},
	{83005840, 5000, "one unclean election abandoned records and another restored them, after they had caused compaction"},
	{3117354849, 5000, "a log compacted because of records that were later abandoned was read again and elected"},
	{84002240, 20000, "a leader was unavailable from its election onward, and missed the deletions in the meantime"},
	{84001061, 20000, "same as the previous seed"},
	{95010019, 5000, "a flipped bit in the newest checkpoint slot, while the other slot predated a compaction"},
	{3408113641, 5000, "a batch was resent just after its other replicas were discarded"},
	{1644831705, 5000, "an unclean election of a replica with a flipped bit"},
	{701031, 5000, "a log was truncated and then found a flipped bit"},
	{599143588, 5000, "a power failure restores a corrupt checkpoint slot two restarts later"},
	{1412904014, 5000, "a corrupt checkpoint slot lets a later segment fault truncate the log, and a power failure restores the slot"},
	{1412802133, 5000, "a stale recovery point from before a reset is copied into a new checkpoint slot"},
	{2885777751, 5000, "a delayed crash happened after all faults had ended"},
	{580135673, 5000, "a paused controller fenced every broker just before the final unclean election"},
	{580236271, 5000, "an observer update erased the leader of a new voter, which then never found the controller"},
	{101790225, 5000, "a consumer noticed a lossy election two leaders later, and asked the first of them"},
	{961003505, 5000, "a controller began an election just before the rolled-back broker registered again"},
}

// A simulator runs seeds with or without conditional requests, blackouts, address faults, link
// faults and full disks, which [Options] does not offer.
type simulator struct {
	conditional bool
	counts      conditionalCounts // sum over all runs

	blackouts         bool
	survivorElections int // sum over all runs

	addresses      bool
	identityCounts identityCounts // sum over all runs

	links      bool
	linkCounts linkCounts // sum over all runs

	fullDisks       bool
	admissionCounts admissionCounts // sum over all runs

	unmonitored bool // no seed monitors its links, which keeps the runs of the large seeds that tests name
}

func simulatorFromFlags() simulator {
	return simulator{
		conditional: *conditionalFlag, blackouts: *blackoutsFlag, addresses: *addressesFlag, links: *linksFlag,
		fullDisks: *fullDisksFlag, unmonitored: *unmonitoredFlag,
	}
}

// replayCommand returns a command for the root of the repository that repeats a run, and prints its events.
func (s *simulator) replayCommand(opt Options) string {
	command := fmt.Sprintf("SAMSA_FIRST_SEED=%d go test -C replica/internal/replicatest -run SimulatedCluster -story -events=%d", opt.Seed, opt.Events)
	flags := map[string]bool{
		"journal": opt.Journal, "transactions": opt.Transactions, "conditional": s.conditional,
		"blackouts": s.blackouts, "addresses": s.addresses, "links": s.links, "fulldisks": s.fullDisks, "unmonitored": s.unmonitored,
	}
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		if flags[name] {
			command += " -" + name
		}
	}
	return command
}

func TestReplayCommandHasTheFlagsOfItsRun(t *testing.T) {
	const common = "SAMSA_FIRST_SEED=7 go test -C replica/internal/replicatest -run SimulatedCluster -story -events=50"
	require.Equal(t, common, new(simulator).replayCommand(Options{Seed: 7, Events: 50}))

	all := simulator{conditional: true, blackouts: true, addresses: true, links: true, fullDisks: true, unmonitored: true}
	command := all.replayCommand(Options{Seed: 7, Events: 50, Journal: true, Transactions: true})
	require.Equal(t, common+" -addresses -blackouts -conditional -fulldisks -journal -links -transactions -unmonitored", command)
	for name := range strings.FieldsSeq(strings.TrimPrefix(command, common)) {
		require.NotNil(t, flag.Lookup(name[1:]), name)
	}
}

// run runs one seed, and also seeds the global randomness that raft uses. Tests that call it
// therefore cannot be parallel.
func (s *simulator) run(t *testing.T, opt Options) Result {
	t.Helper()
	if s.links && (s.addresses || s.blackouts) {
		t.Fatal("-links cannot be combined with -addresses or -blackouts")
	}
	if s.conditional && opt.Transactions {
		t.Fatal("-conditional and -transactions cannot be combined")
	}
	cryptotest.SetGlobalRandom(t, opt.Seed)
	w := newWorld(opt)
	if s.unmonitored {
		w.config.monitorsLinks = false
	}
	if s.conditional {
		w.enableConditionalRequests()
	}
	if s.blackouts {
		w.enableBlackouts()
	}
	if s.addresses {
		w.enableAddressFaults()
	}
	if s.links {
		w.enableLinkFaults()
	}
	if s.fullDisks {
		w.enableFullDisks()
	}
	w.run()
	s.admissionCounts.add(w.checker.admissionCounts)
	s.linkCounts.add(w.checker.linkCounts)
	s.identityCounts.add(w.identityCounts)
	s.survivorElections += w.checker.survivorElections
	s.counts.add(w.checker.conditionalCounts)
	return w.result()
}

// TestSimulatedClusterKeepsInvariantsUnderFaults runs the regression seeds and a range of other
// seeds, none of which may violate an invariant. Every twentieth seed of the range runs twice and
// must produce the same trace. Three in four use the journal. One in five also runs with
// transactions, and one in ten each with conditional requests, blackouts, address faults, link faults and
// full disks.
func TestSimulatedClusterKeepsInvariantsUnderFaults(t *testing.T) {
	sim := simulatorFromFlags()
	first, n := sample.SeedRange(t, 1, defaultSeeds)
	if *printEventsFlag {
		opt := Options{Seed: first, Events: *eventsFlag, Journal: *journalFlag, Transactions: *transactionsFlag}
		opt.Story = func(line string) { fmt.Println(line) }
		r := sim.run(t, opt)
		t.Logf("seed %d: %d events in %v of the cluster's time, %d faults, %+v, hash %x", r.Seed, r.Events, r.Virtual, len(r.Faults), r.Counts, r.Hash)
		if r.Err != nil {
			sim.reportFailure(t, opt, r)
		}
		return
	}
	regressions := regressionSeeds
	if !sample.HasSeedCount() { // a plain run plays only the newest ones
		regressions = regressions[len(regressions)-sample.Of(len(regressions)):]
	}
	if *transactionsFlag || *conditionalFlag || *blackoutsFlag || *addressesFlag || *linksFlag || *fullDisksFlag {
		regressions = nil
	}
	sim.unmonitored = true
	for _, s := range regressions {
		opt := Options{Seed: s.seed, Events: s.events}
		if r := sim.run(t, opt); r.Err != nil {
			sim.reportFailure(t, opt, r)
		}
	}
	if testing.Short() {
		n = min(n, 20)
	}
	runSeedRange(t, first, uint64(n))
}

// In this run, an unclean election picks a follower that knows a marker to be committed, but has
// not flushed it.
func TestUncleanLeaderMayUseAnUnflushedMarker(t *testing.T) {
	sample.Heavy(t)
	opt := Options{Seed: 2828671190, Events: 20000, Transactions: true}
	sim := simulator{unmonitored: true}
	if r := sim.run(t, opt); r.Err != nil {
		sim.reportFailure(t, opt, r)
	}
}

// In this run, the candidate of an unclean election has stale metadata, and the deposed leader tells
// it to discard its log.
func TestUncleanLeaderKeepsTheLogThatItReported(t *testing.T) {
	opt := Options{Seed: 1573774531, Events: 5000, Journal: true}
	sim := simulator{unmonitored: true}
	if r := sim.run(t, opt); r.Err != nil {
		sim.reportFailure(t, opt, r)
	}
}

// In this run, a v1 client's late Join follows its commit, a rival aborts that empty transaction, and
// the client repeats its End.
func TestLateJoinMayHideTheVerdictFromV1Client(t *testing.T) {
	opt := Options{Seed: 708952555, Events: 5000, Journal: true, Transactions: true}
	sim := simulator{unmonitored: true}
	if r := sim.run(t, opt); r.Err != nil {
		sim.reportFailure(t, opt, r)
	}
}

// In this run, a probe succeeds between two faults of all links, and the probes of other links fail in both.
func TestSuccessfulProbeBetweenTwoFaultsMovesNoLeader(t *testing.T) {
	sample.Heavy(t)
	opt := Options{Seed: 772006107, Events: 5000, Journal: true}
	sim := simulator{links: true}
	if r := sim.run(t, opt); r.Err != nil {
		sim.reportFailure(t, opt, r)
	}
}

// In this run, a stopping leader adds a member of LastKnownELR to its ISR, and that change also elects the member.
func TestHandoverToANewISRMemberIsNoSurvivorElection(t *testing.T) {
	opt := Options{Seed: 880019541, Events: 5000, Journal: true}
	sim := simulator{blackouts: true}
	if r := sim.run(t, opt); r.Err != nil {
		sim.reportFailure(t, opt, r)
	}
}

func runSeedRange(t *testing.T, first, n uint64) {
	started := time.Now()
	var total Counts
	plain, conditional, blackouts := &simulator{}, &simulator{conditional: true}, &simulator{blackouts: true}
	addresses, withAddresses := &simulator{addresses: true}, 0
	links, withLinks := &simulator{links: true}, 0
	fullDisks, withFullDisks := &simulator{fullDisks: true}, 0
	played, withTransactions, withConditions, withBlackouts, sum := 0, 0, 0, 0, 0
	play := func(sim *simulator, opt Options) {
		r := sim.run(t, opt)
		if r.Err != nil {
			sim.reportFailure(t, opt, r)
			return
		}
		if opt.Seed%20 == 0 {
			if rerun := sim.run(t, opt); rerun.Hash != r.Hash {
				t.Errorf("seed %d: a second run produced a different trace\nreplay: %s", opt.Seed, sim.replayCommand(opt))
			}
		}
		played++
		withTransactions += boolToInt(opt.Transactions)
		withConditions += boolToInt(sim.conditional)
		withBlackouts += boolToInt(sim.blackouts)
		withAddresses += boolToInt(sim.addresses)
		withLinks += boolToInt(sim.links)
		withFullDisks += boolToInt(sim.fullDisks)
		sum += r.Events
		total.add(r.Counts)
	}
	for seed := first; seed < first+n && (*timeLimitFlag == 0 || time.Since(started) < *timeLimitFlag); seed++ {
		opt := Options{Seed: seed, Events: *eventsFlag, Journal: seed%4 != 2}
		allKinds := !*transactionsFlag && !*conditionalFlag && !*blackoutsFlag && !*addressesFlag && !*linksFlag && !*fullDisksFlag
		if allKinds {
			play(plain, opt)
		}
		if *conditionalFlag || allKinds && seed%10 == 0 {
			play(conditional, opt)
		}
		if *blackoutsFlag || allKinds && seed%10 == 1 {
			play(blackouts, opt)
		}
		if *addressesFlag || (allKinds && seed%10 == 3) {
			opt := opt
			opt.Transactions = seed%7 == 0
			play(addresses, opt)
		}
		if *linksFlag || (allKinds && seed%10 == 7) {
			opt := opt
			opt.Transactions = seed%7 == 0
			play(links, opt)
		}
		if *fullDisksFlag || (allKinds && seed%10 == 9) {
			opt := opt
			opt.Transactions = seed%3 == 0
			play(fullDisks, opt)
		}
		if *transactionsFlag || allKinds && seed%5 == 0 {
			opt.Transactions = true
			play(plain, opt)
		}
	}
	t.Logf("%d runs with blackouts: %d elections among survivors", withBlackouts, blackouts.survivorElections)
	if withBlackouts > 200 && blackouts.survivorElections == 0 {
		t.Error("the runs with blackouts exercised too little")
	}
	a := addresses.identityCounts
	t.Logf("%d runs with address faults: %+v", withAddresses, a)
	if withAddresses > 100 && (min(a.moves, a.unrelatedClusters, a.rejected, a.declinedInvitations) == 0 || 4*a.copies < withAddresses) {
		t.Error("the runs with address faults exercised too little")
	}
	l := links.linkCounts
	t.Logf("%d runs with link faults: %+v", withLinks, l)
	if withLinks > 90 && (!l.coversAllRules() || 3*l.livePartitions < withLinks) {
		t.Error("the runs with link faults exercised too little")
	}
	d := fullDisks.admissionCounts
	t.Logf("%d runs with full disks: %+v", withFullDisks, d)
	if withFullDisks > 90 && min(d.admitted, d.byShare, d.refused, d.forFollowers) == 0 {
		t.Error("the runs with full disks exercised too little")
	}
	c := conditional.counts
	t.Logf("%d runs with conditional requests: %+v", withConditions, c)
	if withConditions > 100 && min(slices.Min(c.outcomes[:]), c.retriesRecognized, c.removalsAdmitted, c.removalsRefused) == 0 {
		t.Error("the runs with conditional requests exercised too little")
	}
	if withTransactions > 20 && (total.TransactionsCommitted < 3*withTransactions || total.TransactionsAborted < withTransactions || total.CoordinatorTerms < 2*withTransactions || total.ReadAhead == 0) {
		t.Errorf("the %d runs with transactions exercised too little: %+v", withTransactions, total)
	}
	t.Logf("%d runs, %d with transactions, %d events, %.0f a second: %+v", played, withTransactions, sum, float64(sum)/time.Since(started).Seconds(), total)
	if played-withLinks > 100 && (total.Acked < 20*played || total.Epochs < played || total.Crashes < played || 10*total.RunsEndedEarly > played ||
		10*total.Promotions < played || total.VoterRequests == 0 || total.Takeovers == 0) {
		t.Errorf("the seeds exercised too little: %+v", total)
	}
}

func (c *conditionalCounts) add(o conditionalCounts) {
	for outcome, n := range o.outcomes {
		c.outcomes[outcome] += n
	}
	c.retriesRecognized += o.retriesRecognized
	c.removalsAdmitted += o.removalsAdmitted
	c.removalsRefused += o.removalsRefused
}

func (c *identityCounts) add(o identityCounts) {
	c.moves += o.moves
	c.unrelatedClusters += o.unrelatedClusters
	c.copies += o.copies
	c.rejected += o.rejected
	c.declinedInvitations += o.declinedInvitations
	for g, n := range o.unprotected {
		c.unprotected[g] += n
	}
}

func (c *linkCounts) add(o linkCounts) {
	c.probes += o.probes
	c.replacedLeaders += o.replacedLeaders
	c.stepDowns += o.stepDowns
	c.cutOffBrokers += o.cutOffBrokers
	c.livePartitions += o.livePartitions
	c.excusedPartitions += o.excusedPartitions
	c.lostProbes += o.lostProbes
	c.lostFetchResponses += o.lostFetchResponses
	c.lostQuorumMessages += o.lostQuorumMessages
}

// coversAllRules reports whether the runs have applied rules C31, C32 and N7, and have lost each kind of large message.
func (c *linkCounts) coversAllRules() bool {
	return min(c.replacedLeaders, c.stepDowns, c.cutOffBrokers, c.lostProbes, c.lostFetchResponses, c.lostQuorumMessages) > 0
}

func (c *Counts) add(o Counts) {
	c.Acked += o.Acked
	c.Refused += o.Refused
	c.Unknown += o.Unknown
	c.Read += o.Read
	c.Epochs += o.Epochs
	c.Crashes += o.Crashes
	c.Committed += o.Committed
	c.Wishes += o.Wishes
	c.Removed += o.Removed
	c.Unclean += o.Unclean
	c.Balanced += o.Balanced
	c.Settled += o.Settled
	c.Deleted += o.Deleted
	c.Cold += o.Cold
	c.Deferring += o.Deferring
	c.Compacted += o.Compacted
	c.Anew += o.Anew
	c.DisksRolledBack += o.DisksRolledBack
	c.IncompleteReplicas += o.IncompleteReplicas
	c.RunsEndedEarly += o.RunsEndedEarly
	c.Promotions += o.Promotions
	c.VoterRequests += o.VoterRequests
	c.Takeovers += o.Takeovers
	c.TransactionsCommitted += o.TransactionsCommitted
	c.TransactionsAborted += o.TransactionsAborted
	c.CoordinatorTerms += o.CoordinatorTerms
	c.Orphans += o.Orphans
	c.ReadAhead += o.ReadAhead
}

// reportFailure shrinks a failed seed, and reports the remaining faults and the end of the trace.
func (s *simulator) reportFailure(t *testing.T, opt Options, r Result) {
	t.Helper()
	first := r.Err
	r = Shrink(opt, r, 200, func(o Options) Result { return s.run(t, o) })
	var b strings.Builder
	for _, f := range r.Faults {
		if !f.Spared {
			fmt.Fprintf(&b, "  %v\n", f)
		}
	}
	t.Errorf("seed %d breaks %v\nafter shrinking it breaks %v, with these faults:\n%send of that trace:\n%s\nreplay: %s",
		opt.Seed, first, r.Err, b.String(), strings.Join(r.Trace[max(0, len(r.Trace)-40):], "\n"), s.replayCommand(opt))
}

var hashFileFlag = flag.String("hashes", "", "write the trace hash of each seed to this file")

// TestTraceHashesAreWrittenForEachSeed writes one line per seed, with its event count, trace hash
// and violation. A refactoring must leave every line unchanged.
func TestTraceHashesAreWrittenForEachSeed(t *testing.T) {
	if *hashFileFlag == "" {
		t.Skip("-hashes names no file")
	}
	file, err := os.Create(*hashFileFlag)
	if err != nil {
		t.Fatal(err)
	}
	sim := simulatorFromFlags()
	out := bufio.NewWriter(file)
	first, n := sample.SeedRange(t, 1, defaultSeeds)
	for seed := first; seed < first+uint64(n); seed++ {
		r := sim.run(t, Options{Seed: seed, Events: *eventsFlag, Transactions: *transactionsFlag})
		fmt.Fprintf(out, "%d %d %x %v\n", r.Seed, r.Events, r.Hash, r.Err)
	}
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}
