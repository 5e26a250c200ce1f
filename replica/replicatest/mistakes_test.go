package replicatest

// An injectedBug is a bug that another system has had, or that this design could easily have. It is
// a list of source edits that `go build -overlay` applies, so the files on disk stay unchanged.
type injectedBug struct {
	// name is the upstream issue or KIP number, or a short description. It is the bug's key in
	// testdata/mistakes.txt.
	name  string
	edits []edit
	// test, if set, names a test of this package that must fail with the bug, without the "Test"
	// prefix.
	test string
	// rare means that random seeds may miss the bug, because another mechanism masks it or its
	// preconditions seldom coincide. A rare bug must have a test.
	rare bool
}

// An edit replaces text that occurs exactly once in a file. It should match code rather than
// comments.
type edit struct{ file, old, new string }

// withoutSelfChecks disables the state machines' own invariant checks, which would detect a bug
// from internal state. An injected bug must be detected by its observable effects.
var withoutSelfChecks = edit{"replica/replicatest/check.go", "	if err != nil {\n		o.w.fail(\"R\"", "	if false {\n		o.w.fail(\"R\""}

var injectedBugs = []injectedBug{
	{name: "KIP-101", edits: []edit{{"replica/answered.go",
		"	switch in.Answer.Code {\n	case partition.OK:\n",
		"	if f.lastEpoch < f.state.Epoch && f.high < f.end {\n		return f.truncate(now, f.high, in.Answer)\n	}\n	switch in.Answer.Code {\n	case partition.OK:\n"}}},
	{name: "KIP-279", edits: []edit{{"replica/fetched.go",
		"case in.LogEpoch < last || in.LogEnd < fetch:", "case in.LogEnd < fetch:"}}},
	{name: "KIP-320", test: "LateAnswersAreIgnored", rare: true, edits: []edit{{"replica/answered.go",
		"in.Request.Epoch != f.state.Epoch || ", ""}}},
	{name: "KIP-320 acks", test: "AcksOfOldEpochsAreIgnored", rare: true, edits: []edit{{"replica/fetched.go",
		"case in.Partition.Epoch < l.state.Epoch:", "case false:"}}},
	{name: "KAFKA-7128", edits: []edit{{"replica/isr.go",
		" && l.fresh(p, now) && p.ack >= max(l.high, l.begin) && p.start >= l.firstLive()", " && p.ack >= l.high"}}},
	{name: "KAFKA-7415", test: "NewLeadersNoteTheirEpoch", rare: true, edits: []edit{{"replica/local/copy.go",
		"err := c.Log.BeginEpoch(a.State.Epoch)", "err := error(nil)"}}},
	{name: "KAFKA-10706", edits: []edit{{"replica/answered.go",
		"	out := Output{Truncate: &cut, ", "	if cut == f.end {\n		return Output{Delay: f.wait(now)}\n	}\n	out := Output{Truncate: &cut, "}}},
	{name: "KAFKA-13141", edits: []edit{{"replica/fetched.go",
		"		return v\n	}\n	v.Read = ",
		"		if v.Diverging {\n			p.hold(now, min(in.Partition.Fetch, in.Partition.Ack, l.end), l.end)\n		}\n		return v\n	}\n	v.Read = "}}},
	{name: "KAFKA-14704", edits: []edit{{"replica/answered.go",
		"	if in.Answer.Diverging {\n",
		"	if high := min(in.Answer.HighWatermark, f.end); in.Answer.Diverging && high > f.high {\n		f.high = high\n		return Output{Delay: f.wait(now)}\n	}\n	if in.Answer.Diverging {\n"}}},
	{name: "KAFKA-9491", edits: []edit{
		{"replica/answered.go", "	f.high = start\n", ""},
		{"replica/follower.go", "	f.high = min(max(f.high, f.start), f.end)\n	return out\n", "	return out\n"},
	}},
	{name: "KIP-497", edits: []edit{{"replica/progress.go",
		"return p.inISR || p.proposed", "return p.inISR"}}},
	{name: "KIP-903", edits: append([]edit{
		{"partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case false && ok && b.Fenced:"},
		{"replica/control/request.go", "return b.Epoch == m.Epoch || ", "return true || "},
	}, ignoreFollowerIncarnations...)},
	{name: "KAFKA-15221", edits: append([]edit{
		{"replica/progress.go", "partition.Member{ID: p.id, Epoch: p.broker}", "partition.Member{ID: p.id, Epoch: p.known}"},
	}, ignoreFollowerIncarnations...)},
	{name: "KIP-966", edits: []edit{{"replica/leader.go",
		"return len(l.state.ISR) >= l.least() && ", "return true || "}}},
	{name: "KAFKA-16540", test: "ELRIsClearedWithMinISR", edits: []edit{{"partition/elect.go",
		"	next.ELR = nil\n	if len(s.ISR) >= s.effective(minISR) {", "	if len(s.ISR) >= s.effective(minISR) {"}}},
	{name: "KAFKA-19522", edits: []edit{
		{"partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case !ok || b.Epoch != m.Epoch:"},
		{"partition/elect.go", "slices.Contains(candidates, id) && active(id)", "slices.Contains(candidates, id)"},
	}},
	{name: "KAFKA-16541", edits: []edit{{"replica/replicatest/broker.go",
		"	p, err := openProcess(b)\n", "	b.disk.Lie(\"leader-epoch*\")\n	p, err := openProcess(b)\n"}}},
	{name: "Redpanda 2026-06", edits: []edit{{"replica/assign.go",
		"return from < removed && seen < removed", "return false"}}},
	{name: "stale ack", test: "StaleAcksAreIgnored", edits: []edit{{"replica/progress.go",
		"return !p.heard || broker > p.broker", "return true || broker > p.broker"}}},
	{name: "fence races ISR", test: "ChangesWithOldMembersAreRefused", edits: []edit{
		{"partition/apply.go", "case !ok || b.Epoch != m.Epoch || b.Fenced:", "case false && ok && b.Fenced:"},
		{"replica/control/request.go", "return b.Epoch == m.Epoch || ", "return true || "},
	}},
	{name: "cut comes back", edits: []edit{
		{"replica/replicatest/host.go", "type host struct{ c *copyOf }", "type host struct{ c *copyOf }\n\nvar honest = map[*copyOf]func(){}"},
		{"replica/replicatest/host.go", "	c.mirror.cutting = &to\n", "	c.mirror.cutting = &to\n	honest[c] = c.p.b.disk.Lie(\"\")\n"},
		{"replica/replicatest/host.go", "	c.resets = false\n", "	c.resets = false\n	if end := honest[c]; end != nil {\n		end()\n		delete(honest, c)\n	}\n"},
	}},
	{name: "flushed end unknown", edits: []edit{
		{"replica/assign.go", "return lost || !clean", "return !clean"},
		{"replica/replicatest/process.go", "	var err error\n	p.dir, err = datadir.Open", "	p.forgetFlushed()\n	var err error\n	p.dir, err = datadir.Open"},
	}},
	{name: "all stop at once", edits: []edit{
		{"replica/control/ballot.go", "	damaged := slices.ContainsFunc(b.votes", "	if true {\n		return partition.NoBroker, false\n	}\n	damaged := slices.ContainsFunc(b.votes"},
		{"replica/control/request.go", "!clean && topic.Config.Durability != partition.Synced", "!clean"},
		{"replica/control/request.go", "topic, _ := p.c.table.TopicByID(id.Topic)\n		if wiped", "if wiped"},
	}},
	{name: "no rescan", edits: []edit{{"replica/control/settle.go",
		"isr := p.fit(id, s)", "isr := s.ISR"}}},
	{name: "answers go to one caller", edits: []edit{{"replica/control/plan.go",
		"Reply{r.to, answer}", "Reply{p.c.waiting[0].to, answer}"}}},
	{name: "request outlives its role", edits: []edit{
		{"replica/local/role.go", "Leads: c.Role() == in,", "Leads: true,"},
		{"replica/local/serve.go", "return p.Copy.Role() == p.Role", "return true"},
	}},
	{name: "heartbeats of an earlier epoch", edits: []edit{{"replica/member/member.go",
		"m.warned = epoch,", "m.warned = epoch - 1,"}}},
	{name: "new copy speaks", test: "NewCopiesKeepQuiet", edits: []edit{
		{"replica/roles/logend.go", "f.Behind || f.Damage != nil", "f.Damage != nil"},
		{"replica/roles/logend.go", "c.Behind.Load() || c.Health.Damage() != nil", "c.Health.Damage() != nil"},
	}},
	{name: "new copy counts as complete", edits: []edit{{"replica/datadir/copy.go",
		"Behind: !d.lacksNothing(a.State)", "Behind: false"}}},
	{name: "discarded copy speaks", test: "DiscardedCopiesKeepQuiet", rare: true, edits: []edit{{"replica/datadir/copy.go",
		"f.Label = Label{ID: id, Topic: topic, Behind: true, Since: f.Since}", "f.Label = Label{ID: id, Topic: topic, Since: f.Since}"}}},
	{name: "missing copy is not suspect", edits: []edit{{"replica/datadir/dir.go",
		"Suspect: true, Missing: true", "Missing: true"}}},
	{name: "discard first", edits: []edit{{"replica/discard.go",
		"st, counted := a.State, a.Counts(self)", "st, counted := a.State, false\n	spoke = log.NoEpoch"}}},
	{name: "discard within the epoch", edits: []edit{
		{"replica/discard.go", "st, counted := a.State, a.Counts(self)", "st, counted := a.State, a.Counts(self)\n	spoke = log.NoEpoch"},
		{"replica/control/discard.go", "case s.Epoch > r.in.Epoch && ", "case "},
		{"partition/elect.go", "discards := len(c.Discard) > 0", "discards := false"},
	}},
	{name: "old copies stay", edits: []edit{{"replica/discard.go",
		"return a.Registered && since < a.State.LossyEpoch && !a.Counts(self)", "return false"}}},
	{name: "old directory leads", edits: []edit{{"replica/control/elr.go",
		"return fromELR && ", "return false && fromELR && "}}},
	{name: "watermark outlives a loss", edits: []edit{{"replica/local/committed.go",
		"epoch < c.State.LossyEpoch", "epoch < 0"}}},
	{name: "vote is not durable", edits: []edit{{"replica/replicatest/broker.go",
		"	p, err := openProcess(b)\n", "	b.disk.Lie(\"quorum-state*\")\n	p, err := openProcess(b)\n"}}},
	{name: "no producer is known", edits: []edit{{"replica/local/append.go",
		"	if known {\n", "	if known = false; known {\n"}}},
	{name: "KAFKA-15591", edits: []edit{{"log/producers.go",
		"	case b.BaseSequence() == 0:\n", "	case true:\n"}}},
	{name: "repetition acknowledged too early", edits: []edit{{"replica/local/append.go",
		"End: first + log.Offset(b.Count()), Known: true", "End: 0, Known: true"}}},
	{name: "snapshot without the last batches", edits: []edit{{"log/snapshot.go",
		"	return decodeProducers(b, at)\n}\n", "	t, err := decodeProducers(b, at)\n	if err == nil {\n		for i := range t.all {\n			t.all[i].count = min(t.all[i].count, 1)\n		}\n	}\n	return t, err\n}\n"}}},
	{name: "librdkafka#4953", edits: []edit{{"partition/window/window.go",
		"		case f.doubt:\n			return Refused\n", "		case false:\n"}}},
	{name: "wiped voter keeps its name", edits: []edit{
		{"replica/quorum/roster.go", "return m.ID == other.ID && m.Directory == other.Directory", "return m.ID == other.ID"},
		{"replica/quorum/state.go", "	copy(b[4:], directory[:])\n", ""},
		{"replica/replicatest/harm.go", "	b.voter = false\n", ""},
		{"replica/replicatest/rot.go", "		b.voter = false\n", ""},
	}},
}

// ignoreFollowerIncarnations makes the leader ignore the broker epoch in fetch requests, as Kafka
// did before KIP-903.
var ignoreFollowerIncarnations = []edit{
	{"replica/progress.go", "return !p.heard || broker > p.broker", "return true || broker > p.broker"},
	{"replica/progress.go", "if p.heard && broker != p.broker {", "if false {"},
	{"replica/progress.go", "p.ack != unknown && p.broker == p.known", "p.ack != unknown"},
	{"replica/fetched.go", "case in.BrokerEpoch < p.known:", "case false:"},
	{"replica/isr.go", "if p.heard && p.broker < p.known {", "if false {"},
}
