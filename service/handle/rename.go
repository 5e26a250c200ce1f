package handle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/diagnostics"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/rename"
)

const (
	// renameStepTimeout also limits the age of the positions that a step commits.
	renameStepTimeout = 30 * time.Second
	// rollbackDelay is how long a group must be without members before a rollback takes its progress. The group
	// may just have been renamed, and be about to start.
	rollbackDelay = 10 * time.Second
)

// A renamer keeps handlers out of their group while another group has their progress, and then moves that. The
// other group is Config.FormerGroup or, after a rollback, the one to which theirs was renamed.
type renamer struct {
	rename.Handlers
	cfg   Config
	state *stateBinder // nil without state
	pause *pauseReporter

	holder      string    // the other group, if the last attempt has found it
	lastRunning time.Time // when that was last seen with members, or the wait began
	markedAt    time.Time // when markedPause was stored
	markedPause string
}

func (r *renamer) precondition() precondition {
	return precondition{attempt: r.attempt, report: r.report, maxBackoff: maxDeployBackoff}
}

func (r *renamer) attempt(ctx context.Context, w *wait) (_ readiness, err error) {
	r.lastRunning = times.Later(r.lastRunning, w.began)
	r.holder, err = r.step(ctx)
	if result := readinessOf(err); result == ready || result == fatal {
		return result, err
	}
	err = fmt.Errorf("group %q cannot take over from group %q yet: %w", r.Group, cmp.Or(r.holder, r.cfg.FormerGroup), err)
	return readinessOf(err), r.pause.grants.Explain(err)
}

func (r *renamer) report(ctx context.Context, w *wait, cause error) {
	if !w.reportDeploy(&r.pause.Reporter, "handlers wait for the rename of their group", cause) {
		cause = nil
	}
	r.mark(ctx, cause, r.holder)
}

// mark stores the cause of a pause for the health checks of other clients, or withdraws it if that is nil.
func (r *renamer) mark(ctx context.Context, cause error, holder string) {
	text := ""
	if cause != nil {
		text = cause.Error()
	}
	// Without a holder, the group may have its own progress, which a mark would turn into a copy.
	if holder == "" || text == r.markedPause && (text == "" || time.Since(r.markedAt) < rename.MarkInterval) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, renameStepTimeout)
	defer cancel()
	err := createDeadLetterTopics(ctx, r.Client, r.Group, r.Topics...) // the brokers remove those of an unused group
	if err == nil && rename.MarkPending(ctx, r.Client, r.Group, diagnostics.Report{Paused: text, Stateless: r.state == nil}) == nil {
		r.markedAt, r.markedPause = time.Now(), text
	}
}

// step makes one attempt to move the handlers' progress to their group. holder is the group that had it, if known.
func (r *renamer) step(ctx context.Context) (holder string, err error) {
	ctx, cancel := context.WithTimeout(ctx, renameStepTimeout)
	defer cancel()
	switch holder, err = r.findHolder(ctx); {
	case holder == "" && r.cfg.FormerGroup == "":
		return "", nil // the search for a rollback is repeated when the member finds no commit
	case holder == "", err != nil:
		return holder, err
	}
	if err := r.checkStopped(ctx, holder); err != nil {
		return holder, err
	}
	if err := createDeadLetterTopics(ctx, r.Client, r.Group, r.Topics...); err != nil {
		return holder, err
	}
	if r.state != nil {
		err = r.state.takeClaim(ctx, r.Client, holder)
	} else {
		err = r.MoveFrom(ctx, holder)
	}
	if err == nil {
		r.cfg.Logger.Info("group renamed", "group", r.Group, "former_group", holder)
	}
	return holder, err
}

// findHolder returns the other group that has the handlers' progress, or "".
func (r *renamer) findHolder(ctx context.Context) (string, error) {
	if r.state != nil {
		return keystate.FindHolder(ctx, r.Client, r.state.names, r.cfg.FormerGroup)
	}
	return r.FindHolder(ctx, r.cfg.FormerGroup)
}

// checkStopped fails if a group is paused, or has members or dead letters. It reports those even during the deploy,
// when the group's handlers can still take them back.
func (r *renamer) checkStopped(ctx context.Context, group string) error {
	status, err := rename.StatusOf(ctx, r.Client, group)
	if err != nil {
		return err
	}
	if status.Members > 0 {
		r.lastRunning = time.Now()
	}
	router := unexported.Router(r.Client)
	if err := router.Sync(ctx); err != nil {
		return err
	}
	change := r.ChangeFrom(group)
	change.Rollback = group != r.cfg.FormerGroup
	change.Running = status.Members > 0
	change.JustStopped = change.Rollback && time.Since(r.lastRunning) < rollbackDelay
	if topics.IsPaused(router.View, group) { // under the new name, the handlers would run
		change.Work = deploy.HeldRecords
	} else if found, err := hasDeadLetter(ctx, r.Client, group, func(Letter) bool { return true }); err != nil {
		return err
	} else if found {
		change.Work = deploy.DeadLetters
	}
	return change.Check()
}

// warnIfFormerGroupIgnored explains why Config.FormerGroup has had no effect. It never fails.
func (r *renamer) warnIfFormerGroupIgnored(ctx context.Context) error {
	if r.cfg.FormerGroup == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, renameStepTimeout)
	defer cancel()
	switch former, err := rename.StatusOf(ctx, r.Client, r.cfg.FormerGroup); {
	case err != nil:
	case len(former.Sources) > 0:
		r.cfg.Logger.Warn("former group not taken over; this group has its own progress, or other topics", "group", r.Group,
			"former_group", r.cfg.FormerGroup, "former_topics", former.Sources, "remedy", "delete the group whose progress is outdated, or remove FormerGroup")
	case r.startsOnUsedTopic(ctx):
		r.cfg.Logger.Warn("former group does not exist; this group starts as a new one", "group", r.Group,
			"former_group", r.cfg.FormerGroup, "remedy", "unless this cluster is new, check the spelling of FormerGroup")
	}
	return nil
}

// startsOnUsedTopic reports whether the group is known to be new, although one of its topics has had records.
func (r *renamer) startsOnUsedTopic(ctx context.Context) bool {
	if own, err := rename.StatusOf(ctx, r.Client, r.Group); err != nil || len(own.Sources) > 0 || own.Members > 0 {
		return false
	}
	router := unexported.Router(r.Client)
	return slices.ContainsFunc(router.View.Topics(), func(t partition.Topic) bool {
		if !topics.MatchAny(r.Topics, t.Config.Name) || t.Config.Name == topics.CronTopic(r.Group) {
			return false
		}
		unused, err := router.TopicAdmin().IsUnused(ctx, t)
		return err == nil && !unused
	})
}

// checkNotRenamed returns an error that makes a member without state leave its group, if it has found no commit
// because another group has the progress. The member may have been cut off during a rename.
func (m *member) checkNotRenamed(ctx context.Context) error {
	if m.layout != nil { // see checkStateProgress
		return nil
	}
	holder, err := rename.Handlers{Client: m.client, Group: m.cfg.Group, Topics: m.cfg.Topics}.FindHolder(ctx, m.cfg.FormerGroup)
	switch {
	case holder != "":
		return fmt.Errorf("%w: group %q has its progress", errRejoin, holder)
	case err == nil, isRefusal(err), errors.Is(err, samsa.ErrCorrupt): // handlers need not be able to read those
		return nil
	}
	return fmt.Errorf("%w: %w", errRejoin, err)
}
