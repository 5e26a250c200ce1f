package consume

import (
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/offsets"
)

// inspectCommit warns if a plain consumer starts at a commit that a process has taken over. For a
// consumer with [ExternalOffsets], it returns the commit.
func (c *Consumer) inspectCommit(p *partitionState, commit offsets.Commit) callback.Commit {
	if c.cfg.External == nil {
		if deploy.IsRetired(commit.Metadata) && !c.cfg.servesHandlers() {
			c.cfg.Logger.Warn("consumer repeats the records of a process with its group's name",
				"topic", p.name.Topic, "partition", p.name.Partition, "offset", commit.Offset,
				"remedy", "stop the consumers, and reset the group to the time at which the process stopped")
		}
		return callback.Commit{}
	}
	if commit.IsReset() {
		return callback.Commit{WithoutEpoch: max(int64(commit.Offset), 0)}
	}
	return callback.Commit{Offset: int64(commit.Offset), Metadata: commit.Metadata}
}
