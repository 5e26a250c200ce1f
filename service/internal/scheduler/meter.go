package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/partition/limits"
)

// An Instance identifies a [Service] in the groups of all its topics.
type Instance struct {
	Token  uint64
	MaxIDs int64
}

const (
	instancePrefix = ".max"
	instanceFormat = "%d-%x"
)

// memberSuffix returns the end of the instance's member IDs. Kafka and brokers of all releases keep that.
func (in Instance) memberSuffix() string {
	if in.MaxIDs == limits.Unlimited {
		return ""
	}
	return instancePrefix + fmt.Sprintf(instanceFormat, in.MaxIDs, in.Token)
}

// InstancesOf returns the candidates that advertise a limit, given the members of a scheduler's group.
func InstancesOf(members []samsa.MemberInfo) (all []Instance) {
	for _, m := range members {
		var in Instance
		_, suffix, _ := strings.Cut(m.ID, instancePrefix)
		_, err := fmt.Sscanf(suffix, instanceFormat, &in.MaxIDs, &in.Token)
		if err == nil && in.MaxIDs > 0 && !slices.Contains(all, in) { // a lost member stays beside its successor for a while
			all = append(all, in)
		}
	}
	return all
}

// idsInProcess counts the IDs in the indexes of all services, which may belong to different clusters.
var idsInProcess atomic.Int64

// A meter counts the IDs that each instance would hold if it owned all its topics. It does no I/O, and is
// safe for concurrent use.
type meter struct {
	self      Instance
	isDefault bool // the limit stands for the memory, so it covers the whole process

	mu     sync.Mutex
	tables map[string]*tableUsage // by topic
	totals map[Instance]usage
}

type usage struct {
	ids       int64
	unapplied int64 // commands that may add an ID
}

type tableUsage struct {
	usage
	owned     bool       // ids is the size of an index in this process
	instances []Instance // including self
}

// held returns the IDs that are in memory.
func (t *tableUsage) held() int64 {
	if t.owned {
		return t.ids
	}
	return 0
}

func newMeter(maxIDs int) *meter {
	return &meter{
		self: Instance{rand.Uint64(), limits.JobIDs.Resolve(maxIDs, sysmem.Available())}, isDefault: maxIDs == 0,
		tables: make(map[string]*tableUsage), totals: make(map[Instance]usage),
	}
}

// update changes the usage of a topic, and the totals with it.
func (m *meter) update(topic string, change func(*tableUsage)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.tables[topic]
	if t == nil {
		t = &tableUsage{instances: []Instance{m.self}}
		m.tables[topic] = t
	}
	before := *t
	change(t)
	m.addToTotals(&before, -1)
	m.addToTotals(t, 1)
	idsInProcess.Add(t.held() - before.held())
}

func (m *meter) addToTotals(t *tableUsage, sign int64) {
	for _, in := range t.instances {
		total := m.totals[in]
		if m.totals[in] = (usage{total.ids + sign*t.ids, total.unapplied + sign*t.unapplied}); m.totals[in] == (usage{}) {
			delete(m.totals, in)
		}
	}
}

// setOwned records the size of an owner's index.
func (m *meter) setOwned(topic string, ids int) {
	m.update(topic, func(t *tableUsage) { t.owned, t.ids = true, int64(ids) })
}

func (m *meter) disown(topic string) { m.update(topic, func(t *tableUsage) { t.owned = false }) }

// setSurveyed records the description of a topic's group.
func (m *meter) setSurveyed(topic string, committed usage, instances []Instance) {
	m.update(topic, func(t *tableUsage) {
		if t.unapplied = committed.unapplied; !t.owned {
			t.ids = committed.ids
		}
		if t.instances = instances; !slices.Contains(instances, m.self) {
			t.instances = append(instances, m.self)
		}
	})
}

// retain forgets the topics that are neither listed nor owned.
func (m *meter) retain(listed map[string]*candidate) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for topic, t := range m.tables {
		if listed[topic] == nil && !t.owned {
			m.addToTotals(t, -1)
			delete(m.tables, topic)
		}
	}
}

// admit counts one more ID in an owner's index of the given size, or returns the reason for a refusal.
func (m *meter) admit(topic string, ids int) (reason string) {
	m.update(topic, func(t *tableUsage) {
		uncounted := int64(ids) - t.ids
		t.ids = int64(ids)
		if reason = m.refusal(t, func(total usage) int64 { return total.ids + uncounted }); reason == "" {
			t.ids++
		}
	})
	return reason
}

// admitCommand is like admit for a sender, who must assume that each unapplied command adds an ID.
func (m *meter) admitCommand(topic string) (reason string) {
	m.update(topic, func(t *tableUsage) {
		if reason = m.refusal(t, func(total usage) int64 { return total.ids + total.unapplied }); reason == "" {
			t.unapplied++
		}
	})
	return reason
}

// admitPosted is like admitCommand, but leaves the last IDs to the owner, who counts them exactly.
func (m *meter) admitPosted(topic string) (ok bool) {
	m.update(topic, func(t *tableUsage) {
		if ok = m.refusal(t, func(total usage) int64 { return total.ids + total.unapplied + maxPosted }) == ""; ok {
			t.unapplied++
		}
	})
	return ok
}

func (m *meter) refusal(t *tableUsage, count func(usage) int64) string {
	for _, in := range t.instances {
		used := count(m.totals[in])
		if in == m.self && m.isDefault {
			used = max(used, idsInProcess.Load())
		}
		if used >= in.MaxIDs {
			return fmt.Sprintf("an App that may deliver them counts %d pending and remembered IDs in all its topics, and its limit is %d; "+
				"give that App more memory or raise its %s, or wait for IDs to leave their Topic.IDWindow", used, in.MaxIDs, limits.JobIDs.Setting)
		}
	}
	return ""
}
