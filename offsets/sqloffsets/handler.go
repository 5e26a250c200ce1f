package sqloffsets

import (
	"context"
	"database/sql"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/handover"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

var errHandlerWasFirst = errors.New("a SQL handler has applied a record")

// A handlerState gives access to the progress of a SQL handler with the same group. Its ledger is
// nil if there has been none. See package handover.
type handlerState struct {
	ledger  *ledger.Ledger
	offsets *handover.Offsets // nil until the loop has a row
}

// detectKind identifies the database. If that fails before and after a successful query, it is
// taken to be of another kind, until the next assignment.
func (o *Offsets) detectKind(ctx context.Context) error {
	if o.kind() > 0 {
		return nil
	}
	kind, err := o.probeKind(ctx)
	if err != nil {
		if _, err := o.readOffsets(ctx); err != nil {
			return err
		}
		kind, _ = o.probeKind(ctx)
	}
	o.detectedKind.Store(int32(kind))
	return ctx.Err()
}

// probeKind also tries the catalog, because other databases imitate the version of a supported one.
func (o *Offsets) probeKind(ctx context.Context) (sqlkind.Kind, error) {
	kind, err := sqlkind.Detect(ctx, o.db)
	if err != nil {
		return 0, err
	}
	if _, err := sqlkind.Locate(ctx, o.db, kind, "samsa_offsets"); err != nil {
		return 0, err
	}
	return kind, nil
}

// kind returns zero for a database that package sqlservice does not support.
func (o *Offsets) kind() sqlkind.Kind { return sqlkind.Kind(o.detectedKind.Load()) }

func (o *Offsets) findHandler(ctx context.Context) (handlerState, error) {
	if o.kind() == 0 {
		return handlerState{}, nil
	}
	return o.handler.Get(func() (h handlerState, err error) {
		h.ledger, err = ledger.OpenExisting(ctx, o.db, o.kind(), o.group)
		if h.ledger != nil {
			h.offsets, err = handover.OpenOffsets(ctx, o.db, o.kind(), o.group)
		}
		return h, err
	})
}

// A handoverPlan divides the records of one transaction between the loop and a SQL handler.
type handoverPlan struct {
	handlerState
	unapplied     []samsa.Record
	before, after map[samsa.StoredPartition]handover.Position
}

// planHandover leaves out the records that a SQL handler has applied. It runs before the
// transaction, in which a query would fix MySQL's snapshot too early.
func (o *Offsets) planHandover(ctx context.Context, updates []offsetUpdate, recs []samsa.Record) (handoverPlan, error) {
	h, err := o.findHandler(ctx)
	if err != nil || h.offsets == nil {
		return handoverPlan{unapplied: recs}, err
	}
	plan := handoverPlan{
		handlerState: h,
		before:       make(map[samsa.StoredPartition]handover.Position),
		after:        make(map[samsa.StoredPartition]handover.Position),
	}
	for _, u := range updates {
		pos, err := h.offsets.Read(ctx, u.partition)
		if err != nil {
			return plan, err
		}
		plan.before[u.partition] = pos
		if pos.Resumed < 0 || u.before < pos.Resumed {
			pos.Resumed = u.before
		}
		plan.after[u.partition] = pos
	}
	plan.unapplied, err = plan.dropApplied(ctx, o.db, recs)
	o.warnOfPassedRecords(plan.unapplied)
	return plan, err
}

// dropApplied returns the records that the ledger lacks, and marks the others as passed.
func (p *handoverPlan) dropApplied(ctx context.Context, q sqlkind.Querier, recs []samsa.Record) (unapplied []samsa.Record, err error) {
	ends := make(map[samsa.StoredPartition]samsa.Offset)
	for part := range p.before {
		if ends[part], err = p.ledger.End(ctx, q, part); err != nil {
			return nil, err
		}
	}
	for _, rec := range recs {
		part := rec.StoredPartition()
		from, ok := origin.Of(&rec)
		republished := ok && from.Round != 0
		rewound := rec.Offset < p.before[part].Passed
		var found ledger.Matches
		if !rewound && (rec.Offset < ends[part] || republished) {
			if found, err = p.ledger.Find(ctx, q, ledger.EntryOf(&rec, part.TopicID)); err != nil {
				return nil, err
			}
		}
		if found.ByOffset > 0 || (republished && found.BySequence > 0) {
			pos := p.after[part]
			pos.Passed = max(pos.Passed, rec.Offset+1)
			p.after[part] = pos
		} else {
			unapplied = append(unapplied, rec)
		}
	}
	return unapplied, nil
}

// finish follows the application's statements. It returns errHandlerWasFirst if the plan is outdated.
func (p *handoverPlan) finish(ctx context.Context, tx *sql.Tx) error {
	if p.offsets == nil {
		return nil
	}
	unapplied, err := p.dropApplied(ctx, tx, p.unapplied)
	if err != nil {
		return err
	}
	if len(unapplied) < len(p.unapplied) {
		return errHandlerWasFirst
	}
	for part, before := range p.before {
		if err := p.offsets.StoreMarks(ctx, tx, part, before, p.after[part]); err != nil {
			return err
		}
	}
	return nil
}

// logSkipped warns once per assignment.
func (o *Offsets) logSkipped() {
	if logger := o.skipLogger.Swap(nil); logger != nil {
		logger.Warn("records skipped, because a SQL handler of the group has applied them",
			"remedy", "none; to process them again, lower their offsets in samsa_offsets afterwards")
	}
}
