package servicelife

import (
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/test/indexfault"
)

// An indexStress makes the agenda depend on the files of the brokers' key indexes, and damages them. The owners of
// its states cache at most a value or two, and their topics have the smallest segments, each of which ends in a run.
type indexStress struct {
	indexfault.Injector
	rng *rand.Rand // separate, so that a seed has the same operations with and without the stress
}

// smallStateSegments is the number of segments of 1 KiB that the live values of a partition may fill beyond the fixed
// allowance of files. They have no marker by which to count them.
const smallStateSegments = 4

var smallStateTopics = []samsa.TopicConfig{
	{Name: taskCounts.Codec.Name, Partitions: tasks.Settings.Partitions, Compact: true, SegmentBytes: 1 << 10},
	{Name: offerStates.Codec.Name, Partitions: 6, Compact: true, SegmentBytes: 1 << 10},
}

// newIndexStress returns nil for half of the seeds.
func newIndexStress(t *testing.T, seed uint64) *indexStress {
	if seed%2 == 0 {
		return nil
	}
	s := &indexStress{rng: rand.New(rand.NewPCG(seed, 0))}
	testhook.StateCacheBytes = []int{1, 1, 1000}[s.rng.IntN(3)]
	t.Cleanup(func() { testhook.StateCacheBytes = 0 })
	return s
}

func (sim *simulation) clusterLogger() *slog.Logger {
	if sim.indexStress == nil {
		return sim.logger()
	}
	return sim.indexStress.Logger(sim.logger().Handler())
}

// beginIndexStress must precede the first start of the agenda, which would create its states with default segments.
func (sim *simulation) beginIndexStress() {
	if sim.indexStress == nil {
		return
	}
	for _, id := range sim.cluster.Brokers() {
		sim.indexStress.Watch(sim.cluster.Disk(id))
	}
	for _, cfg := range smallStateTopics {
		sim.must(sim.client.CreateTopic(sim.ctx, cfg))
	}
}

// damageIndex may damage an index file of a broker, which is running or stopped.
func (sim *simulation) damageIndex(id samsa.BrokerID) {
	s := sim.indexStress
	if s == nil || s.rng.IntN(2) == 0 {
		return
	}
	disk, stopped := sim.cluster.Disk(id), sim.cluster.Broker(id) == nil
	if stopped {
		disk.Revive()
	}
	if description := s.Damage(disk, "samsa", s.rng); description != "" {
		sim.logEvent("broker %d (stopped: %t): %s", id, stopped, description)
	}
}

// stressIndexes follows an operation. It damages files, and then requires Get to count at least the tasks that have a
// receipt, and at most those that were sent.
func (sim *simulation) stressIndexes() {
	if sim.indexStress == nil {
		return
	}
	for _, id := range sim.cluster.Brokers() {
		sim.damageIndex(id)
	}
	if sim.app == nil {
		return
	}
	handled, sent := sim.checkAgenda(), make(map[string]int)
	for _, t := range sim.agenda.tasks {
		sent[t.Account]++
	}
	for account, atLeast := range handled {
		count, _, err := taskCounts.Get(sim.ctx, sim.app.App, account)
		sim.must(err)
		sim.require(atLeast <= count && count <= sent[account], "state", "Get returns %d for %s, which has %d receipts and %d tasks", count, account, atLeast, sent[account])
	}
}
