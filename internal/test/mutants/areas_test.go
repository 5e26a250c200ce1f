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
	tests []string // a package, optionally followed by a flag; the most direct ones come first
}

var areas = []area{
	{
		name:  "handover",
		files: []string{"service/internal/handover/*.go", "service/internal/rename/commits.go"},
		tests: []string{"service/internal/handover", "service -test.run=Handover|HandlerAndProcess|HandlerFinds|ProcessPauses", "internal/test/servicelife -test.run=TestChanges"},
	},
	{
		name:  "keyindex",
		files: []string{"replica/internal/keyindex/*.go"},
		tests: []string{"replica/internal/keyindex"},
	},
	{
		name:  "joins",
		files: []string{"replica/local/behind.go", "replica/quorum/founded.go"},
		tests: []string{"replica/local", "replica/quorum -test.run=Found"},
	},
	{
		name:  "share",
		files: []string{"internal/share/*.go", "internal/broker/sharegroup/*.go", "group/*share.go", "internal/kafka/*share*.go"},
		tests: []string{
			"internal/share", "internal/kafka/sharetest", "internal/kafka -test.run=Share", "transport/kafka/internal/differential -test.run=Share|UserWith",
		},
	},
	{
		name:  "process",
		files: []string{"service/process*.go", "service/middleware.go", "service/grants.go", "service/internal/process/*.go"},
		tests: []string{"service/internal/process", "service -test.run=Process|Timer|Expir|Middleware|Grants|Declar|WithoutKey|OnlyNewerFields|DefaultOptions"},
	},
	{
		name:  "explore",
		files: []string{"samsatest/explore*.go", "samsatest/deployment.go", "samsatest/instance.go"},
		tests: []string{"samsatest -test.run=Plan|Sample|Pairs|NamesOf|Crash|Scale|CallIs|Deployment|Explore"},
	},
	{
		name:  "journal",
		files: []string{"internal/journal/*.go", "log/journal*.go"},
		tests: []string{"internal/journal", "log -test.run=Journal", "replica/datadir -test.run=Journal"},
	},
	{
		name:  "retention",
		files: []string{"replica/internal/retention/*.go", "replica/local/arrivals.go", "replica/local/retention.go"},
		tests: []string{
			"replica/internal/retention", "replica/local", "replica/node -test.run=Retention|DeleteBefore",
			"internal/test/scenario -test.run=Retention|Expires|DeleteBefore|LowTraffic|^TestUpgrade",
		},
	},
	{
		name:  "replay",
		files: []string{"service/internal/backlog/replay.go", "service/internal/backlog/checkpoint.go", "service/handle/wait_log_open.go"},
		tests: []string{"service/internal/backlog", "service/handle -test.run=WaitLog", "service/handle/window", "service/handle -test.run=."},
	},
	{
		name:  "pause",
		files: []string{"service/jobs/pause.go", "service/handle/control_pause.go", "service/health/pause.go", "group/pause.go", "internal/topics/pause.go"},
		tests: []string{"service/health -test.run=Pause", "service/jobs -test.run=Pause|Resume"},
	},
	{
		name:  "resize",
		files: []string{"internal/broker/resize/*.go"},
		tests: []string{"internal/broker/resize", "internal/test/scenario -test.run=Resize"},
	},
	{
		name:  "pruning",
		files: []string{"service/backup/upkeep.go"},
		tests: []string{"service/backup -test.run=Prun|Upkeep", "service/backup -test.run=."},
	},
	{
		name:  "coordinator",
		files: []string{"internal/coordinator/*.go", "group/service*.go", "internal/txn/coordinator.go", "internal/txn/requests.go", "internal/txn/stall.go"},
		tests: []string{"internal/coordinator", "group -test.run=Service|Hold|CommitInTransaction", "internal/txn", "group", "internal/test/scenario -test.run=Transact"},
	},
	{
		name: "deferral",
		files: []string{
			"internal/transactor/join.go", "internal/cluster/transaction_markers.go", "replica/local/transaction.go", "replica/node/transaction_orphans.go",
			"partition/produce/transaction.go",
		},
		tests: []string{"replica/node -test.run=Transaction|Marker|Join|StableOffset", "internal/test/scenario -test.run=Transact|Commit|Markers"},
	},
	{
		name:  "scheduler",
		files: []string{"service/internal/scheduler/*.go", "service/internal/scheduler/jobtable/*.go"},
		tests: []string{
			"service/internal/scheduler/jobtable", "service/internal/scheduler",
			"service -test.run=^TestJobs|Job$|TheJobs|TheID|ItsID|IDs$|^TestID|^TestRepeats|EmptyID|PlainOutput", "service/jobs",
		},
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
		name:  "cron",
		files: []string{"service/internal/cron/*.go", "service/cron*.go", "service/jobs/cron.go"},
		tests: []string{"service/internal/cron", "service -test.run=Cron|PackageOf"},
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
		name:  "leftovers",
		files: []string{"internal/broker/leftover/*.go", "internal/topics/leftover.go"},
		tests: []string{"internal/topics", "internal/broker/leftover", "internal/test/leftover"},
	},
	{
		name:  "acl",
		files: []string{"internal/acl/*.go", "internal/acl/grant/*.go", "internal/broker/*acl*.go", "partition/acl.go", "replica/control/acl.go"},
		tests: []string{
			"internal/acl", "internal/acl/grant", "partition -test.run=ACL", "replica/control -test.run=ACL|Enforcement",
			"internal/broker -test.run=ACL|Authoriz|Hidden|Enforcement|AllowsNothing", "internal/test/permissions",
		},
	},
	{
		name: "limits",
		files: []string{
			"internal/limits/*.go", "group/limits.go", "internal/coordinator/limits.go", "internal/txn/limits.go",
			"internal/broker/limits.go", "replica/control/limits.go",
		},
		tests: []string{
			"internal/limits", "group -test.run=Limit|Refus|Admitted|Weight", "internal/coordinator -test.run=Limit|Usage|Expiry|Timers",
			"replica/control -test.run=Limit", "internal/test/scenario -test.run=Limit|GroupUsage|MakeSpace",
		},
	},
}

// mutants returns all mutants of the area.
func (a area) mutants(t *testing.T) (all []mutant) {
	for _, pattern := range a.files {
		paths, err := filepath.Glob(filepath.Join(moduleRoot, pattern))
		require.NoError(t, err)
		require.NotEmpty(t, paths, "no file matches %s", pattern)
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			mutants, err := mutate(strings.TrimPrefix(filepath.ToSlash(path), moduleRoot+"/"), string(text))
			require.NoError(t, err)
			all = append(all, mutants...)
		}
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
		t.Logf("%s has %d mutants", a.name, len(mutants))
		for _, id := range a.equivalent(t) {
			if !slices.ContainsFunc(mutants, func(m mutant) bool { return m.id == id }) {
				t.Errorf("the code of mutant %s has changed; remove it from testdata/equivalent/%s.txt", id, a.name)
			}
		}
	}
}
