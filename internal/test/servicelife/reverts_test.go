package servicelife

import (
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryReverts = flag.Bool("reverts", false, "build the test with each fix reverted, and require a violation")

// A revertedFix reintroduces a fixed bug through source edits that `go build -overlay` applies.
type revertedFix struct {
	name               string
	expectedViolations string // space-separated rule names, one of which must be violated
	firstSeed          uint64 // first seed to try, chosen only to save time
	edits              []overlay.Edit
}

func edit(file, old, replacement string) []overlay.Edit {
	return []overlay.Edit{{File: file, Old: old, New: replacement}}
}

var reverts = []revertedFix{
	{"segments roll only by size", "expiry", 0,
		edit("replica/local/arrivals.go", "c.Log.RollOnNextAppend(base)", "")},
	{"low-traffic topics are never compacted", "expiry", 0,
		edit("replica/local/compact.go", "overdue := ", "overdue := false && ")},
	{"commits are never compacted", "expiry", 0,
		edit("replica/node/cleanup.go", "if topic.Compact {", `if topic.Compact && topic.Name != "__consumer_offsets" {`)},
	{"retention counts from the timestamp", "durability backup", 0,
		edit("replica/local/retention.go", "min(l.recordStorageTimes.EndOfRecordsOlderThan(now, p.MaxAge), stable)", "stable")},
	{"DeleteBefore rounds down to a batch", "expiry", 0,
		edit("replica/local/retention.go", "deleteBefore = c.Log.DeleteRecordsBefore", "")},
	{"DeleteBefore postpones compaction", "expiry", 0,
		edit("replica/local/compact.go", "max(dirty, c.oldestStoredOffset())", "c.Log.Start()")},
	{"cache chunks double at each roll", "resources", 2,
		edit("log/cache.go", "if pos == 0 {", "if false {")},
	{"Shutdown drops accepted records", "durability backup", 0, slices.Concat(
		edit("broker.go", "b.replicaNode.AwaitDisk(ctx, b.client.closeProducers(ctx), hungDiskCloseTimeout)", ""),
		edit("broker.go", "lost != nil {", "false {"))},
	{"idle producers route by stale metadata", "routing", 0,
		edit("partition/produce/metadata.go", "found.ID == id:\n\t\t\tt.applyMetadata(p, found)", "found.ID == id:")},
	{"producers keep deleted topics", "resources", 14,
		edit("partition/produce/metadata.go", "delete(p.topicsByID, id)", "")},
	{"leaders ignore the expected end", "condition", 0,
		edit("replica/local/produce.go", "p.ExpectedEnd != nil && *p.ExpectedEnd != c.Log.End()", "false")},
	{"tables keep deleted records", "table", 0,
		edit("internal/table/version.go", "v.topic != s.topic || int(v.partition) >= len(s.cursors) || v.mark < s.cursors[v.partition].minMark || v.offset < s.cursors[v.partition].start", "false")},
	{"patterns match the handlers' topics", "routing", 0,
		edit("internal/cluster/pattern.go", "case role != topics.Application && c.status", "case false && c.status")},
	{"paused partitions fill the fetch buffer", "progress", 0,
		edit("group/consume/buffer.go", "c.fetch.bufferedBytes = active", "c.fetch.bufferedBytes = active + paused")},
	{"an altered topic breaks the next start", "availability", 0,
		edit("client.go", "c.router.EnsureTopic(ctx, cfg)", "c.CreateTopic(ctx, cfg)")},
	{"WaitIdle overlooks a running loop body", "helpers", 0,
		edit("samsatest/idle.go", "case con.Processing:", "case false:")},
	{"a loss from offset 0 is not reported", "progress", 3,
		edit("group/consume/fetch_response.go", "to > 0 && !p.seekCalled", "false")},
	{"a takeover ignores the wait topic", "progress order lag totals", 0,
		edit("service/handle/partition.go", "s != nil && (hasWaitTopic ||", "s != nil && false && (hasWaitTopic ||")},
	{"finished records stay in the wait topic", "expiry lag order totals", 0,
		edit("service/handle/window/wait_log.go", "l.entries = l.index.Finish(l.entries, it.job, it.jobID(), succeeded)\n\tl.queued++",
			"l.index.Finish(nil, it.job, it.jobID(), succeeded)")},
	{"wait topics are compacted too late", "expiry", 0,
		edit("service/handle/wait_log.go", "Compact: true,", "Compact: true, MaxCompactionLag: 30 * 24 * time.Hour,")},
	{"a reset drops waiting records whose originals have expired", "progress", 2,
		edit("service/internal/backlog/replay.go", "return rescue", "return discard")},
	{"a full window does not move waiting records", "progress fairness", 0,
		edit("service/handle/window/store.go", "return w.scheduler.ready.head == nil &&", "return false &&")},
	{"handlers ignore NotBefore", "schedule", 0,
		edit("service/handle/window/schedule.go", "if it.NotBefore.After(now) {", "if false {")},
	{"dead letters reach the handler of another topic", "routing", 0,
		edit("service/handle/attempt.go", "if r.needsForwardingToOtherMember(s, it) {", "if false {")},
	{"a reset skips requeued dead letters", "progress", 0, slices.Concat(
		edit("group.go", "return group.IsRequeueTopic(g.name, name)", "return false"),
		edit("service/handle/partition.go", "r.wouldSkipRequeuedDeadLetters(pos):", "false:"))},
	{"a recreated topic overwrites dead letters", "letters progress", 5,
		edit("service/handle/dead_letter_id.go", "!ok || holder == own", "true || !ok || holder == own")},
	{"Sync overlooks the buffered output of handlers", "totals", 0,
		edit("service/handle/outbox.go", "o.barrier.add(o.records[before:])", "_ = before")},
	{"an error that is joined with results is dropped", "progress", 0,
		edit("service/handle/batch_results.go", "splitJoinedResults(e.Unwrap(), n)", "splitResults(e.Unwrap()[0], n)")},
	{"one attempt turns a whole batch into dead letters", "letters", 0,
		edit("service/handle/attempt_result.go", "exhausted && !res.sharedWithBatch", "exhausted")},
	{"Backoff is called after the last attempt", "callbacks", 0,
		edit("service/handle/attempt_result.go", "res.letter = newLetter(it, res)", "res.letter, res.retryDelay = newLetter(it, res), r.backoff(it.Attempt)")},
	{"handler calls have no time limit", "callbacks", 0,
		edit("service/handle/attempt.go", "if r.cfg.Timeout == 0 {", "if true {")},
	{"the error of a retried record is not logged", "visibility", 0,
		edit("service/handle/attempt_result.go", "r.logFailure(it, res)", "")},
	{"a busy key holds up other keys", "fairness", 0,
		edit("service/handle/window/store.go", "backlogged && w.idleWorkers", "backlogged && false")},
	{"a Do per polled record loses the rest", "totals progress", 0,
		edit("internal/transactor/loop_check.go", "t.loop.repeats(batch, site)", "false")},
	{"tables ignore a restore", "totals table progress", 0,
		edit("internal/table/state.go", "if t.ID != s.topic || cluster != s.cluster {", // stale epochs would make Sync spin
			"for _, c := range s.cursors { if cluster != s.cluster { c.epoch, c.leaderEpoch = 0, log.NoEpoch } }\nif s.cluster = cluster; t.ID != s.topic {")},
	{"tables ignore tombstones of another key hash", "table", 2,
		edit("internal/table/placement.go", "case p.counts == nil:", "case true:\nreturn value == p.home(key)\ncase p.counts == nil:")},
	{"StartLatest skips restored records", "routing", 0,
		edit("service/backup/cut_commits.go", "GroupCreated = info.Began", "GroupCreated = 0")},
	{"a second instance takes a live archive", "ownership", 0,
		edit("service/backup/recover.go", "if s.head.number > 0 && !s.ownsArchive() {", "if false {")},
	{"Shutdown drops the last point", "backup availability", 0, slices.Concat(
		edit("broker.go", "b.client.backups.Finish(ctx)", "error(nil)"),
		edit("client.go", "c.backups.Wait() // for last points", ""))},
}

func TestRevertsApplyToTheSource(t *testing.T) {
	for _, r := range reverts {
		if _, err := overlay.Texts("../../..", r.edits); err != nil {
			t.Errorf("%s: %v", r.name, err)
		}
	}
}

var violationPattern = regexp.MustCompile(`seed \d+ \(.*?\) violates (\w+): .*`)

func TestRevertsAreDetected(t *testing.T) {
	if !*tryReverts {
		t.Skip("-reverts is not set")
	}
	for _, r := range reverts {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			binary, err := overlay.BuildTest(t.TempDir(), "../../..", r.edits)
			require.NoError(t, err)

			out, err := exec.Command(binary, "-test.run=^TestLife$", "-test.failfast", "-test.cpu=1", "-test.timeout=10m",
				fmt.Sprint("-first=", r.firstSeed), "-seeds=30").CombinedOutput()
			require.Error(t, err, "no seed detects the fault")
			found := violationPattern.FindStringSubmatch(string(out))
			require.NotNil(t, found, "%s", out)
			require.Contains(t, strings.Fields(r.expectedViolations), found[1], found[0])
			t.Log(found[0])
		})
	}
}
