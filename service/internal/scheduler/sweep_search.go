package scheduler

import (
	"cmp"
	"context"
	"errors"
	"slices"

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
	progress, err := u.progressOf(ctx, group)
	if err == nil && !progress.covers(u.topic) {
		successor, _ := rename.Successor(ctx, u.client, group) // without it, IDs only stay in use for longer
		progress, err = u.progressOf(ctx, cmp.Or(successor, latestGroup))
	}
	if err != nil {
		return err
	}
	if u.groupIsMissing = !progress.covers(u.topic); u.groupIsMissing {
		return u.searchAllGroups(ctx)
	}
	for _, queue := range topics.Queues(progress.group, u.topic) {
		wait := topics.WaitTopic(progress.group, queue)
		if err := cmp.Or(u.router.ReadDenial(ctx, queue), u.router.ReadDenial(ctx, wait)); err != nil {
			return err
		}
		if err := u.searchQueue(ctx, queue, progress, []string{wait}); err != nil {
			return err
		}
	}
	return nil
}

// A groupProgress has the commits of a group, by topic. A record that moves between two queues does so in the
// transaction of its commit, so it is unfinished in one of them.
type groupProgress struct {
	group   string
	commits map[string]map[samsa.PartitionID]window.Commit
}

func (p groupProgress) covers(topic string) bool { return len(p.commits[topic]) > 0 }

func (u *unfinishedSearch) progressOf(ctx context.Context, group string) (groupProgress, error) {
	progress := groupProgress{group, make(map[string]map[samsa.PartitionID]window.Commit)}
	info, err := u.router.Groups().Describe(ctx, group)
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
		return progress, err
	}
	for _, queue := range topics.Queues(group, u.topic) {
		topic, _ := u.router.View.Topic(queue)
		wait, _ := u.router.View.Topic(topics.WaitTopic(group, queue))
		progress.commits[queue] = make(map[samsa.PartitionID]window.Commit)
		for _, c := range info.Commits {
			if c.ID.Topic != topic.ID {
				continue
			}
			commit := window.ParseCommit(samsa.Position{Offset: c.Commit.Offset, Epoch: c.Commit.Epoch, Metadata: c.Commit.Metadata})
			if commit.Checkpoint != nil && commit.Checkpoint.Log != backlog.Fingerprint(wait.ID) {
				commit = commit.WithoutWaitLog()
			}
			progress.commits[queue][c.ID.Partition] = commit
		}
	}
	return progress, nil
}

// searchAllGroups finds every copy of a job in the topic, and in the topics that any group keeps for it alone.
func (u *unfinishedSearch) searchAllGroups(ctx context.Context) error {
	waitTopics := make(map[string][]string) // by queue
	var forwardTopics []string
	for _, t := range u.router.View.Topics() {
		switch group, _ := topics.ParseName(t.Config.Name); t.Config.Name {
		case topics.WaitTopic(group, u.topic):
			waitTopics[u.topic] = append(waitTopics[u.topic], t.Config.Name)
		case topics.ForwardTopic(group, u.topic):
			forwardTopics = append(forwardTopics, t.Config.Name)
			waitTopics[t.Config.Name] = []string{topics.WaitTopic(group, t.Config.Name)}
		}
	}
	for _, queue := range slices.Concat([]string{u.topic}, forwardTopics) {
		if err := u.searchQueue(ctx, queue, groupProgress{}, waitTopics[queue]); err != nil {
			return err
		}
	}
	return nil
}

// searchQueue searches one of the [topics.Queues], which need not exist.
func (u *unfinishedSearch) searchQueue(ctx context.Context, queue string, progress groupProgress, waitTopics []string) error {
	topic, _ := u.router.View.Topic(queue)
	for p := samsa.PartitionID(0); int(p) < len(topic.Partitions) && len(u.jobs) > 0; p++ {
		commit, ok := progress.commits[queue][p]
		if !ok {
			commit = noCommit
		}
		if err := u.searchPartition(ctx, queue, p, commit, waitTopics); err != nil {
			return err
		}
	}
	return nil
}

// searchPartition reads the queue before the wait logs, because a record is deleted only after it has been copied.
func (u *unfinishedSearch) searchPartition(ctx context.Context, queue string, p samsa.PartitionID, commit window.Commit, waitTopics []string) error {
	id, start, end, err := u.router.Bounds(ctx, queue, p)
	if err != nil {
		return err
	}
	if commit.Offset > end || commit.Epoch != log.NoEpoch && commit.Epoch < u.router.LossyEpoch(id) {
		commit = noCommit // other records may have taken the offsets that it has passed
	}
	for rec, err := range u.router.Range(ctx, queue, p, max(start, commit.ResumeOffset()), end) {
		if err != nil || len(u.jobs) == 0 {
			return err
		}
		if commit.Unfinished(rec.Offset) {
			u.remove(rec.Headers)
		}
	}
	if _, start, _, err = u.router.Bounds(ctx, queue, p); err != nil {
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
