package model

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
)

func (w *world) readLog(client *samsa.Client, topic string, p int) logState {
	l, _ := w.readLogAndID(client, topic, p)
	return l
}

func (w *world) readLogAndID(client *samsa.Client, topic string, p int) (l logState, id string) {
	part := client.Topic(topic).Partition(samsa.PartitionID(p))
	start, end, err := part.Bounds(w.ctx)
	w.must(err)
	for rec, err := range part.Range(w.ctx, start, end.Offset) {
		if errors.Is(err, samsa.ErrOutOfRange) && topic == metricsTopic {
			return w.readLogAndID(client, topic, p)
		}
		w.must(err)
		l.entries = append(l.entries, entry{rec.Offset, string(rec.Key), string(rec.Value)})
	}
	l.start, l.end = start, end.Offset
	return l, end.TopicID
}

// readCluster returns the records that a cluster has. The topics in changed appear under their archived names and IDs.
func (w *world) readCluster(at *site, client *samsa.Client, changed []backup.RestoredTopic) *state {
	s := &state{from: at.opened, topics: make(map[string]topicState), commit: -1}
	for _, name := range unexported.KnownTopics(client) {
		restored := backup.RestoredTopic{ArchivedName: name}
		if i := slices.IndexFunc(changed, func(t backup.RestoredTopic) bool { return t.Name == name }); i >= 0 {
			restored = changed[i]
		}
		if !slices.Contains(modelTopics, restored.ArchivedName) {
			continue
		}
		var t topicState
		for p := range unexported.KnownPartitions(client, name) {
			l, id := w.readLogAndID(client, name, p)
			if t.id, t.logs = id, append(t.logs, l); id == restored.ID {
				t.id = restored.ArchivedID
			}
		}
		s.topics[restored.ArchivedName] = t
	}
	info, err := client.Group(bankGroup).Info(w.ctx)
	w.must(err)
	for _, p := range info.Partitions {
		s.commit = p.Committed
	}
	return s
}

// compare checks a restored cluster against a claim, and against the offsets that had been handed out by
// the time of the restore. It returns got with the whole history of each log.
func (w *world) compare(c claim, got *state, restoredAt time.Time) *state {
	fail := func(rule, format string, args ...any) {
		w.check(rule, fmt.Errorf("point %d, as of %v to %v: %s", c.point, w.clock(c.from), w.clock(c.to), fmt.Sprintf(format, args...)))
	}
	states, whole := w.history.during(c), got.clone()
	for _, name := range modelTopics {
		t := got.topics[name]
		// A restore adds the partitions of later points.
		candidates := slices.DeleteFunc(slices.Clone(states), func(s *state) bool { return s.topics[name].id != t.id || len(s.topics[name].logs) > len(t.logs) })
		if len(candidates) == 0 {
			fail("records", "the cluster had no topic %s with the ID %q and at most %d partitions", name, t.id, len(t.logs))
		}
		for p, l := range t.logs {
			// A start offset need not fall when an old directory returns.
			maxStart := w.highest(logID{t.id, p}, c.to).start
			if name == metricsTopic && time.Since(got.from) >= metricsRetention {
				maxStart = l.end // the restored cluster may have applied its retention
			} else if name == metricsTopic {
				maxStart = max(maxStart, w.expiredBefore(c.to))
			}
			entries, rule, err := findHistory(candidates, name, p, l, maxStart)
			if err != nil {
				fail(rule, "%s/%d %v", name, p, err)
			}
			whole.topics[name].logs[p].entries = entries
			if used := w.highest(logID{t.id, p}, restoredAt).next; l.end < used {
				fail("offsets", "%s/%d continues at %d, and a record had the offset %d", name, p, l.end, used-1)
			}
		}
	}
	if !slices.ContainsFunc(states, func(s *state) bool { return s.commit == got.commit }) {
		fail("bank", "the commit is %d, and not between %d and %d", got.commit, states[0].commit, states.current().commit)
	}
	if err := checkBank(got); err != nil {
		fail("bank", "%v", err)
	}
	return whole
}

// findHistory returns the entries of the newest state in which a log was like got.
func findHistory(states history, topic string, p int, got logState, maxStart samsa.Offset) (entries []entry, rule string, err error) {
	if got.start > maxStart || !slices.ContainsFunc(states, func(s *state) bool { return s.topics[topic].log(p).start <= got.start }) {
		return nil, "records", fmt.Errorf("starts at %d, and not between %d and %d", got.start, states[0].topics[topic].log(p).start, maxStart)
	}
	for _, s := range slices.Backward(states) {
		entries = s.topics[topic].log(p).entries
		if topic != tableTopic && slices.Equal(got.entries, entriesFrom(entries, got.start)) ||
			topic == tableTopic && isSubsequence(got.entries, entries) && maps.Equal(tableOf(got.entries), tableOf(entries)) {
			return entries, "", nil
		}
	}
	if topic == tableTopic {
		return nil, "table", fmt.Errorf("has %v, which is not %v or a later table", tableOf(got.entries), tableOf(entries))
	}
	return nil, "records", fmt.Errorf("has %v, which is not %v or a later log", got.entries, entriesFrom(entries, got.start))
}

// expiredBefore returns the offset below which retention may have deleted the metrics by some time.
func (w *world) expiredBefore(by time.Time) (offset samsa.Offset) {
	for _, s := range w.history {
		if by.Sub(s.from) < metricsRetention {
			break
		}
		offset = max(offset, s.topics[metricsTopic].log(0).end)
	}
	return offset
}

func isSubsequence(part, all []entry) bool {
	for _, e := range all {
		if len(part) > 0 && part[0] == e {
			part = part[1:]
		}
	}
	return len(part) == 0
}

// checkBank verifies that the books will balance once the group has processed the transfers from its commit on.
func checkBank(s *state) error {
	transfers := s.topics[transfersTopic].log(0).entries
	if s.commit >= 0 && !slices.ContainsFunc(transfers, func(e entry) bool { return e.offset == s.commit-1 }) {
		return fmt.Errorf("the transfer before the commit %d is missing", s.commit)
	}
	for p, ledger := range s.topics[ledgerTopic].logs {
		booked := make(map[string]bool)
		for _, e := range ledger.entries {
			booked[e.value] = true
		}
		for _, e := range entriesBefore(transfers, s.commit) {
			if !booked[e.value] {
				return fmt.Errorf("%s is committed, and missing from %s/%d", e.value, ledgerTopic, p)
			}
		}
	}
	return nil
}
