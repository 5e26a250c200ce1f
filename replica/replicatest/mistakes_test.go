package replicatest

// An injectedBug is a bug that another system has had, or that this design could easily have. It is
// a list of source edits that `go build -overlay` applies, so the files on disk stay unchanged.
type injectedBug struct {
	// name is the upstream issue or KIP number, or a short description. It is the bug's key in
	// testdata/mistakes.txt.
	name  string
	edits []sourceEdit
	// detectingTest, if set, names a test of this package that must fail with the bug, without the
	// "Test" prefix.
	detectingTest string
	// rarelyFoundBySeeds means that random seeds may miss the bug, because another mechanism masks
	// it or its preconditions seldom coincide. Such a bug must have a detectingTest.
	rarelyFoundBySeeds bool
	// inJournal means that the seeds must run with [Options.Journal].
	inJournal bool
}

// A sourceEdit replaces text that occurs exactly once in a file. It should match code rather than
// comments.
type sourceEdit struct{ file, old, new string }

// disableSelfChecksEdit disables the state machines' own invariant checks, which would detect a bug
// from internal state. An injected bug must be detected by its observable effects.
var disableSelfChecksEdit = sourceEdit{"replica/replicatest/check_replication.go", "	if err != nil {\n		o.w.reportViolation(\"R\"", "	if false {\n		o.w.reportViolation(\"R\""}

