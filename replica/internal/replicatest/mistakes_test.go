package replicatest

import (
	"slices"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var injectedBugSuite = overlay.Suite{
	Bugs: injectedBugs,
	Common: slices.Concat(
		// The state machines' own checks would detect a bug from internal state. It must be detected by
		// its observable effects.
		overlay.Replace("replica/internal/replicatest/check_replication.go", "if err != nil {\n\t\to.w.reportViolation(\"R\"", "if false {\n\t\to.w.reportViolation(\"R\""),
		overlay.Replace("replica/internal/replicatest/replica_host.go", "type replicaCallbacks struct{ c *simReplica }", "@; var stopLying = map[*simReplica]func(){}"),
	),
	Search: bugSearch,
	Seeds:  seedsPerBug,
}

// injectedBugs holds bugs that another system has had, named by their upstream issue or KIP, and
// bugs that this design could easily have. Random seeds may miss those without a seed, because another
// mechanism masks them or their preconditions seldom coincide.
var injectedBugs = []overlay.Bug{
	// A follower in a new epoch truncates to its own high watermark instead of comparing epochs.
	{Name: "KIP-101", Seed: 1, Edits: overlay.Replace("replica/follower_fetch.go",
		"	switch in.Answer.Code {\n	case partition.OK:\n",
		"\tif f.lastEpoch < f.state.Epoch && f.highWatermark < f.logEnd {\n\t\treturn f.truncate(now, f.highWatermark, in.Answer)\n\t}\n\tswitch in.Answer.Code {\n\tcase partition.OK:\n")},
	// The leader compares only offsets, and misses a follower whose last epoch it does not have.
	{Name: "KIP-279", Seed: 1572, Edits: overlay.Replace("replica/leader_fetch.go",
		"case in.LogEpoch < last || in.LogEnd < fetch:", "case in.LogEnd < fetch:")},
	// A follower accepts a response to a fetch from another leader epoch.
	{Name: "KIP-320", Test: "FollowerIgnoresResponsesFromOldEpochs", Edits: overlay.Replace("replica/follower_fetch.go",
		"in.Request.Epoch != f.state.Epoch || ", "")},
	// The leader accepts a fetch from an earlier leader epoch.
	{Name: "KIP-320 acks", Test: "LeaderIgnoresAcksFromOldEpochs", Edits: overlay.Replace("replica/leader_fetch.go",
		"case in.Partition.Epoch < l.state.Epoch:", "case false:")},
	// A follower joins the ISR as soon as it reaches the high watermark, which may be below the
	// start of the epoch.
	{Name: "KAFKA-7128", Seed: 3, Edits: overlay.Replace("replica/isr.go",
		" && l.recentlyCaughtUp(p, now) && p.ackedOffset >= max(l.highWatermark, l.epochStartOffset) && p.logStart >= l.firstUndeletedOffset()", " && p.ackedOffset >= l.highWatermark")},
	// A new leader does not record its epoch in the log until it appends a batch.
	{Name: "KAFKA-7415", Test: "NewLeaderRecordsEpochInLog", Edits: overlay.Replace("replica/internal/local/replica.go",
		"err := r.Log.BeginEpoch(a.State.Epoch)", "err := error(nil)")},
	// A follower skips a truncation to its own log end, and so keeps an epoch that has no records.
	{Name: "KAFKA-10706", Seed: 29, Edits: overlay.Replace("replica/follower_fetch.go",
		"	out := Output{Truncate: &offset, ", "\tif offset == f.logEnd {\n\t\treturn Output{Delay: f.backOff(now)}\n\t}\n\tout := Output{Truncate: &offset, ")},
	// The leader counts the offset of a diverging fetch as an ack.
	{Name: "KAFKA-13141", Seed: 30, Edits: overlay.Replace("replica/leader_fetch.go",
		"		return v\n	}\n	v.Read = ",
		"\t\tif v.Diverging {\n\t\t\tp.recordAck(now, min(in.Partition.Fetch, in.Partition.Ack, l.logEnd), l.logEnd)\n\t\t}\n\t\treturn v\n\t}\n\tv.Read = ")},
	// A follower takes the high watermark from a diverging response before it has truncated.
	{Name: "KAFKA-14704", Seed: 30, Edits: overlay.Replace("replica/follower_fetch.go",
		"	if in.Answer.Diverging {\n",
		"\tif high := min(in.Answer.HighWatermark, f.logEnd); in.Answer.Diverging && high > f.highWatermark {\n\t\tf.highWatermark = high\n\t\treturn Output{Delay: f.backOff(now)}\n\t}\n\tif in.Answer.Diverging {\n")},
	// A follower that resets its log leaves its high watermark below the new log start.
	{Name: "KAFKA-9491", Seed: 9, Edits: slices.Concat(
		overlay.Replace("replica/follower_fetch.go", "	f.highWatermark = start\n", ""),
		overlay.Replace("replica/follower.go", "\tf.highWatermark = min(max(f.highWatermark, f.logStart), f.logEnd)\n\treturn out\n", "	return out\n"),
	)},
	// The high watermark does not wait for a follower that is only proposed for the ISR.
	{Name: "KIP-497", Seed: 1, Edits: overlay.Replace("replica/progress.go",
		"return p.inISR || p.inProposedISR", "return p.inISR")},
	// Neither the leader nor the controller checks the broker epoch of a new ISR member.
	{Name: "KIP-903", Seed: 450, Edits: slices.Concat(
		overlay.Replace("partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case false && ok && b.Fenced:"),
		overlay.Replace("replica/control/alter_partition.go", "return b.Epoch == m.Epoch || ", "return true || "),
		ignoreFollowerBrokerEpochEdits,
	)},
	// The leader proposes a follower with the broker epoch from the metadata instead of the one
	// from its fetch.
	{Name: "KAFKA-15221", Seed: 519, Edits: slices.Concat(
		overlay.Replace("replica/progress.go", "partition.Member{ID: p.id, Epoch: p.brokerEpoch}", "partition.Member{ID: p.id, Epoch: p.registeredBrokerEpoch}"),
		ignoreFollowerBrokerEpochEdits,
	)},
	// The high watermark advances although the ISR is smaller than MinISR.
	{Name: "KIP-966", Seed: 6, Edits: overlay.Replace("replica/leader.go",
		"return len(l.state.ISR) >= l.effectiveMinISR() && ", "return true || ")},
	// A change of MinISR does not clear the ELR.
	{Name: "KAFKA-16540", Seed: 60, Test: "ChangingMinISRClearsELR", Edits: overlay.Replace("partition/elect.go",
		"	next.ELR = nil\n	if len(s.ISR) >= s.effectiveMinISR(minISR) {", "	if len(s.ISR) >= s.effectiveMinISR(minISR) {")},
	// A fenced broker can be elected.
	{Name: "KAFKA-19522", Seed: 2641, Edits: slices.Concat(
		overlay.Replace("partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case !ok || b.Epoch != m.Epoch:"),
		overlay.Replace("partition/elect.go", "slices.Contains(candidates, id) && active(id)", "slices.Contains(candidates, id)"),
	)},
	// The leader epoch checkpoint is never synced.
	{Name: "KAFKA-16541", Seed: 1, Edits: overlay.Replace("replica/internal/replicatest/broker.go",
		"	p, err := openBrokerProcess(b)\n", "	b.disk.Lie(\"leader-epoch*\")\n	p, err := openBrokerProcess(b)\n")},
	// A follower continues its log although the leader has removed tombstones that it has not seen.
	{Name: "Redpanda 2026-06", Seed: 36, Edits: overlay.Replace("replica/assignment.go",
		"return from < removed && seen < removed", "return false")},
	// The leader accepts a fetch that a newer one has overtaken.
	{Name: "stale ack", Seed: 519, Test: "LeaderIgnoresReorderedAcks", Edits: overlay.Replace("replica/progress.go",
		"return !p.hasFetched || broker > p.brokerEpoch", "return true || broker > p.brokerEpoch")},
	// An ISR change is applied although a new member has since been fenced or has registered again.
	{Name: "fence races ISR", Seed: 780, Test: "MetadataRejectsISRChangeWithStaleBrokerEpoch", Edits: slices.Concat(
		overlay.Replace("partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case false && ok && b.Fenced:"),
		overlay.Replace("replica/control/alter_partition.go", "return b.Epoch == m.Epoch || ", "return true || "),
	)},
	// A truncation is not synced, so a power failure can undo it.
	{Name: "cut comes back", Seed: 169, Edits: slices.Concat(
		overlay.Replace("replica/internal/replicatest/replica_host.go", "	c.model.truncatingTo = &truncateTo\n", "	c.model.truncatingTo = &truncateTo\n	stopLying[c] = c.p.broker.disk.Lie(\"\")\n"),
		overlay.Replace("replica/internal/replicatest/replica_host.go", "	c.resetting = false\n", "	c.resetting = false\n	if end := stopLying[c]; end != nil {\n		end()\n		delete(stopLying, c)\n	}\n"),
	)},
	// A restarted broker does not detect or report the loss of flushed records.
	{Name: "flushed end unknown", Seed: 5, Edits: slices.Concat(
		overlay.Replace("replica/assignment.go", "return lost || !clean", "return !clean"),
		overlay.Replace("replica/internal/replicatest/process.go", "	var err error\n	p.dir, err = datadir.Open", "	p.resetFlushedCheckpoints()\n	var err error\n	p.dir, err = datadir.Open"),
	)},
	// Every unclean shutdown makes replicas suspect, and the controller never elects among suspect
	// replicas.
	{Name: "all stop at once", Seed: 6, Edits: slices.Concat(
		overlay.Replace("replica/control/unclean_recovery.go", "	damaged := slices.ContainsFunc(rec.candidates", "	if true {\n		return partition.NoBroker, false\n	}\n	damaged := slices.ContainsFunc(rec.candidates"),
		overlay.Replace("replica/control/broker.go", "!clean && topic.Config.Durability != partition.Synced", "!clean"),
		overlay.Replace("replica/control/broker.go", "topic, _ := p.controller.table.TopicByID(id.Topic)\n\t\tif wiped", "if wiped"),
	)},
	// The controller does not remove inactive brokers from the ISR when it reconciles a partition.
	{Name: "no rescan", Seed: 4, Edits: overlay.Replace("replica/control/partition.go",
		"isr := p.retainedISR(id, s)", "isr := s.ISR")},
	// The controller sends every response to the sender of the first pending request.
	{Name: "answers go to one caller", Seed: 1, Edits: overlay.Replace("replica/control/plan.go",
		"Reply{r.respond, resp}", "Reply{p.controller.pendingRequests[0].respond, resp}")},
	// A delayed request does not notice that the leader's role has ended.
	{Name: "request outlives its role", Seed: 1, Edits: slices.Concat(
		overlay.Replace("replica/internal/local/role.go", ":= r.Role() == in,", ":= true,"),
		overlay.Replace("replica/internal/local/fetch_response.go", "return p.Replica.Role() == p.Role", "return true"),
	)},
	// A broker uses a broker epoch below the one that its registration returned.
	{Name: "heartbeats of an earlier epoch", Seed: 1, Edits: overlay.Replace("replica/internal/member/member.go",
		"m.duplicateIDReported = epoch,", "m.duplicateIDReported = epoch - 1,")},
	// A replica that is still catching up reports its log end as trustworthy.
	{Name: "new copy speaks", Seed: 45, Test: "NewReplicaIsReportedAsDamagedInElections", Edits: slices.Concat(
		overlay.Replace("replica/internal/roles/log_end.go", "f.Behind || f.Damage != nil", "f.Damage != nil"),
		overlay.Replace("replica/internal/roles/log_end.go", "rep.Behind.Load() || rep.Health.Damage() != nil", "rep.Health.Damage() != nil"),
	)},
	// A newly created replica is never labelled as behind.
	{Name: "new copy counts as complete", Seed: 144, Edits: overlay.Replace("replica/datadir/replica.go",
		"Behind: !d.newReplicaIsComplete(a.State)", "Behind: false")},
	// The replacement of a discarded replica is not labelled as behind.
	{Name: "discarded copy speaks", Test: "DiscardedReplicaIsReportedAsDamagedInElections", Edits: overlay.Replace("replica/datadir/replica.go",
		"f.Label = Label{ID: id, Topic: topic, Behind: true, Since: f.Since}", "f.Label = Label{ID: id, Topic: topic, Since: f.Since}")},
	// A replica whose directory has disappeared is not reported as suspect.
	{Name: "missing copy is not suspect", Seed: 1, Edits: overlay.Replace("replica/datadir/dir.go",
		"Suspect: true, Missing: true", "Missing: true")},
	// A damaged replica is discarded before it has left the ISR and the ELR.
	{Name: "discard first", Seed: 39, Edits: overlay.Replace("replica/discard.go",
		"st, complete := a.State, a.InISROrELR(self)", "st, complete := a.State, false\n	lastRoleEpoch = log.NoEpoch")},
	// A damaged replica is discarded without waiting for a new leader epoch.
	{Name: "discard within the epoch", Seed: 756, Edits: slices.Concat(
		overlay.Replace("replica/discard.go", "st, complete := a.State, a.InISROrELR(self)", "st, complete := a.State, a.InISROrELR(self)\n	lastRoleEpoch = log.NoEpoch"),
		overlay.Replace("replica/control/discard.go", "case s.Epoch > r.req.Epoch && ", "case "),
		overlay.Replace("partition/elect.go", "discards := len(c.Discard) > 0", "discards := false"),
	)},
	// A replica of a compacted topic is not rebuilt after a lossy election.
	{Name: "old copies stay", Seed: 2258, Edits: overlay.Replace("replica/discard.go",
		"return a.Registered && since < a.State.LossyEpoch && !a.InISROrELR(self)", "return false")},
	// A failed member stays electable although the others have responded, and may commit without it.
	{Name: "failed member stays electable", Seed: 19, Edits: overlay.Replace("replica/control/partition.go",
		"	p.changePartition(id, next, added)\n	return true\n",
		"	if p.hasDisjointMinISRs(id, s) && len(next.ISR) >= p.minISR(id) {\n"+
			"		next.ELR = filterBrokers(s.ISR, func(b partition.BrokerID) bool { return p.mayReturnComplete(id, b) && !slices.Contains(next.ISR, b) })\n	}\n@")},
	// A registration that has waited for its broker to leave the ISR keeps the suspect replicas in the ELR.
	{Name: "waiting clears suspicion", Seed: 36, Edits: overlay.Replace("replica/control/broker.go",
		"!ok || !slices.Contains(s.ISR, old.ID) && !slices.Contains(s.ELR, old.ID) {",
		"!ok || !slices.Contains(s.ISR, old.ID) && (!slices.Contains(s.ELR, old.ID) || p.hasDisjointMinISRs(id, s) && p.controller.isSynced(id)) {")},
	// The controller elects from the ELR without comparing log ends.
	{Name: "old directory leads", Seed: 120, Edits: overlay.Replace("replica/control/elr.go",
		"return fromELR && ", "return false && fromELR && ")},
	// A follower treats records as committed although a lossy election has abandoned them.
	{Name: "watermark outlives a loss", Seed: 150, Edits: overlay.Replace("replica/internal/local/high_watermark.go",
		"epoch < r.State.LossyEpoch", "epoch < 0")},
	// A voter's raft state file is never synced.
	{Name: "vote is not durable", Seed: 1, Edits: overlay.Replace("replica/internal/replicatest/broker.go",
		"	p, err := openBrokerProcess(b)\n", "	b.disk.Lie(\"quorum-state*\")\n	p, err := openBrokerProcess(b)\n")},
	// The leader does not recognize a retried batch as a duplicate.
	{Name: "no producer is known", Seed: 4, Edits: overlay.Replace("replica/internal/local/append.go",
		"	if known {\n", "	if known = false; known {\n")},
	// The log accepts any first sequence number from an unknown producer.
	{Name: "KAFKA-15591", Seed: 24, Edits: overlay.Replace("log/producer_state.go",
		"	case b.BaseSequence() == 0:\n", "	case true:\n")},
	// A retried batch is acknowledged before the original is committed.
	{Name: "repetition acknowledged too early", Seed: 4, Edits: overlay.Replace("replica/internal/local/append.go",
		"End: first + log.Offset(b.Count()), Known: true", "End: 0, Known: true")},
	// Only one recent batch per producer is restored from a producer snapshot.
	{Name: "snapshot without the last batches", Seed: 162, Edits: overlay.Replace("log/producer_snapshot.go",
		"\treturn decodeProducerSnapshot(b, at)\n}\n", "\tt, err := decodeProducerSnapshot(b, at)\n\tif err == nil {\n\t\tfor i := range t.entries {\n\t\t\tt.entries[i].batchCount = min(t.entries[i].batchCount, 1)\n\t\t}\n\t}\n\treturn t, err\n}\n")},
	// A producer resends a batch under a new identity although an earlier attempt may have been
	// written.
	{Name: "librdkafka#4953", Seed: 670, Edits: overlay.Replace("partition/window/window.go",
		"case f.mayHaveBeenWritten, w.transactional:", "case w.transactional:")},
	// A voter with a replaced disk keeps its raft identity.
	{Name: "wiped voter keeps its name", Seed: 10, Edits: slices.Concat(
		overlay.Replace("replica/quorum/membership.go", "return m.ID == other.ID && m.Directory == other.Directory", "return m.ID == other.ID"),
		overlay.Replace("replica/quorum/state.go", "	copy(b[4:], directory[:])\n", ""),
		overlay.Replace("replica/internal/replicatest/faults_disk.go", "	b.isVoter = false\n	return true\n", "	return true\n"),
		overlay.Replace("replica/internal/replicatest/faults_disk.go", "		b.isVoter = false\n", ""),
	)},
	// A replacement is promoted before the old voter is removed, so its loss leaves two of four voters.
	{Name: "promotion before removal", Seed: 13, Edits: overlay.Replace("replica/quorum/replacement.go",
		"	if !ok {\n		return confChange{confChangePromoteLearner, m}, true", "	if ok || !ok {\n		return confChange{confChangePromoteLearner, m}, true")},
	// The removal of a voter overlooks the learner that is replacing it.
	{Name: "removal misses the learner", Seed: 10, Edits: overlay.Replace("replica/quorum/conf_change.go",
		"findMember(ms.members(), c.Remove)", "findMember(ms.voters, c.Remove)")},
	// A learner that has lost its disk is removed before its successor is added.
	{Name: "learner has no successor", Seed: 70, Edits: overlay.Replace("replica/quorum/replacement.go",
		" && v.membership.contains(registeredMember(b))", "")},
	// The leader gives a vote to any process that claims a voter's ID.
	{Name: "duplicate takes the vote", Seed: 11, Edits: overlay.Replace("replica/quorum/conf_change.go",
		"	if c, ok := view.nextAutomaticChange(); ok {\n",
		"\tfor _, m := range e.status.Strangers {\n\t\tview.brokers = append(slices.Clip(view.brokers), partition.Broker{ID: m.ID, Directory: m.Directory, Addr: m.Addr})\n\t}\n"+
			"\tif c, ok := view.nextAutomaticChange(); ok {\n")},
	// Leader balancing undoes an operator's transfer.
	{Name: "balancing ignores pins", Seed: 30, Edits: overlay.Replace("replica/control/balance.go",
		"desired := c.table.DesiredLeader(id)", "desired := s.Replicas[0]")},
	// A log's journal entries stay valid when it is truncated or compacted, so replay restores them.
	{Name: "journal outlives a cut", Seed: 622, Flags: "-journal", Edits: slices.Concat(
		overlay.Replace("log/journal.go", "	l.checkpoint.membership = journal.Membership{}\n", ""),
		overlay.Replace("log/journal.go", "	m.Leave()\n", ""),
	)},
	// A generation of the journal is reused before the segments are synced.
	{Name: "journal reused early", Seed: 19, Flags: "-journal", Edits: overlay.Replace("log/journal/checkpoint.go",
		"j.retiring, j.unsynced = j.unsynced, nil", "j.unsynced = nil")},
	// A log syncs its segment while its newest batches are still in the write buffer.
	{Name: "sync skips the write buffer", Seed: 5, Flags: "-journal", Edits: overlay.Replace("log/flush.go",
		"err := l.drainWriteBuffer(lateWriteShare)", "err := error(nil)")},
	// Readers see only the bytes that the segment file has.
	{Name: "reads skip the write buffer", Seed: 3, Flags: "-journal", Edits: overlay.Replace("log/write_buffer.go",
		"return &bufferedFile{File: s.file, log: l, segment: s}", "return s.file")},
	// A round reports its logs as flushed without having synced the frame.
	{Name: "round is not committed", Seed: 6, Flags: "-journal", Edits: overlay.Replace("log/journal/round.go",
		"j.commit(&r.frame)", "true, error(nil)")},
	// A conditional batch is appended although the log has passed its offset.
	{Name: "append behind a rival", Rules: "I41", Seed: 1, Flags: "-conditional", Edits: overlay.Replace("replica/internal/local/produce.go",
		"*p.ExpectedEnd != r.Log.End()", "*p.ExpectedEnd > r.Log.End()")},
	// The outcome of a conditional append rests on records whose commit has failed.
	{Name: "uncommitted conflict", Rules: "I42", Seed: 2, Flags: "-conditional", Edits: overlay.Replace("replica/internal/conditional/conditional.go",
		"code = partition.NotAvailable", "code = partition.OK")},
	// A conditional batch whose commit has timed out is reported as not written.
	{Name: "doubt reported as refusal", Rules: "I16", Seed: 25, Flags: "-conditional", Edits: overlay.Replace("replica/internal/conditional/conditional.go",
		"code != partition.OK && !a.appended()", "code != partition.OK")},
	// The retry of a stored conditional batch is reported as a conflict.
	{Name: "retry conflicts with itself", Rules: "I42", Seed: 1, Flags: "-conditional", Edits: overlay.Replace("replica/internal/conditional/conditional.go",
		"{Outcome: found.Outcome,", "{Outcome: max(found.Outcome, partition.AppendLost),")},
	// One running replica suffices for a reassignment to remove others.
	{Name: "one probe suffices", Rules: "I43", Seed: 4, Flags: "-conditional", Edits: overlay.Replace("replica/internal/confirm/confirm.go",
		"min(topic.Config.MinISR, len(remaining))", "min(1, len(remaining))")},
	// One silent replica blocks a reassignment, although MinISR others respond.
	{Name: "every probe must succeed", Rules: "I43", Seed: 46, Flags: "-conditional", Edits: overlay.Replace("replica/internal/confirm/confirm.go",
		"min(topic.Config.MinISR, len(remaining))", "len(remaining)")},
	// A broker's new process passes the probe for its dead predecessor.
	{Name: "successor passes the probe", Rules: "I43", Seed: 4, Flags: "-conditional", Edits: overlay.Replace("replica/internal/confirm/confirm.go",
		"return false, control.LinkBroken", "return true, control.LinkBroken")},
	// An idle controller sleeps through the end of a session.
	{Name: "late controller deadline", Rules: "I44", Seed: 1, Edits: overlay.Replace("replica/control/deadline.go",
		"next = end", "next = end.Add(time.Second)")},
	// A single suspect replica is elected after a power failure.
	{Name: "one survivor suffices", Rules: "I45", Seed: 1, Flags: "-blackouts", Edits: slices.Concat(
		overlay.Replace("replica/control/survivors.go", "p.isBrokerActive)) >= minSurvivors", "p.isBrokerActive)) >= 1"),
		overlay.Replace("replica/control/survivors.go", "len(intact.candidates) < minSurvivors", "len(intact.candidates) < 1"),
	)},
	// A readmitted replica wins by the epoch of a record that it wrote as a deposed leader.
	{Name: "highest epoch wins among survivors", Rules: "I2", Seed: 92, Flags: "-blackouts", Edits: overlay.Replace("replica/control/log_comparison.go",
		"if member == nil || ", "if true || member == nil || ")},
	// A leader proposes a follower whose label still says that it is behind.
	{Name: "joins before its label", Rules: "I47", Seed: 8, Edits: overlay.Replace("replica/isr.go", "if p.labelledBehind {", "if false {")},
	// A broker is unfenced before it has marked its list of replicas as complete.
	{Name: "unfenced before its list", Rules: "I47", Seed: 37, Edits: overlay.Replace("replica/internal/roles/roles.go",
		"r.replicaListPending.Store(!dir.IsComplete())", "")},
	// A new leader confirms a follower that has reached only its outdated high watermark.
	{Name: "confirmed at an old high watermark", Rules: "I48", Seed: 1, Edits: overlay.Replace("replica/leader_fetch.go",
		"req.Fetch >= max(l.highWatermark, l.epochStartOffset)", "req.Fetch >= l.highWatermark")},
	// A follower clears Behind while the confirmed records are only in the page cache.
	{Name: "caught up before the flush", Rules: "I48", Seed: 1, Edits: overlay.Replace("replica/internal/local/behind.go",
		"r.Log.Flushed() < r.label.confirmedEnd", "false")},
	// A broker ignores the cluster that a request names (rule A1).
	{Name: "any cluster will do", Rules: "I49", Seed: 6, Flags: "-addresses", Edits: overlay.Replace("replica/identity/check.go",
		"case namesCluster && hasCluster && s.Cluster != cluster:", "case false:")},
	// A broker ignores the broker ID that a request names (rule A1).
	{Name: "any broker will do", Test: "PreviousOwnerOfItsAddress", Edits: overlay.Replace("replica/identity/check.go",
		"case s.To != partition.NoBroker && s.To != id:", "case false:")},
	// A broker ignores the address that a request names, and so serves those for its copy (rule A1).
	{Name: "any address will do", Rules: "I49", Seed: 1, Flags: "-addresses", Edits: overlay.Replace("replica/identity/check.go",
		"case s.ToAddr != 0 && s.ToAddr != addr:", "case false:")},
	// A quorum message does not name the address to which it is sent (rule A1).
	{Name: "quorum names no address", Rules: "I49", Seed: 1, Flags: "-addresses", Edits: overlay.Replace("replica/identity/stamp.go",
		"		s.ToAddr = DigestOf(addr)\n", "")},
	// A message between brokers counts from any incarnation (rule A2).
	{Name: "any incarnation will do", Rules: "I50", Seed: 39, Edits: overlay.Replace("replica/identity/check.go",
		"	case RegisteredRun:\n", "	case RegisteredRun:\n		return Admitted\n")},
	// A leader serves a fetch in any broker epoch above the registered one (rule A3).
	{Name: "any later epoch will do", Rules: "I50", Seed: 13, Flags: "-addresses", Edits: overlay.Replace("replica/identity/check.go",
		"case epoch == registered.Epoch:", "case epoch >= registered.Epoch:")},
	// A voter handles the quorum messages of a copied directory (rule A4).
	{Name: "copy joins the quorum", Rules: "I51", Seed: 16, Flags: "-addresses", Edits: overlay.Replace("replica/identity/check.go",
		"if isCopy && !registered.Fenced", "if false && isCopy && !registered.Fenced")},
	// A copy uses the addresses that it has inherited (rule A5).
	{Name: "inherited addresses are used", Rules: "I52", Seed: 1, Flags: "-addresses", Edits: overlay.Replace("replica/identity/addresses.go",
		"if !a.moved || ", "if true || ")},
	// A copy unfences its brokers while those of the original are unfenced (rule A6).
	{Name: "unfenced beside the original", Rules: "I52", Seed: 1, Flags: "-addresses", Edits: overlay.Replace("replica/identity/addresses.go",
		"return senderFenced && awaited", "return false && senderFenced && awaited")},
	// A broker follows an invitation although it has its own voters (rule A7).
	{Name: "any invitation is followed", Rules: "I53", Seed: 8, Flags: "-addresses", Edits: overlay.Replace("replica/quorum/invitation.go",
		"case e.observer.ticksWithoutLeader >= delay:", "case delay > 0:")},
	// A copy never stops inviting the brokers of its original (rule A7).
	{Name: "invitations never stop", Rules: "I53", Seed: 8, Flags: "-addresses", Edits: overlay.Replace("replica/quorum/invitation.go",
		"declined.final = true", "declined.final = false")},
	// A broker that has stayed put during a move follows no invitation (rule A7).
	{Name: "no invitation is followed", Rules: "I15", Seed: 15, Flags: "-addresses", Edits: overlay.Replace("replica/quorum/invitation.go",
		"case e.observer.ticksWithoutLeader >= delay:", "case delay < 0:")},
	// A leader that its followers cannot reach keeps its partitions (rule C31).
	{Name: "cut-off leader stays", Rules: "I54", Seed: 9, Flags: "-links", Edits: overlay.Replace("replica/control/partition.go",
		"p.replaceCutOffLeader(id, s)", "")},
	// The balancer returns a partition to a leader that its followers cannot reach (rule C21).
	{Name: "balancing ignores links", Rules: "I54", Seed: 115, Flags: "-links", Edits: overlay.Replace("replica/control/balance.go",
		"!c.hasWorkingLinks(desired, s)", "false")},
	// A controller whose entries reach too few voters keeps its role (rule C32).
	{Name: "cut-off controller stays", Rules: "I54", Seed: 325, Flags: "-links", Edits: overlay.Replace("replica/control/connectivity.go",
		"|| age < minAge {", "|| true {")},
	// A broker that receives no metadata keeps its partitions and its lease (rule N7).
	{Name: "lease without metadata", Rules: "I54", Seed: 48, Flags: "-links", Edits: overlay.Replace("replica/connectivity/monitor.go",
		"return isStuck && ", "return false && isStuck && ")},
	// A cut-off leader is replaced by one that is no better off (rule N6).
	{Name: "any successor will do", Rules: "I55", Seed: 4, Flags: "-links", Edits: overlay.Replace("replica/connectivity/graph.go",
		"partition.NoBroker, required-1", "partition.NoBroker, 0")},
	// A link counts as working from its first successful probe, while other verdicts are outdated (rule N4).
	{Name: "first success is trusted", Rules: "I55", Seed: 4, Flags: "-links", Edits: overlay.Replace("replica/connectivity/monitor.go",
		" && !now.Before(l.trustedFrom)", "")},
	// New work takes some of the handlers' space.
	{Name: "late limit for new work", Rules: "I56", Seed: 19, Flags: "-fulldisks", Edits: overlay.Replace("replica/internal/diskadmission/table.go",
		"newWork:        {scope: leaderAndFollowers", "@, handlers: eighth")},
	// The output for a scheduler gets a quarter of the handlers' space instead of half.
	{Name: "early limit for queued output", Rules: "I56", Seed: 22, Flags: "-fulldisks", Edits: overlay.Replace("replica/internal/diskadmission/table.go",
		"handlers: half", "handlers: quarter")},
	// Dead letters may take all of the reserve that commits have.
	{Name: "late limit for dead letters", Rules: "I56", Seed: 3, Flags: "-fulldisks", Edits: overlay.Replace("replica/internal/diskadmission/table.go",
		"{reserve: eighth}", "{reserve: quarter}")},
}

// ignoreFollowerBrokerEpochEdits makes the leader ignore the broker epoch in fetch requests, as
// Kafka did before KIP-903.
var ignoreFollowerBrokerEpochEdits = slices.Concat(
	overlay.Replace("replica/progress.go", "return !p.hasFetched || broker > p.brokerEpoch", "return true || broker > p.brokerEpoch"),
	overlay.Replace("replica/progress.go", "if p.hasFetched && broker != p.brokerEpoch {", "if false {"),
	overlay.Replace("replica/progress.go", "p.ackedOffset != unknownOffset && p.brokerEpoch == p.registeredBrokerEpoch", "p.ackedOffset != unknownOffset"),
	overlay.Replace("replica/leader_fetch.go", "case in.BrokerEpoch < p.registeredBrokerEpoch:", "case false:"),
	overlay.Replace("replica/isr.go", "if p.hasFetched && p.brokerEpoch < p.registeredBrokerEpoch {", "if false {"),
)
