package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/trim"
)

// KeepUntilHandled returns a copy of t that is a work queue: a record stays until each of the groups has handled it
// and all earlier ones, however long that takes, and is deleted one to two minutes later. A job that waits in a wait
// topic holds nothing. The name of a [Process] stands for the group of its inputs. Further calls add groups. A zero
// Retention or RetentionBytes in Settings then means no limit.
//
// Any other group that reads the topic holds records too, but a consumer without a group does not. Deploy a new
// name to all instances before its group starts. Neither a reset nor a restored database can replay deleted records.
//
// Every App that uses the topic deletes records, even if it only sends. Without the grant [samsa.MayTrim], or
// if a group holds a record for over an hour, it logs a warning. If there are no groups, or the topic is
// compacted or has KeyHistory, [App.Run] and [Topic.Send] fail.
//
// A named group also holds the records of a partition in which it has no commit, or one beyond the end. The warning about
// a missing grant comes after about 3 minutes. A lower stored limit that the App cannot lift is the health problem
// not_kept. A SQL handler on such a topic logs a warning, because a restored database cannot replay it. On Apache Kafka,
// the App needs Describe on each group's wait topic, and the ACLs in docs/kafka/migrating.md.
func (t Topic[T]) KeepUntilHandled(groups ...string) Topic[T] {
	t.HandledBy = mergeGroups(t.HandledBy, groups)
	return t
}

// mergeGroups returns the sorted union. It is never nil, so that the App detects a lack of groups.
func mergeGroups(a, b []string) []string {
	all := append([]string{}, a...)
	all = append(all, b...)
	slices.Sort(all)
	return slices.Compact(all)
}

// applyKeptDefaults adds the settings that HandledBy implies.
func (d *declaration) applyKeptDefaults() {
	if d.isKept() {
		d.settings.Retention = cmp.Or(d.settings.Retention, -1)
		d.settings.RetentionBytes = cmp.Or(d.settings.RetentionBytes, -1)
	}
}

func (d declaration) isKept() bool { return d.handledBy != nil }

func (d declaration) validateKeeping() error {
	if !d.isKept() {
		return nil
	}
	if len(d.handledBy) == 0 {
		return fmt.Errorf("%w: KeepUntilHandled has no groups; name each group that must handle the records", samsa.ErrInvalidTopic)
	}
	if i := slices.IndexFunc(d.handledBy, func(name string) bool { return cluster.ValidateGroupName(name) != nil }); i >= 0 {
		return fmt.Errorf("%w: KeepUntilHandled has %.300q, which cannot be the name of a group", samsa.ErrInvalidTopic, d.handledBy[i])
	}
	if owner, role := topics.ParseName(d.name); role != topics.Application {
		return fmt.Errorf("%w: Samsa uses this name for a topic of %q; remove KeepUntilHandled, or choose another name", samsa.ErrInvalidTopic, owner)
	}
	return d.checkKeepable(d.settings)
}

// checkKeepable rejects the declared or stored settings of a kept topic whose readers need handled records too.
func (d declaration) checkKeepable(c samsa.TopicConfig) error {
	if d.isKept() && (c.Compact || c.CompactAndDelete || c.KeyHistory) {
		return fmt.Errorf("%w: KeepUntilHandled would delete the values of a topic that is compacted or has KeyHistory; remove it, or use another topic",
			samsa.ErrInvalidTopic)
	}
	return nil
}

type trimmerKey struct{}

// startTrimming adds a kept topic to the one trimmer of the App. That is a resource, not a part, because an App may
// send without Run.
func (a *App) startTrimming(ctx context.Context, d declaration) error {
	if !d.isKept() {
		return nil
	}
	target := trim.Target{Topic: d.name, Groups: slices.Clone(d.handledBy), Public: true}
	var running sync.WaitGroup
	trimmer, err := resource(ctx, a, trimmerKey{}, func(ctx context.Context) (*trim.Trimmer, error) {
		trimmer := trim.New(a.client, a.warnOfKeptRecords, target)
		running.Go(func() { trimmer.Run(ctx) })
		return trimmer, nil
	}, func(*trim.Trimmer) error {
		running.Wait()
		return nil
	})
	if err == nil {
		trimmer.Add(target)
	}
	return err
}

func (a *App) warnOfKeptRecords(s trim.Stall) {
	if s.Err == nil && s.Running {
		a.logger.Warn("records kept behind an unfinished record", "topic", s.Topic, "partition", s.Partition, "offset", s.Offset, "group", s.Group,
			"remedy", fmt.Sprintf("none if the record may take that long; otherwise see `samsa group show %s`", s.Group))
		return
	}
	if s.Err == nil {
		a.logger.Warn("records kept for a group that has not handled them", "topic", s.Topic, "group", s.Group,
			"remedy", "start or fix the group; if it is obsolete, delete it, and remove its name from KeepUntilHandled")
		return
	}
	remedy := "fix the cause; the topic keeps growing until then"
	if errors.Is(s.Err, samsa.ErrDenied) {
		remedy = a.trimmingGrant(s.Topic) + "; the topic keeps growing until then"
	}
	a.logger.Warn("handled records not deleted", "topic", s.Topic, "error", s.Err, "remedy", remedy)
}

// trimmingGrant says how to permit the deletion of a kept topic's records.
func (a *App) trimmingGrant(topic string) string {
	if !unexported.Router(a.client).IsKafka() {
		return fmt.Sprintf("run `samsa acl grant PRINCIPAL %s %s`", samsa.MayTrim, topic)
	}
	const allow = "kafka-acls.sh --bootstrap-server BROKER --add --allow-principal PRINCIPAL"
	return fmt.Sprintf("run `%[1]s --operation Describe --cluster --group '*'` and `%[1]s --operation Read --operation Delete --topic %[2]s`, "+
		"and remove any ACL that denies those", allow, topic)
}
