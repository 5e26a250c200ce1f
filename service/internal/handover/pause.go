package handover

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/diagnostics"
	"github.com/samsalog/samsa/service/internal/rename"
)

// StorePause adds the cause of a pause to the group's stored descriptor, for the health checks of other
// clients. The first member removes it. It has no effect while the group has members.
func (g *Guard) StorePause(ctx context.Context, cause error) {
	report := diagnostics.Report{Paused: cause.Error(), Stateless: true}.Encode()
	isCurrent := report == g.storedPause && time.Since(g.storedAt) < rename.MarkInterval
	if isCurrent || g.Group != g.Self.Name {
		return
	}
	g.storedPause = report
	g.storedAt = time.Now()
	if err := g.storePause(ctx, report); err != nil {
		g.Logger.Debug("cause of a pause not stored", "group", g.Group, "error", err)
	}
}

func (g *Guard) storePause(ctx context.Context, report string) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	router := unexported.Router(g.Client)
	requeue := topics.RequeueTopic(g.Group)
	if _, err := rename.StableCommits(ctx, g.Client, g.Group, requeue); err != nil {
		return err // a commit would discard the offset of an open transaction
	}
	info, err := router.Groups().Describe(ctx, g.Group)
	if len(info.Members) > 0 || (err != nil && !errors.Is(err, samsa.ErrUnknownGroup)) {
		return err
	}
	t, _ := router.View.Topic(requeue)
	stored := offsets.Commit{Epoch: -1}
	for _, c := range info.Commits {
		if c.ID == (partition.ID{Topic: t.ID}) {
			stored = c.Commit
		}
	}
	d, ok := deploy.Parse(g.Group, stored.Metadata)
	if !ok && (stored.Offset > 0 || stored.Metadata != "") { // handlers interpret that metadata, or its absence
		return nil
	}
	d.Pause = report
	pos := samsa.Position{Topic: requeue, Offset: stored.Offset, Epoch: stored.Epoch, Metadata: d.Encode()}
	return g.Client.Group(g.Group).Commit(ctx, pos)
}
