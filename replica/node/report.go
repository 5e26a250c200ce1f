package node

import (
	"log/slog"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// The controller's events go to the log. A restart in good order is no reason to warn: replicas
// leave the ISR and come back, and a partition may be without a leader for a moment.

// levels are those of the events that are worth more than a line.
var levels = map[control.EventKind]slog.Level{
	control.FencedSilent:     slog.LevelWarn,
	control.FencedBroken:     slog.LevelWarn,
	control.CopyDiscarded:    slog.LevelWarn,
	control.BalancedElection: slog.LevelWarn,
	control.UncleanElection:  slog.LevelError,
}

// report logs an event. It is called right after the event's entry has been applied.
func (d *desk) report(e control.Event) {
	level := levels[e.Kind] // zero is Info
	switch {
	case e.Kind == control.LevelRaised:
		d.logger.Info(e.Kind.String(), "level", e.Level)
		return
	case e.Partition == (partition.ID{}):
		d.logger.Log(d.ctx, level, "broker "+e.Kind.String(), "broker", e.Broker, "epoch", e.Epoch)
		return
	case e.Kind == control.ReplicaIncomplete:
		topic, _ := d.TopicByID(e.Partition.Topic)
		d.logger.Warn(e.Kind.String(), "broker", e.Broker, "partition", dirName(topic.Config.Name, e.Partition.Partition))
		return
	case e.Kind == control.PartitionOffline:
		d.mu.Lock()
		defer d.mu.Unlock()
		d.offline = append(d.offline, lostLeader{e.Partition, time.Now()})
		return
	case e.Kind == control.ISRShrunk && !d.restarts(e.Partition):
		level = slog.LevelWarn
	}
	d.reportPartition(level, e.Kind.String(), e.Partition)
}

func (d *desk) reportPartition(level slog.Level, what string, id partition.ID) {
	topic, _ := d.TopicByID(id.Topic)
	st, _ := d.State(id)
	d.logger.Log(d.ctx, level, what, "partition", dirName(topic.Config.Name, id.Partition),
		"leader", st.Leader, "epoch", st.Epoch, "replicas", st.Replicas, "isr", st.ISR, "elr", st.ELR)
}

// restarts reports whether all replicas that are missing from the ISR are on brokers that have
// been shut down, or have just been started.
func (d *desk) restarts(id partition.ID) bool {
	st, _ := d.State(id)
	lately := time.Now().Add(-d.cfg.SessionTimeout)
	return !slices.ContainsFunc(st.Replicas, func(replica partition.BrokerID) bool {
		b, _ := d.Broker(replica)
		started, _ := d.started.Load(replica)
		at, _ := started.(time.Time)
		return !slices.Contains(st.ISR, replica) && !b.Stopping && !at.After(lately)
	})
}

// reportOffline logs the partitions that have been without a leader for a session. An operator
// has to start a broker, or to repair a disk.
func (d *desk) reportOffline(now time.Time) {
	then := now.Add(-d.cfg.SessionTimeout)
	d.mu.Lock()
	lately := slices.DeleteFunc(slices.Clone(d.offline), func(l lostLeader) bool { return !l.at.After(then) })
	before := d.offline[:len(d.offline)-len(lately)]
	d.offline = lately
	d.mu.Unlock()
	for _, l := range before {
		switch st, ok := d.State(l.id); {
		case !ok || st.Leader != partition.NoBroker:
		case slices.ContainsFunc(st.ELR, d.isActive): // its election is under way
			d.report(control.Event{Kind: control.PartitionOffline, Partition: l.id})
		default:
			d.reportPartition(slog.LevelError, control.PartitionOffline.String(), l.id)
		}
	}
}

func (d *desk) isActive(id partition.BrokerID) bool {
	b, ok := d.Broker(id)
	return ok && !b.Fenced && !b.Stopping
}
