package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

func extend(complete, later *archive.Point) (*archive.Point, error) {
	return complete.Extend(later, func(t *archive.Topic) bool { return roleOf(later, t) != topics.Application })
}

// considerPartialPoints adds the records of the partial points after p.point, if the restore replaces a lost
// cluster and the result is consistent.
func (p *plan) considerPartialPoints() {
	if p.head.point == nil || p.head.point.Number <= p.point.Number {
		return
	}
	p.later = p.head.point
	if !isRecovery(p.mark) || p.cfg.Partial {
		p.obstacle = errors.New("only a plain restore that adopts the archive adds them")
		return
	}
	var extended *archive.Point
	extended, p.obstacle = extend(p.point, p.later)
	if p.obstacle == nil {
		p.point, p.mark = extended, newMark(p.later.Header, p.cfg).String()
	}
}

// resumeExtension repeats the choice of an unfinished restore, whose mark names the partial point p.point.
func (p *plan) resumeExtension(ctx context.Context) error {
	p.later = p.point
	h, err := p.findPoint(ctx, p.numbers, p.later.LastComplete, time.Time{}, false)
	if err != nil {
		return err
	}
	complete, err := p.load(ctx, h)
	if err != nil {
		return err
	}
	p.point, err = extend(complete, p.later)
	if err != nil {
		return fmt.Errorf("%w: the points after %v are partial, and %w", ErrIncomplete, pointOf(h), err)
	}
	return nil
}

// resumeOmission finds the partial points that an unfinished restore has had to leave out, so that every
// call that takes part in it reports them.
func (p *plan) resumeOmission(ctx context.Context) error {
	later := p.head.point
	if later != nil && later.Adoption && p.ownsArchive() {
		h, err := p.header(ctx, later.Number-1)
		if err != nil || !h.Partial {
			return err
		}
		later, err = p.load(ctx, h)
		if err != nil {
			return err
		}
	}
	if later != nil && later.Partial && later.LastComplete == p.point.Number {
		if _, obstacle := extend(p.point, later); obstacle != nil {
			p.later, p.obstacle = later, obstacle
		}
	}
	return nil
}

// omittedRanges returns the application's records that only p.later has, under their archived names.
func (p *plan) omittedRanges() (omitted []LostRange) {
	if p.obstacle == nil {
		return nil
	}
	restored := p.point.TopicsByID()
	for _, t := range p.later.Topics {
		if roleOf(p.later, &t) != topics.Application || len(p.cfg.Topics) > 0 && !topics.MatchAny(p.cfg.Topics, t.Config.Name) {
			continue
		}
		for i, part := range t.Partitions {
			before := restored[t.ID].Partition(i)
			if rest := part.ExtentsFrom(before.End); len(rest) > 0 && (part.End > before.End || part.Next() > before.Next()) {
				tp := samsa.TopicPartition{Topic: t.Config.Name, Partition: samsa.PartitionID(i)}
				omitted = append(omitted, LostRange{tp, max(before.End, rest[0].First), part.Next()})
			}
		}
	}
	return omitted
}

func (p *plan) warnAboutPartialPoints() {
	if p.later == nil {
		return
	}
	logger := p.router.Logger.With("archive", p.store.String(), "complete_point", pointOf(p.point.Header), "partial_point", pointOf(p.later.Header))
	if p.obstacle == nil {
		logger.Warn("records of partial points restored; groups repeat their work since the complete point")
	} else {
		logger.Warn("records of partial points not restored", "partitions", len(p.omitted), "reason", p.obstacle,
			"remedy", "until the partial point expires, read them with backup.Records, or run samsa backup restore with -point and -partial")
	}
}
