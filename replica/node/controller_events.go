package node

import (
	"log/slog"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// This file logs the controller's events. An orderly restart should cause no warnings, even though
// replicas leave and rejoin the ISR, and a partition may briefly have no leader.

// eventLogLevels lists the events that are logged above Info.
var eventLogLevels = map[control.EventKind]slog.Level{
	control.FencedSilent:     slog.LevelWarn,
	control.FencedBroken:     slog.LevelWarn,
	control.ReplicaDiscarded: slog.LevelWarn,
	control.BalancedElection: slog.LevelWarn,
	control.SurvivorElection: slog.LevelWarn,
	control.LeaderCutOff:     slog.LevelWarn,
	control.UncleanElection:  slog.LevelError,
}

// logEvent logs a controller event. It is called right after the event's entry has been applied.
func (d *controllerRunner) logEvent(e control.Event) {
	level := eventLogLevels[e.Kind] // the zero value is Info
	switch {
	case e.Kind == control.LevelRaised:
		d.logger.Info(e.Kind.String(), "level", e.Level)
		return
	case e.Partition == (partition.ID{}):
		d.logger.Log(d.ctx, level, "broker "+e.Kind.String(), "broker", e.Broker, "epoch", e.Epoch)
		return
	case e.Kind == control.ReplicaIncomplete, e.Kind == control.LeaderCutOff:
		topic, _ := d.TopicByID(e.Partition.Topic)
		d.logger.Warn(e.Kind.String(), "broker", e.Broker, "partition", partitionDirName(topic.Config.Name, e.Partition.Partition))
		return
	case e.Kind == control.PartitionOffline:
		d.mu.Lock()
		defer d.mu.Unlock()
		d.unloggedOfflinePartitions = append(d.unloggedOfflinePartitions, offlinePartition{e.Partition, time.Now()})
		d.tickers.periodicTasks.Request()
		return
	case e.Kind == control.ISRShrunk && !d.isrShrankDueToRestart(e.Partition):
		level = slog.LevelWarn
	}
	d.logPartitionEvent(level, e.Kind.String(), e.Partition)
}

func (d *controllerRunner) logPartitionEvent(level slog.Level, msg string, id partition.ID) {
	topic, _ := d.TopicByID(id.Topic)
	st, _ := d.State(id)
	d.logger.Log(d.ctx, level, msg, "partition", partitionDirName(topic.Config.Name, id.Partition),
		"leader", st.Leader, "epoch", st.Epoch, "replicas", st.Replicas, "isr", st.ISR, "elr", st.ELR)
}

// isrShrankDueToRestart reports whether all replicas that are missing from the ISR are on brokers
// that were shut down or have just started.
func (d *controllerRunner) isrShrankDueToRestart(id partition.ID) bool {
	st, _ := d.State(id)
	cutoff := time.Now().Add(-d.cfg.SessionTimeout)
	return !slices.ContainsFunc(st.Replicas, func(replica partition.BrokerID) bool {
		b, _ := d.Broker(replica)
		started, _ := d.lastRegistrationTimes.Load(replica)
		at, _ := started.(time.Time)
		return !slices.Contains(st.ISR, replica) && !b.Stopping && !at.After(cutoff)
	})
}

// logOfflinePartitions logs the partitions that have had no leader for SessionTimeout. An operator
// then has to start a broker or repair a disk. It reports whether others are yet to be checked.
func (d *controllerRunner) logOfflinePartitions(now time.Time) (more bool) {
	cutoff := now.Add(-d.cfg.SessionTimeout)
	d.mu.Lock()
	recent := slices.DeleteFunc(slices.Clone(d.unloggedOfflinePartitions), func(l offlinePartition) bool { return !l.since.After(cutoff) })
	overdue := d.unloggedOfflinePartitions[:len(d.unloggedOfflinePartitions)-len(recent)]
	d.unloggedOfflinePartitions = recent
	d.mu.Unlock()
	for _, l := range overdue {
		switch st, ok := d.State(l.id); {
		case !ok || st.Leader != partition.NoBroker:
		case slices.ContainsFunc(st.ELR, d.brokerIsActive): // an election is in progress
			d.logEvent(control.Event{Kind: control.PartitionOffline, Partition: l.id})
		default:
			d.logPartitionEvent(slog.LevelError, control.PartitionOffline.String(), l.id)
		}
	}
	return len(recent) > 0
}

func (d *controllerRunner) brokerIsActive(id partition.BrokerID) bool {
	b, ok := d.Broker(id)
	return ok && !b.Fenced && !b.Stopping
}
