package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// EnsureCompacted turns on the declared compaction of an existing topic that has never had a record. For any other
// it fails, because compaction would remove records that a reader may need, and without it a tombstone erases nothing.
// It leaves alone a topic whose settings the client may not read, or whose owner decides them.
func (ta TopicAdmin) EnsureCompacted(ctx context.Context, declared partition.TopicConfig) (changed bool, _ error) {
	t, _ := ta.router.visibleTopic(declared.Name)
	isWanted := declared.Compact || declared.CompactAndDelete
	if !isWanted || t.Config.Compact || t.Config.Retention == 0 {
		return false, nil
	}
	if _, role := topics.ParseName(declared.Name); role != topics.Cron && !topics.IsApplicationTopic(t.Config, ta.router.View) {
		return false, nil
	}
	flag := "-compact"
	if declared.CompactAndDelete {
		flag = "-compact-and-delete"
	}
	command := fmt.Sprintf("`samsa topic alter %s %s`", declared.Name, flag)
	unused, err := ta.IsUnused(ctx, t)
	if err == nil { // the records may be those of another client that has just made the same change
		err = ta.router.Sync(ctx)
	}
	if latest, _ := ta.router.View.TopicByID(t.ID); latest.Config.Compact {
		return false, nil
	}
	if err == nil && !unused {
		return false, responseError(partition.InvalidTopic, fmt.Sprintf("topic %q has had records, and is not compacted; "+
			"if no reader needs a key's older values, run %s, and otherwise remove the setting", declared.Name, command))
	}
	if err == nil {
		err = ta.Alter(ctx, partition.TopicConfig{Name: declared.Name, Compact: true, CompactAndDelete: declared.CompactAndDelete})
	}
	if err != nil {
		return false, fmt.Errorf("%w; the topic must be compacted, so run %s, or remove the setting", err, command)
	}
	return true, nil
}
