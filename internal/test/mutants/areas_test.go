package mutants

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const moduleRoot = "../../.."

// An area is the code of one feature, and its tests.
type area struct {
	name  string
	files []string // glob patterns
	// critical has the patterns of the files that delete records, move progress, order jobs or
	// timers, or change voters. They belong to the area even if files omits them.
	critical []string
	tests    []string // a package, optionally followed by -test.run; the most direct ones come first
}

var areas = []area{
	{
		name:     "handover",
		critical: []string{"service/internal/handover/*.go"},
		tests:    []string{"service/internal/handover", "service -test.run=Handover|HandlerAndProcess|HandlerFinds|ProcessPauses", "internal/test/servicelife -test.run=TestChanges"},
	},
	{
		name:  "keyindex",
		files: []string{"replica/internal/keyindex/*.go"},
		tests: []string{"replica/internal/keyindex"},
	},
	{
		name:  "joins",
		files: []string{"replica/internal/local/behind.go"},
		tests: []string{"replica/internal/local"},
	},
	{
		name:     "share",
		files:    []string{"group/share/*.go", "internal/broker/sharegroup/*.go", "group/*share.go", "internal/kafka/*share*.go"},
		critical: []string{"group/share/partition.go", "group/share/position.go", "group/share/delivery.go"},
		tests: []string{
			"group/share", "internal/kafka/sharetest", "internal/kafka -test.run=Share", "transport/kafka/internal/differential -test.run=Share|UserWith",
		},
	},
	{
		name:     "process",
		files:    []string{"service/process*.go", "service/middleware.go", "service/grants.go", "service/internal/process/*.go"},
		critical: []string{"service/internal/process/timers.go", "service/internal/process/barrier.go"},
		tests:    []string{"service/internal/process", "service -test.run=Process|Timer|Expir|Middleware|Grants|Declar|WithoutKey|OnlyNewerFields|DefaultOptions"},
	},
	{
		name:     "trim",
		files:    []string{"service/kept.go", "service/internal/trim/*.go"},
		critical: []string{"service/internal/trim/groups.go", "service/internal/trim/reader.go", "service/internal/trim/round.go"},
		tests:    []string{"service/internal/trim", "service -test.run=Kept"},
	},
	{
		name:  "explore",
		files: []string{"samsatest/explore*.go", "samsatest/deployment.go", "samsatest/instance.go"},
		tests: []string{"samsatest -test.run=Plan|Sample|Pairs|NamesOf|Crash|Scale|CallIs|Deployment|Explore"},
	},
	{
		name:     "journal",
		files:    []string{"log/journal/*.go", "log/journal*.go"},
		critical: []string{"log/journal/checkpoint.go", "log/journal/replay.go", "log/write_buffer.go"},
		tests:    []string{"log/journal", "log -test.run=Journal", "replica/datadir -test.run=Journal"},
	},
	{
		name: "retention",
		critical: []string{
			"replica/internal/retention/*.go", "replica/internal/local/storage_times.go", "replica/internal/local/retention.go", "replica/internal/local/clock.go",
			"replica/node/delete_records.go",
		},
		tests: []string{
			"replica/internal/retention", "replica/internal/local", "replica/node",
			"internal/test/scenario -test.run=Retention|Expires|DeleteBefore|LowTraffic|^TestUpgrade", "internal/test/storage",
		},
	},
	{
		name: "unhandled",
		critical: []string{
			"group/unhandled.go", "internal/cluster/slowest_positions.go", "replica/node/group_positions.go", "replica/node/unhandled.go",
		},
		tests: []string{"group -test.run=Unhandled", "replica/node -test.run=Hold|Held|CaughtUp", "internal/test/storage"},
	},
	{
		name: "choices",
		critical: []string{
			"partition/config_choices.go", "internal/cluster/topic_reconcile.go", "internal/cluster/topic_held.go",
			"replica/node/unhandled_count.go", "replica/node/unhandled_tombstones.go",
		},
		tests: []string{
			"partition -test.run=Choice|Default|Holds", "replica/node -test.run=Held|Hold",
			"internal/test/storage -test.run=Tombstone|EnsureTopic|Postponed|UseDefault|Apply|CountHeld",
			"internal/test/scenario -test.run=EnsureTopic|SevenDays|HeldRecords", "transport/kafka/remote -test.run=ApplyOnKafka",
		},
	},
	{
		name: "replay",
		critical: []string{
			"service/internal/backlog/replay*.go", "service/internal/backlog/plan.go",
			"service/internal/backlog/schedule.go", "service/internal/backlog/heap.go", "service/internal/backlog/index.go",
			"service/handle/wait_log_open.go",
		},
		tests: []string{"service/internal/backlog", "service/handle/window", "service/handle"},
	},
	{
		name:  "pause",
		files: []string{"service/jobs/pause.go", "service/handle/control_pause.go", "service/health/pause.go", "group/pause.go", "partition/topics/pause.go"},
		tests: []string{"service/health -test.run=Pause", "service/jobs/internal/blackbox -test.run=Pause|Resume"},
	},
	{
		name:  "resize",
		files: []string{"internal/broker/resize/*.go"},
		critical: []string{
			"internal/broker/resize/voters.go", "internal/broker/resize/steps.go", "internal/broker/resize/executor.go",
			"internal/broker/resize/layout.go", "internal/broker/resize/replacement.go", "internal/broker/resize/substitution.go",
		},
		tests: []string{"internal/broker/resize", "internal/test/scenario -test.run=Resize|LostBroker"},
	},
	{
		name:     "pruning",
		critical: []string{"service/backup/upkeep.go", "service/backup/internal/archive/upkeep.go", "service/backup/internal/archive/partition.go"},
		tests:    []string{"service/backup/internal/archive", "service/backup"},
	},
	{
		name:     "keep",
		critical: []string{"service/backup/keep.go", "service/backup/internal/archive/keep.go"},
		tests:    []string{"service/backup/internal/archive", "service/backup -test.run=Keep"},
	},
	{
		name:     "deliveries",
		critical: []string{"group/consume/delivered_ranges.go"},
		tests:    []string{"group/consume -test.run=Deliver|Commit"},
	},
	{
		name: "intents",
		critical: []string{
			"service/handle/dead_letter_intent.go", "service/handle/window/letter_intent.go", "service/internal/backlog/watch.go",
			"service/internal/logread/dead_letter.go",
		},
		tests: []string{
			"service/handle/window -test.run=Intent", "service/internal/backlog -test.run=Watch",
			"service/internal/logread -test.run=FindLetters", "service/handle -test.run=Intent|LetterOf",
			"service/handle/internal/model",
		},
	},
	{
		name:  "coordinator",
		files: []string{"group/coordinator/*.go", "group/service*.go", "group/txn/coordinator.go", "group/txn/requests.go", "group/txn/stall.go"},
		tests: []string{"group/coordinator", "group -test.run=Service|Hold|CommitInTransaction", "group/txn", "group", "internal/test/scenario -test.run=Transact"},
	},
	{
		name: "deferral",
		files: []string{
			"internal/transactor/join.go", "internal/cluster/transaction_markers.go", "replica/internal/local/transaction.go", "replica/node/transaction_orphans.go",
			"partition/produce/transaction.go",
		},
		tests: []string{"replica/node -test.run=Transaction|Marker|Join|StableOffset", "internal/test/scenario -test.run=Transact|Commit|Markers"},
	},
	{
		name:  "scheduler",
		files: []string{"service/internal/scheduler/*.go", "service/internal/scheduler/jobtable/*.go"},
		critical: []string{
			"service/internal/scheduler/owner.go", "service/internal/scheduler/owner_round.go", "service/internal/scheduler/discard.go",
			"service/internal/scheduler/send_order.go", "service/internal/scheduler/jobtable/checkpoint.go",
			"service/internal/scheduler/jobtable/index.go", "service/internal/scheduler/jobtable/round.go",
			"service/internal/scheduler/jobtable/claim.go", "service/internal/scheduler/sweep_search.go",
		},
		tests: []string{
			"service/internal/scheduler/jobtable", "service/internal/scheduler", "service/internal/scheduler/blackbox",
			"service -test.run=^TestJobs|Job$|TheJobs|TheID|ItsID|IDs$|^TestID|^TestRepeats|EmptyID|PlainOutput", "service/jobs/internal/blackbox",
		},
	},
	{
		name:     "follower",
		critical: []string{"internal/cluster/follow/cursor.go", "service/internal/logread/tail.go"},
		tests:    []string{"internal/cluster/follow", "service/internal/logread -test.run=Tail|Followers"},
	},
	{
		name:  "state",
		files: []string{"service/internal/keystate/*.go", "service/handle/state*.go", "service/state*.go"},
		tests: []string{
			"service/internal/keystate", "service -test.run=State|OlderBuild|FailedMerge|HasReferences|NewKeys",
			"service/handle -test.run=State|HotKey|Rename|FormerGroup|AdoptValues|OwnerTopic",
		},
	},
	{
		name:     "cron",
		files:    []string{"service/internal/cron/*.go", "service/cron*.go", "service/jobs/cron.go"},
		critical: []string{"service/internal/cron/planner.go", "service/internal/cron/retry.go", "service/cron_enqueuer.go"},
		tests:    []string{"service/internal/cron", "service -test.run=Cron|PackageOf"},
	},
	{
		name:  "flow",
		files: []string{"service/ops/page/flow*.go", "service/ops/page/internal/flowchart/*.go", "service/handle/outbox_topics.go"},
		tests: []string{"service/ops/page/internal/flowchart", "service/ops/page -test.run=Flow"},
	},
	{
		name: "replacement",
		files: []string{
			"internal/broker/resize/presence.go", "internal/broker/resize/replace*.go", "internal/broker/resize/substitution.go",
			"partition/outage.go", "partition/replacement.go", "replica/control/replacement.go",
		},
		tests: []string{
			"internal/broker/resize -test.run=Replace|Losses|InRackOf", "partition -test.run=Placements|Outage|Readmission", "replica/control -test.run=Replace|Outage|Surviv",
			"internal/test/scenario -test.run=LostBroker",
		},
	},
	{
		name:     "leftovers",
		critical: []string{"internal/broker/leftover/*.go", "partition/topics/leftover.go"},
		tests:    []string{"partition/topics", "internal/broker/leftover", "internal/test/groups"},
	},
	{
		name:  "acl",
		files: []string{"partition/acl/*.go", "internal/grant/*.go", "internal/broker/*acl*.go", "partition/acl.go", "replica/control/acl.go"},
		tests: []string{
			"partition/acl", "internal/grant", "partition -test.run=ACL", "replica/control -test.run=ACL|Enforcement",
			"internal/broker -test.run=ACL|Authoriz|Hidden|Enforcement|AllowsNothing", "internal/test/requests",
		},
	},
	{
		name: "limits",
		files: []string{
			"partition/limits/*.go", "group/limits.go", "group/coordinator/limits.go", "group/txn/limits.go",
			"internal/broker/limits.go", "replica/control/limits.go",
		},
		tests: []string{
			"partition/limits", "group -test.run=Limit|Refus|Admitted|Weight", "group/coordinator -test.run=Limit|Usage|Expiry|Timers",
			"replica/control -test.run=Limit", "internal/test/scenario -test.run=Limit|GroupUsage|MakeSpace",
		},
	},
	{
		name:     "removal",
		critical: []string{"log/removal/*.go", "replica/node/removal.go"},
		tests:    []string{"log/removal", "replica/node -test.run=Removal", "internal/test/storage", "replica/datadir -test.run=Remov|Discard"},
	},
	{
		name:     "truncation",
		critical: []string{"log/retain.go", "log/truncate.go", "log/reclaim.go", "log/bounds.go", "log/epochs.go", "log/recover.go"},
		tests:    []string{"log"},
	},
	{
		name:     "compaction",
		critical: []string{"log/compact*.go", "replica/internal/local/compact.go"},
		tests:    []string{"log", "replica/internal/local"},
	},
	{
		name:     "watermark",
		critical: []string{"replica/leader.go", "replica/follower.go", "replica/isr.go", "replica/discard.go", "replica/internal/local/high_watermark.go"},
		tests:    []string{"replica", "replica/internal/local"},
	},
	{
		name: "voters",
		critical: []string{
			"replica/quorum/conf_change.go", "replica/quorum/membership.go", "replica/quorum/replacement.go", "replica/node/controller_voters.go",
		},
		tests: []string{"replica/quorum", "replica/node"},
	},
	{
		name: "commits",
		critical: []string{
			"group/commit.go", "group/expire.go", "group/consume/commit.go", "group/consume/commit_shared.go", "group/consume/progress.go", "group/consume/position.go",
			"group/consume/start_offset.go", "group/consume/truncation.go",
		},
		tests: []string{"group/consume", "group"},
	},
	{
		name: "window",
		critical: []string{
			"service/handle/window/window.go", "service/handle/window/position.go",
			"service/handle/window/schedule.go", "service/handle/window/wait_log.go", "service/handle/window/wait_start.go",
		},
		tests: []string{"service/handle/window", "service/handle"},
	},
	{
		name:     "handlercommit",
		critical: []string{"offsets/handlercommit/*.go"},
		tests:    []string{"offsets/handlercommit", "service/handle/window"},
	},
	{
		name:     "hold",
		critical: []string{"service/handle/hold.go", "service/handle/commit.go", "service/handle/maintenance.go", "service/handle/truncation.go"},
		tests:    []string{"service/handle"},
	},
	{
		name:     "rename",
		critical: []string{"service/internal/rename/*.go", "service/handle/rename.go"},
		tests:    []string{"service/internal/rename", "service/handle -test.run=Renam|Former", "service -test.run=Renam|Former|Handover"},
	},
	{
		name: "ledger",
		critical: []string{
			"offsets/sqloffsets/internal/ledger/*.go", "offsets/sqloffsets/progress.go", "offsets/sqloffsets/outbox/expire.go",
			"offsets/sqloffsets/outbox/kept.go",
		},
		tests: []string{
			"offsets/sqloffsets/internal/ledger", "offsets/sqloffsets -test.run=Progress",
			"offsets/sqloffsets/outbox -test.run=TestExpire|MayKeep|KeptRows|AccessDenied",
		},
	},
	{
		name:     "jsoncodec",
		critical: []string{"internal/base/jsoncodec/*.go"},
		tests:    []string{"internal/base/jsoncodec"},
	},
	{
		name:     "fetchbudget",
		critical: []string{"internal/base/fetchbudget/*.go"},
		tests:    []string{"internal/base/fetchbudget"},
	},
	{
		name:     "spare",
		critical: []string{"internal/transactor/spare_id.go"},
		tests:    []string{"internal/transactor", "internal/test/scenario -test.run=BusyTransactor"},
	},
}

