package rename

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// ChangeFrom returns the change from another group to that of the handlers, without any facts.
func (h Handlers) ChangeFrom(former string) deploy.Change {
	return deploy.Change{
		Former:  deploy.Descriptor{Name: former, Kind: deploy.Handler},
		Current: deploy.Descriptor{Name: h.Group, Kind: deploy.Handler},
	}
}

// MoveFrom gives the handlers' group the progress of another one, and deletes that. It fails unless that group
// has stopped, and has no work besides the records of its sources. The caller must check for dead letters.
func (h Handlers) MoveFrom(ctx context.Context, former string) error {
	commits, err := h.commitsToMove(ctx, former)
	if err != nil {
		return err
	}
	var positions []samsa.Position
	for _, c := range commits {
		pos, _ := c.ForAnotherGroup() // FinalCommits has checked it
		pos.Epoch = c.Epoch
		if h.continuesSlots(former, c.Topic) {
			if pos, err = h.copyLastSlot(ctx, c); err != nil {
				return err
			}
		}
		positions = append(positions, pos)
	}
	if own, err := StatusOf(ctx, h.Client, h.Group); err != nil {
		return err
	} else if !own.Pending { // an existing mark may have the cause of a pause
		positions = append(positions, pendingMark(h.Group, diagnostics.Report{}))
	}
	if err := CommitMoved(ctx, h.Client, h.Group, positions); err != nil {
		return err
	}
	if err := h.recordAsSuccessorOf(ctx, former); err != nil {
		return err
	}
	if err := h.Client.Group(former).Delete(ctx); !errors.Is(err, samsa.ErrUnknownGroup) {
		return err
	}
	return nil
}

// commitsToMove returns a stopped group's commits in its sources.
func (h Handlers) commitsToMove(ctx context.Context, former string) ([]window.Commit, error) {
	s, err := StatusOf(ctx, h.Client, former)
	if err != nil {
		return nil, err
	}
	change := h.ChangeFrom(former)
	change.Running = s.Members > 0
	if slices.ContainsFunc(s.Retired, func(topic string) bool { return topics.MatchAny(h.Topics, topic) }) {
		change.Progress = deploy.Elsewhere
	}
	if err := change.Check(); err != nil {
		return nil, err
	}
	// The status omits the topics that the ACLs hide. Naming them turns that into a denial.
	named := slices.DeleteFunc(slices.Clone(h.Topics), func(name string) bool {
		return topics.IsPattern(name) || name == topics.CronTopic(h.Group)
	})
	commits, jobTopic, err := FinalCommits(ctx, h.Client, former, slices.Concat(s.Sources, named))
	if jobTopic != "" {
		change.Work = deploy.Jobs
		change.Topics = []string{jobTopic}
		return nil, change.Check()
	}
	return commits, err
}

// recordAsSuccessorOf uses the key of the record that ends a dead-letter topic, so that all releases still
// count the topic as empty. A group of plain consumers has no such topic.
func (h Handlers) recordAsSuccessorOf(ctx context.Context, former string) error {
	topic := topics.DeadLetterTopic(former)
	t, err := unexported.Router(h.Client).Find(ctx, topic)
	if errors.Is(err, samsa.ErrUnknownTopic) || err == nil && !topics.HoldsDeadLetters(former, t.Config) {
		return nil
	} else if err != nil {
		return err
	}
	producer, err := h.Client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	if err != nil {
		return err
	}
	_, err = producer.Send(ctx, samsa.Record{
		Topic: topic, Key: []byte(topics.DeadLetterEndKey), Value: []byte{},
		Headers: []samsa.Header{{Key: topics.RenamedToHeader, Value: []byte(h.Group)}, {Key: programHeader, Value: []byte(program())}},
	})
	return errors.Join(err, producer.Close())
}