var injectedBugs = []injectedBug{
	// A follower in a new epoch truncates to its own high watermark instead of comparing epochs.
	{name: "KIP-101", edits: []sourceEdit{{"replica/follower_fetch.go",
		"	switch in.Answer.Code {\n	case partition.OK:\n",
		"\tif f.lastEpoch < f.state.Epoch && f.highWatermark < f.logEnd {\n\t\treturn f.truncate(now, f.highWatermark, in.Answer)\n\t}\n\tswitch in.Answer.Code {\n\tcase partition.OK:\n"}}},
	// The leader compares only offsets, and misses a follower whose last epoch it does not have.
	{name: "KIP-279", edits: []sourceEdit{{"replica/leader_fetch.go",
		"case in.LogEpoch < last || in.LogEnd < fetch:", "case in.LogEnd < fetch:"}}},
	// A follower accepts a response to a fetch from another leader epoch.
	{name: "KIP-320", detectingTest: "FollowerIgnoresResponsesFromOldEpochs", rarelyFoundBySeeds: true, edits: []sourceEdit{{"replica/follower_fetch.go",
		"in.Request.Epoch != f.state.Epoch || ", ""}}},
	// The leader accepts a fetch from an earlier leader epoch.
	{name: "KIP-320 acks", detectingTest: "LeaderIgnoresAcksFromOldEpochs", rarelyFoundBySeeds: true, edits: []sourceEdit{{"replica/leader_fetch.go",
		"case in.Partition.Epoch < l.state.Epoch:", "case false:"}}},
	// A follower joins the ISR as soon as it reaches the high watermark, which may be below the
	// start of the epoch.
	{name: "KAFKA-7128", edits: []sourceEdit{{"replica/isr.go",
		" && l.recentlyCaughtUp(p, now) && p.ackedOffset >= max(l.highWatermark, l.epochStartOffset) && p.logStart >= l.firstUndeletedOffset()", " && p.ackedOffset >= l.highWatermark"}}},
	// A new leader does not record its epoch in the log until it appends a batch.
	{name: "KAFKA-7415", detectingTest: "NewLeaderRecordsEpochInLog", rarelyFoundBySeeds: true, edits: []sourceEdit{{"replica/local/replica.go",
		"err := c.Log.BeginEpoch(a.State.Epoch)", "err := error(nil)"}}},
	// A follower skips a truncation to its own log end, and so keeps an epoch that has no records.
	{name: "KAFKA-10706", edits: []sourceEdit{{"replica/follower_fetch.go",
		"	out := Output{Truncate: &offset, ", "\tif offset == f.logEnd {\n\t\treturn Output{Delay: f.backOff(now)}\n\t}\n\tout := Output{Truncate: &offset, "}}},
	// The leader counts the offset of a diverging fetch as an ack.
	{name: "KAFKA-13141", edits: []sourceEdit{{"replica/leader_fetch.go",
		"		return v\n	}\n	v.Read = ",
		"\t\tif v.Diverging {\n\t\t\tp.recordAck(now, min(in.Partition.Fetch, in.Partition.Ack, l.logEnd), l.logEnd)\n\t\t}\n\t\treturn v\n\t}\n\tv.Read = "}}},
	// A follower takes the high watermark from a diverging response before it has truncated.
	{name: "KAFKA-14704", edits: []sourceEdit{{"replica/follower_fetch.go",
		"	if in.Answer.Diverging {\n",
		"\tif high := min(in.Answer.HighWatermark, f.logEnd); in.Answer.Diverging && high > f.highWatermark {\n\t\tf.highWatermark = high\n\t\treturn Output{Delay: f.backOff(now)}\n\t}\n\tif in.Answer.Diverging {\n"}}},
	// A follower that resets its log leaves its high watermark below the new log start.
	{name: "KAFKA-9491", edits: []sourceEdit{
		{"replica/follower_fetch.go", "	f.highWatermark = start\n", ""},
		{"replica/follower.go", "\tf.highWatermark = min(max(f.highWatermark, f.logStart), f.logEnd)\n\treturn out\n", "	return out\n"},
	}},
	// The high watermark does not wait for a follower that is only proposed for the ISR.
	{name: "KIP-497", edits: []sourceEdit{{"replica/progress.go",
		"return p.inISR || p.inProposedISR", "return p.inISR"}}},
	// Neither the leader nor the controller checks the broker epoch of a new ISR member.
	{name: "KIP-903", edits: append([]sourceEdit{
		{"partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case false && ok && b.Fenced:"},
		{"replica/control/alter_partition.go", "return b.Epoch == m.Epoch || ", "return true || "},
	}, ignoreFollowerBrokerEpochEdits...)},
	// The leader proposes a follower with the broker epoch from the metadata instead of the one
	// from its fetch.
	{name: "KAFKA-15221", edits: append([]sourceEdit{
		{"replica/progress.go", "partition.Member{ID: p.id, Epoch: p.brokerEpoch}", "partition.Member{ID: p.id, Epoch: p.registeredBrokerEpoch}"},
	}, ignoreFollowerBrokerEpochEdits...)},
	// The high watermark advances although the ISR is smaller than MinISR.
	{name: "KIP-966", edits: []sourceEdit{{"replica/leader.go",
		"return len(l.state.ISR) >= l.effectiveMinISR() && ", "return true || "}}},
	// A change of MinISR does not clear the ELR.
	{name: "KAFKA-16540", detectingTest: "ChangingMinISRClearsELR", edits: []sourceEdit{{"partition/elect.go",
		"	next.ELR = nil\n	if len(s.ISR) >= s.effectiveMinISR(minISR) {", "	if len(s.ISR) >= s.effectiveMinISR(minISR) {"}}},
	// A fenced broker can be elected.
	{name: "KAFKA-19522", edits: []sourceEdit{
		{"partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case !ok || b.Epoch != m.Epoch:"},
		{"partition/elect.go", "slices.Contains(candidates, id) && active(id)", "slices.Contains(candidates, id)"},
	}},
	// The leader epoch checkpoint is never synced.
	{name: "KAFKA-16541", edits: []sourceEdit{{"replica/replicatest/broker.go",
		"	p, err := openBrokerProcess(b)\n", "	b.disk.Lie(\"leader-epoch*\")\n	p, err := openBrokerProcess(b)\n"}}},
	// A follower continues its log although the leader has removed tombstones that it has not seen.
	{name: "Redpanda 2026-06", edits: []sourceEdit{{"replica/assignment.go",
		"return from < removed && seen < removed", "return false"}}},
	// The leader accepts a fetch that a newer one has overtaken.
	{name: "stale ack", detectingTest: "LeaderIgnoresReorderedAcks", edits: []sourceEdit{{"replica/progress.go",
		"return !p.hasFetched || broker > p.brokerEpoch", "return true || broker > p.brokerEpoch"}}},
	// An ISR change is applied although a new member has since been fenced or has registered again.
	{name: "fence races ISR", detectingTest: "MetadataRejectsISRChangeWithStaleBrokerEpoch", edits: []sourceEdit{
		{"partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case false && ok && b.Fenced:"},
		{"replica/control/alter_partition.go", "return b.Epoch == m.Epoch || ", "return true || "},
	}},
	// A truncation is not synced, so a power failure can undo it.
	{name: "cut comes back", edits: []sourceEdit{
		{"replica/replicatest/replica_host.go", "type replicaCallbacks struct{ c *simReplica }", "type replicaCallbacks struct{ c *simReplica }\n\nvar stopLying = map[*simReplica]func(){}"},
		{"replica/replicatest/replica_host.go", "	c.model.truncatingTo = &truncateTo\n", "	c.model.truncatingTo = &truncateTo\n	stopLying[c] = c.p.broker.disk.Lie(\"\")\n"},
		{"replica/replicatest/replica_host.go", "	c.resetting = false\n", "	c.resetting = false\n	if end := stopLying[c]; end != nil {\n		end()\n		delete(stopLying, c)\n	}\n"},
	}},
	// A restarted broker does not detect or report the loss of flushed records.
	{name: "flushed end unknown", edits: []sourceEdit{
		{"replica/assignment.go", "return lost || !clean", "return !clean"},
		{"replica/replicatest/process.go", "	var err error\n	p.dir, err = datadir.Open", "	p.resetFlushedCheckpoints()\n	var err error\n	p.dir, err = datadir.Open"},
	}},
	// Every unclean shutdown makes replicas suspect, and the controller never elects among suspect
	// replicas.
	{name: "all stop at once", edits: []sourceEdit{
		{"replica/control/unclean_recovery.go", "	damaged := slices.ContainsFunc(rec.candidates", "	if true {\n		return partition.NoBroker, false\n	}\n	damaged := slices.ContainsFunc(rec.candidates"},
		{"replica/control/broker.go", "!clean && topic.Config.Durability != partition.Synced", "!clean"},
		{"replica/control/broker.go", "topic, _ := p.controller.table.TopicByID(id.Topic)\n\t\tif wiped", "if wiped"},
	}},
	// The controller does not remove inactive brokers from the ISR when it reconciles a partition.
	{name: "no rescan", edits: []sourceEdit{{"replica/control/partition.go",
		"isr := p.retainedISR(id, s)", "isr := s.ISR"}}},
	// The controller sends every response to the sender of the first pending request.
	{name: "answers go to one caller", edits: []sourceEdit{{"replica/control/plan.go",
		"Reply{r.respond, resp}", "Reply{p.controller.pendingRequests[0].respond, resp}"}}},
	// A delayed request does not notice that the leader's role has ended.
	{name: "request outlives its role", edits: []sourceEdit{
		{"replica/local/role.go", ":= c.Role() == in,", ":= true,"},
		{"replica/local/fetch_response.go", "return p.Copy.Role() == p.Role", "return true"},
	}},
	// A broker uses a broker epoch below the one that its registration returned.
	{name: "heartbeats of an earlier epoch", edits: []sourceEdit{{"replica/member/member.go",
		"m.duplicateIDReported = epoch,", "m.duplicateIDReported = epoch - 1,"}}},
	// A replica that is still catching up reports its log end as trustworthy.
	{name: "new copy speaks", detectingTest: "NewReplicaIsReportedAsDamagedInElections", edits: []sourceEdit{
		{"replica/roles/log_end.go", "f.Behind || f.Damage != nil", "f.Damage != nil"},
		{"replica/roles/log_end.go", "c.Behind.Load() || c.Health.Damage() != nil", "c.Health.Damage() != nil"},
	}},
	// A newly created replica is never labelled as behind.
	{name: "new copy counts as complete", edits: []sourceEdit{{"replica/datadir/replica.go",
		"Behind: !d.newReplicaIsComplete(a.State)", "Behind: false"}}},
	// The replacement of a discarded replica is not labelled as behind.
	{name: "discarded copy speaks", detectingTest: "DiscardedReplicaIsReportedAsDamagedInElections", rarelyFoundBySeeds: true, edits: []sourceEdit{{"replica/datadir/replica.go",
		"f.Label = Label{ID: id, Topic: topic, Behind: true, Since: f.Since}", "f.Label = Label{ID: id, Topic: topic, Since: f.Since}"}}},
	// A replica whose directory has disappeared is not reported as suspect.
	{name: "missing copy is not suspect", edits: []sourceEdit{{"replica/datadir/dir.go",
		"Suspect: true, Missing: true", "Missing: true"}}},
	// A damaged replica is discarded before it has left the ISR and the ELR.
	{name: "discard first", edits: []sourceEdit{{"replica/discard.go",
		"st, complete := a.State, a.InISROrELR(self)", "st, complete := a.State, false\n	lastRoleEpoch = log.NoEpoch"}}},
	// A damaged replica is discarded without waiting for a new leader epoch.
	{name: "discard within the epoch", edits: []sourceEdit{
		{"replica/discard.go", "st, complete := a.State, a.InISROrELR(self)", "st, complete := a.State, a.InISROrELR(self)\n	lastRoleEpoch = log.NoEpoch"},
		{"replica/control/discard.go", "case s.Epoch > r.req.Epoch && ", "case "},
		{"partition/elect.go", "discards := len(c.Discard) > 0", "discards := false"},
	}},
	// A replica of a compacted topic is not rebuilt after a lossy election.
	{name: "old copies stay", edits: []sourceEdit{{"replica/discard.go",
		"return a.Registered && since < a.State.LossyEpoch && !a.InISROrELR(self)", "return false"}}},
	// The controller elects from the ELR without comparing log ends.
	{name: "old directory leads", edits: []sourceEdit{{"replica/control/elr.go",
		"return fromELR && ", "return false && fromELR && "}}},
	// A follower treats records as committed although a lossy election has abandoned them.
	{name: "watermark outlives a loss", edits: []sourceEdit{{"replica/local/high_watermark.go",
		"epoch < c.State.LossyEpoch", "epoch < 0"}}},
	// A voter's raft state file is never synced.
	{name: "vote is not durable", edits: []sourceEdit{{"replica/replicatest/broker.go",
		"	p, err := openBrokerProcess(b)\n", "	b.disk.Lie(\"quorum-state*\")\n	p, err := openBrokerProcess(b)\n"}}},
	// The leader does not recognize a retried batch as a duplicate.
	{name: "no producer is known", edits: []sourceEdit{{"replica/local/append.go",
		"	if known {\n", "	if known = false; known {\n"}}},
	// The log accepts any first sequence number from an unknown producer.
	{name: "KAFKA-15591", edits: []sourceEdit{{"log/producer_state.go",
		"	case b.BaseSequence() == 0:\n", "	case true:\n"}}},
	// A retried batch is acknowledged before the original is committed.
	{name: "repetition acknowledged too early", edits: []sourceEdit{{"replica/local/append.go",
		"End: first + log.Offset(b.Count()), Known: true", "End: 0, Known: true"}}},
	// Only one recent batch per producer is restored from a producer snapshot.
	{name: "snapshot without the last batches", edits: []sourceEdit{{"log/producer_snapshot.go",
		"\treturn decodeProducerSnapshot(b, at)\n}\n", "\tt, err := decodeProducerSnapshot(b, at)\n\tif err == nil {\n\t\tfor i := range t.entries {\n\t\t\tt.entries[i].batchCount = min(t.entries[i].batchCount, 1)\n\t\t}\n\t}\n\treturn t, err\n}\n"}}},
	// A producer resends a batch under a new identity although an earlier attempt may have been
	// written.
	{name: "librdkafka#4953", edits: []sourceEdit{{"partition/window/window.go",
		"case f.mayHaveBeenWritten, w.transactional:", "case w.transactional:"}}},
	// A voter with a replaced disk keeps its raft identity.
	{name: "wiped voter keeps its name", edits: []sourceEdit{
		{"replica/quorum/membership.go", "return m.ID == other.ID && m.Directory == other.Directory", "return m.ID == other.ID"},
		{"replica/quorum/state.go", "	copy(b[4:], directory[:])\n", ""},
		{"replica/replicatest/faults_disk.go", "	b.isVoter = false\n	return true\n", "	return true\n"},
		{"replica/replicatest/faults_disk.go", "		b.isVoter = false\n", ""},
	}},
	// A replacement is promoted before the old voter is removed, so its loss leaves two of four voters.
	{name: "promotion before removal", edits: []sourceEdit{{"replica/quorum/replacement.go",
		"	if !ok {\n		return confChange{confChangePromoteLearner, m}, true", "	if ok || !ok {\n		return confChange{confChangePromoteLearner, m}, true"}}},
	// The removal of a voter overlooks the learner that is replacing it.
	{name: "removal misses the learner", edits: []sourceEdit{{"replica/quorum/conf_change.go",
		"findMember(ms.members(), c.Remove)", "findMember(ms.voters, c.Remove)"}}},
	// A learner that has lost its disk is removed before its successor is added.
	{name: "learner has no successor", edits: []sourceEdit{{"replica/quorum/replacement.go",
		" && v.membership.contains(registeredMember(b))", ""}}},
	// The leader gives a vote to any process that claims a voter's ID.
	{name: "duplicate takes the vote", edits: []sourceEdit{{"replica/quorum/conf_change.go",
		"	if c, ok := view.nextAutomaticChange(); ok {\n",
		"\tfor _, m := range e.status.Strangers {\n\t\tview.brokers = append(slices.Clip(view.brokers), partition.Broker{ID: m.ID, Directory: m.Directory, Addr: m.Addr})\n\t}\n" +
			"\tif c, ok := view.nextAutomaticChange(); ok {\n"}}},
	// Leader balancing undoes an operator's transfer.
	{name: "balancing ignores pins", edits: []sourceEdit{{"replica/control/balance.go",
		"desired := c.table.DesiredLeader(id)", "desired := s.Replicas[0]"}}},
	// A log's journal entries stay valid when it is truncated or compacted, so replay restores them.
	{name: "journal outlives a cut", inJournal: true, edits: []sourceEdit{
		{"log/journal.go", "	l.checkpoint.membership = journal.Membership{}\n", ""},
		{"log/journal.go", "	m.Leave()\n", ""},
	}},
	// A generation of the journal is reused before the segments are synced.
	{name: "journal reused early", inJournal: true, edits: []sourceEdit{{"internal/journal/checkpoint.go",
		"j.retiring, j.unsynced = j.unsynced, nil", "j.unsynced = nil"}}},
}

// ignoreFollowerBrokerEpochEdits makes the leader ignore the broker epoch in fetch requests, as
// Kafka did before KIP-903.
var ignoreFollowerBrokerEpochEdits = []sourceEdit{
	{"replica/progress.go", "return !p.hasFetched || broker > p.brokerEpoch", "return true || broker > p.brokerEpoch"},
	{"replica/progress.go", "if p.hasFetched && broker != p.brokerEpoch {", "if false {"},
	{"replica/progress.go", "p.ackedOffset != unknownOffset && p.brokerEpoch == p.registeredBrokerEpoch", "p.ackedOffset != unknownOffset"},
	{"replica/leader_fetch.go", "case in.BrokerEpoch < p.registeredBrokerEpoch:", "case false:"},
	{"replica/isr.go", "if p.hasFetched && p.brokerEpoch < p.registeredBrokerEpoch {", "if false {"},
}
