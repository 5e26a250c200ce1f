package scheduler

import (
	"cmp"
	"context"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/rename"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

var noCommit = window.ParseCommit(samsa.Position{Offset: -1})

// An unfinishedSearch looks for delivered jobs among the unfinished records of a group.
type unfinishedSearch struct {
	client *samsa.Client
	router *cluster.Router
	topic  string
	jobs   claimedJobs // those that it has not found

	groupIsMissing bool
}

// removeUnfinished removes the jobs that the group has yet to finish. If neither it nor a successor has progress,
// every job counts as unfinished while a copy of it exists.
func (u *unfinishedSearch) removeUnfinished(ctx context.Context, group, latestGroup string) error {
	if len(u.jobs) == 0 {
		return nil
	}
	if err := u.router.Sync(ctx); err != nil {
		return err
	}
	if err := u.router.ReadDenial(ctx, u.topic); err != nil {
		return err
	}
	commits, err := u.commitsOf(ctx, group)
	if err == nil && len(commits) == 0 {
		successor, _ := rename.Successor(ctx, u.client, group) // without it, IDs only stay in use for longer
		group = cmp.Or(successor, latestGroup)
		commits, err = u.commitsOf(ctx, group)
	}
	if err != nil {
		return err
	}
	waitTopics := []string{topics.WaitTopic(group, u.topic)}
	if u.groupIsMissing = len(commits) == 0; u.groupIsMissing {
		waitTopics = u.allWaitTopics()
	} else if err := u.router.ReadDenial(ctx, waitTopics[0]); err != nil {
		return err
	}
	topic, _ := u.router.View.Topic(u.topic)
	for p := range samsa.PartitionID(len(topic.Partitions)) {
		commit, ok := commits[p]
		if !ok {
			commit = noCommit
		}
		if err := u.searchPartition(ctx, p, commit, waitTopics); err != nil {
			return err
		}
	}
	return nil
}

// commitsOf returns a group's commits in the topic.
func (u *unfinishedSearch) commitsOf(ctx context.Context, group string) (map[samsa.PartitionID]window.Commit, error) {
	info, err := u.router.Groups().Describe(ctx, group)
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
		return nil, err
	}
	topic, _ := u.router.View.Topic(u.topic)
	wait, _ := u.router.View.Topic(topics.WaitTopic(group, u.topic))
	commits := make(map[samsa.PartitionID]window.Commit)
	for _, c := range info.Commits {
		if c.ID.Topic != topic.ID {
			continue
		}
		commit := window.ParseCommit(samsa.Position{Offset: c.Commit.Offset, Epoch: c.Commit.Epoch, Metadata: c.Commit.Metadata})
		if commit.Checkpoint != nil && commit.Checkpoint.Log != backlog.Fingerprint(wait.ID) {
			commit = commit.WithoutWaitLog()
		}
		commits[c.ID.Partition] = commit
	}
	return commits, nil
}

// allWaitTopics returns the wait topics that any group has for the topic.
func (u *unfinishedSearch) allWaitTopics() (names []string) {
	for _, t := range u.router.View.Topics() {
		if group, _ := topics.ParseName(t.Config.Name); topics.WaitTopic(group, u.topic) == t.Config.Name {
			names = append(names, t.Config.Name)
		}
	}
	return names
}

// searchPartition reads the source before the wait logs, because a record is deleted only after it has been copied.
func (u *unfinishedSearch) searchPartition(ctx context.Context, p samsa.PartitionID, commit window.Commit, waitTopics []string) error {
	id, start, end, err := u.router.Bounds(ctx, u.topic, p)
	if err != nil {
		return err
	}
	if commit.Offset > end || commit.Epoch != log.NoEpoch && commit.Epoch < u.router.LossyEpoch(id) {
		commit = noCommit // other records may have taken the offsets that it has passed
	}
	for rec, err := range u.router.Range(ctx, u.topic, p, max(start, commit.ResumeOffset()), end) {
		if err != nil || len(u.jobs) == 0 {
			return err
		}
		if commit.Unfinished(rec.Offset) {
			u.remove(rec.Headers)
		}
	}
	if _, start, _, err = u.router.Bounds(ctx, u.topic, p); err != nil {
		return err
	}
	takeover := backlog.Takeover{Checkpoint: commit.Checkpoint, TopicID: id.Topic, SourceStart: start, Unfinished: commit.Unfinished}
	for _, name := range waitTopics {
		if wait, _ := u.router.View.Topic(name); int(p) < len(wait.Partitions) && len(u.jobs) > 0 {
			if err := u.searchWaitLog(ctx, name, p, takeover); err != nil {
				return err
			}
		}
	}
	return nil
}

func (u *unfinishedSearch) searchWaitLog(ctx context.Context, name string, p samsa.PartitionID, takeover backlog.Takeover) error {
	_, start, end, err := u.router.Bounds(ctx, name, p)
	if err != nil {
		return err
	}
	survey := backlog.Survey{Takeover: takeover}
	entries := u.router.Range(ctx, name, p, start, end)
	for rec, err := range entries {
		if err != nil {
			return err
		}
		survey.Apply(rec.Offset, rec.Key, rec.Value, rec.Headers)
	}
	for rec, err := range entries {
		if err != nil {
			return err
		}
		e, err := backlog.ParseEntry(rec.Offset, rec.Key, rec.Value, rec.Headers)
		if err == nil && e.Kind == backlog.Stored && survey.Classify(&e, 0) != backlog.NoJob {
			payload, _ := backlog.ParsePayload(rec.Key, rec.Value) // adds the headers
			u.remove(payload.Record.Headers)
		}
	}
	return nil
}

func (u *unfinishedSearch) remove(headers []samsa.Header) {
	if claim, ok := jobtable.ClaimOf(headers); ok {
		delete(u.jobs, claim.Token)
	}
}