// mutants returns all mutants of the area.
func (a area) mutants(t *testing.T) []mutant {
	return mutateFiles(t, slices.Concat(a.files, a.critical))
}

// criticalMutants returns the mutants of which none may survive.
func (a area) criticalMutants(t *testing.T) []mutant {
	return slices.DeleteFunc(mutateFiles(t, a.critical), func(m mutant) bool { return !m.comparison })
}

func mutateFiles(t *testing.T, patterns []string) (all []mutant) {
	var paths []string
	for _, pattern := range patterns {
		matches, err := filepath.Glob(filepath.Join(moduleRoot, pattern))
		require.NoError(t, err)
		require.NotEmpty(t, matches, "no file matches %s", pattern)
		paths = append(paths, matches...)
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		mutants, err := mutate(strings.TrimPrefix(filepath.ToSlash(path), moduleRoot+"/"), string(text))
		require.NoError(t, err)
		all = append(all, mutants...)
	}
	return all
}

// equivalent returns the IDs of the mutants that are known not to change behaviour.
func (a area) equivalent(t *testing.T) (ids []string) {
	text, err := os.ReadFile("testdata/equivalent/" + a.name + ".txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			ids = append(ids, words[0])
		}
	}
	return ids
}

func TestEquivalentMutantsStillExist(t *testing.T) {
	for _, a := range areas {
		mutants := a.mutants(t)
		t.Logf("%s has %d mutants, of which %d are critical", a.name, len(mutants), len(a.criticalMutants(t)))
		for _, id := range a.equivalent(t) {
			if !slices.ContainsFunc(mutants, func(m mutant) bool { return m.id == id }) {
				t.Errorf("the code of mutant %s has changed; remove it from testdata/equivalent/%s.txt", id, a.name)
			}
		}
	}
}
