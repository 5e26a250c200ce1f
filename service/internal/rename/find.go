package rename

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/gaps"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

// A Status describes a group. It is zero if the group does not exist.
type Status struct {
	Members int
	Sources []string // the topics in which it has commits, except for its requeue topics
	Pending bool     // it has a pending mark
	Retired []string // the topic of each retired commit
}

// StatusOf describes a group.
func StatusOf(ctx context.Context, client *samsa.Client, group string) (s Status, _ error) {
	router := unexported.Router(client)
	info, err := router.Groups().Describe(ctx, group)
	if errors.Is(err, samsa.ErrUnknownGroup) {
		return s, nil
	} else if err != nil {
		return s, err
	}
	if info.Share {
		return s, fmt.Errorf("group %q: %w: %s", group, samsa.ErrUnsupported, share.ConsumerRefusal)
	}
	s.Members = len(info.Members)
	synced := false
	isSource := make(map[string]bool)
	for _, c := range info.Commits {
		t, known := router.View.TopicByID(c.ID.Topic)
		if !known && !synced { // it is too new for the view, or deleted
			if err := router.Sync(ctx); err != nil {
				return s, err
			}
			t, known = router.View.TopicByID(c.ID.Topic)
			synced = true
		}
		if known && deploy.IsRetired(c.Commit.Metadata) {
			s.Retired = append(s.Retired, t.Config.Name)
		}
		switch owner, role := topics.ParseName(t.Config.Name); {
		case owner == group && role.OfHandlers():
			_, isMark := ParseMark(c.Commit.Metadata)
			s.Pending = s.Pending || isMark
		case known && !isSource[t.Config.Name]:
			isSource[t.Config.Name] = true
			s.Sources = append(s.Sources, t.Config.Name)
		}
	}
	return s, nil
}

// HasOwnProgress reports whether the group has commits that no move may overwrite.
func (s Status) HasOwnProgress() bool { return len(s.Sources) > 0 && !s.Pending }

// Handlers identifies the handlers that look for their progress.
type Handlers struct {
	Client *samsa.Client
	Group  string
	Topics []string // names or patterns
}

// FindHolder returns the group from which handlers without state must take their progress before they start, or
// "". That is formerGroup, which may be empty, or a later name of it or of their own group. If that
// progress is another program's, it also returns [ErrNameReserved].
func (h Handlers) FindHolder(ctx context.Context, formerGroup string) (string, error) {
	own, err := StatusOf(ctx, h.Client, h.Group)
	if err != nil || own.HasOwnProgress() {
		return "", err
	}
	if holder, err := h.follow(ctx, formerGroup, own); err != nil || holder != "" {
		return holder, err
	}
	move, err := recordedMove(ctx, h.Client, h.Group) // read once, because an operator may delete it at any time
	if err != nil {
		return "", err
	}
	holder, err := h.follow(ctx, move[topics.RenamedToHeader], own)
	if holder != "" && holder != formerGroup {
		err = h.checkRollback(holder, move[programHeader])
	}
	return holder, err
}

// follow returns the first group that exists among name and its successors, if that holds the handlers' progress.
func (h Handlers) follow(ctx context.Context, name string, own Status) (string, error) {
	for seen := []string{"", h.Group}; !slices.Contains(seen, name); {
		s, err := StatusOf(ctx, h.Client, name)
		switch {
		case err != nil:
			return "", err
		case s.Members == 0 && s.Pending && len(own.Sources) > 0:
			return "", nil // both have the same copies, and two moves could delete both
		case h.SharesSourceWith(name, s), len(s.Sources) == 0 && s.Members > 0: // a first commit may be in flight
			return name, nil
		case len(s.Sources) > 0:
			return "", nil
		}
		seen = append(seen, name)
		move, err := recordedMove(ctx, h.Client, name)
		if err != nil {
			return "", err
		}
		name = move[topics.RenamedToHeader]
	}
	return "", nil
}

// SharesSourceWith reports whether another group has progress in one of the handlers' topics.
func (h Handlers) SharesSourceWith(group string, s Status) bool {
	return slices.ContainsFunc(s.Sources, func(source string) bool {
		return topics.MatchAny(h.Topics, source) || h.continuesSlots(group, source)
	})
}

// Successor returns the name to which handlers without state have renamed a group within the last week, or "".
func Successor(ctx context.Context, client *samsa.Client, group string) (string, error) {
	move, err := recordedMove(ctx, client, group)
	return move[topics.RenamedToHeader], err
}

// recordedMove returns the headers of the record that a move has left for a group, if there is one.
func recordedMove(ctx context.Context, client *samsa.Client, group string) (map[string]string, error) {
	rec, err := lastRecord(ctx, client, topics.DeadLetterTopic(group))
	if err != nil && !errors.Is(err, samsa.ErrUnknownTopic) {
		return nil, err
	}
	headers := make(map[string]string)
	for _, h := range rec.Headers {
		if string(rec.Key) == topics.DeadLetterEndKey {
			headers[h.Key] = string(h.Value)
		}
	}
	return headers, nil
}

// lastRecord returns the last record of a topic with one partition, or one with the offset -1.
func lastRecord(ctx context.Context, client *samsa.Client, topic string) (samsa.Record, error) {
	part := client.Topic(topic).Partition(0)
	start, end, err := part.Bounds(ctx)
	if err == nil {
		for rec, err := range gaps.Backward(ctx, part, start, end.Offset) {
			return rec, err
		}
	}
	return samsa.Record{Offset: -1}, err
}
