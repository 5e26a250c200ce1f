package group

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// expireIfIdle deletes the group if it still has the given [Coordinator.idleVersion]. The reply is a
// bool that says whether it had. The sender measures the idle time, because the times in the records
// come from wall clocks, and include the stops of the cluster.
type expireIfIdle struct{ token, version uint64 }

func (expireIfIdle) input() {}

// idleVersion returns a number that changes whenever a member joins or leaves, or an offset is
// committed. It returns false if the group is in use, is paused, does not exist, or has its own retention.
func (c *Coordinator) idleVersion() (version uint64, idle bool) {
	inUse := c.hasMembers() || len(c.pendingCommitProducers) > 0 || !c.classic.Unused()
	if inUse || c.pause.active || c.isStateless() || !c.retentionDeadline().IsZero() {
		return 0, false
	}
	state := binary.AppendVarint(binary.AppendVarint(nil, int64(c.groupEpoch)), c.epochChangedMs)
	if !c.share.Unused() {
		h := c.share.Header()
		state = append(binary.AppendVarint(state, int64(h.Epoch)), h.Settings.String()...)
	}
	for _, a := range c.commits.Lookup(c.group, nil) {
		state = binary.AppendVarint(binary.AppendVarint(state, int64(a.Commit.Offset)), a.Commit.Timestamp)
	}
	return xxhash.Sum64(state), true
}

func (c *Coordinator) handleExpireIfIdle(in expireIfIdle) {
	version, idle := c.idleVersion()
	expire := idle && version == in.version
	if expire {
		for _, k := range c.commits.Keys() {
			c.deleteCommit(k.Partition)
		}
		c.deleteGroupIfUnused()
		if !c.share.Unused() {
			c.share.DeleteSettings()
		}
	}
	c.reply(in.token, expire)
}
