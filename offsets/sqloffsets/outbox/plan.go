package outbox

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"time"
)

// A plan describes the latest batch, and is stored before that is sent. If the cluster is lost before the
// rows are retired, consumers may have processed them. The plan lets a relay publish them again with the
// same positions and partitions.
//
// It is the column record of the row "<Name>/plan/0" in samsa_outbox: planVersion, and then as varints the
// round, the cluster, the batch, and each row's ID, nonce and partition. While the cluster lacks kept rows,
// the columns topic and key_hash have the label and the ID of its position. Only Backlog reads those.
type plan struct {
	round   int64 // of the latest republication
	cluster int64 // a hash of the ID of the cluster that the batch is for
	batch   int64
	rows    []row
}

const planVersion = 1

var errBadPlan = errors.New("the plan in table samsa_outbox is malformed, or from a later release")

func (p *plan) encode() []byte {
	b := []byte{planVersion}
	put := func(x, y, z int64) { b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, x), y), z) }
	put(p.round, p.cluster, p.batch)
	for i := range p.rows {
		put(p.rows[i].id, p.rows[i].nonce, p.rows[i].partition)
	}
	return b
}

func decodePlan(b []byte) (plan, error) {
	if len(b) < 2 || b[0] != planVersion {
		return plan{}, errBadPlan
	}
	var numbers []int64
	for b = b[1:]; len(b) > 0; {
		number, size := binary.Varint(b)
		if size <= 0 {
			return plan{}, errBadPlan
		}
		numbers, b = append(numbers, number), b[size:]
	}
	if len(numbers)%3 != 0 {
		return plan{}, errBadPlan
	}
	p := plan{round: numbers[0], cluster: numbers[1], batch: numbers[2]}
	for n := numbers[3:]; len(n) > 0; n = n[3:] {
		p.rows = append(p.rows, row{rowID: rowID{n[0], n[1]}, partition: n[2]})
	}
	return p, nil
}

// hashOf returns a number that is not negative.
func hashOf(text string) int64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text))
	return int64(h.Sum64() >> 1)
}

func (o *Outbox) planLabel() string { return o.cfg.Name + "/plan/0" }

// findPlanRow returns at most one row. Rival relays may each have inserted one, and all use the oldest.
func (o *Outbox) findPlanRow(ctx context.Context, from server) ([]row, error) {
	return o.queryRows(ctx, rowQuery{first: o.planLabel(), last: o.planLabel(), limit: 1, from: from})
}

// loadPlan sets r.plan. A relay that keeps no rows deletes the plan instead.
func (r *relay) loadPlan(ctx context.Context) error {
	rows, err := r.findPlanRow(ctx, primary)
	switch {
	case err != nil || len(rows) == 0:
	case r.keeping:
		r.planRow = idsOf(rows)
		r.plan, err = decodePlan(rows[0].data)
	default:
		_, err = r.deleteRows(ctx, idsOf(rows))
	}
	return err
}

// storePlan stores r.plan, and inserts its row if that is missing.
func (r *relay) storePlan(ctx context.Context) error {
	for range 2 {
		n, err := r.updateRows(ctx, r.planRow, "record = ?", r.plan.encode())
		if err != nil || n > 0 {
			return err
		}
		// The row begins empty, because only an update checks the lease.
		const insert = insertInto + " VALUES (?, ?, ?, '', 0, 0, ?)"
		if _, err := r.exec(ctx, insert, r.planLabel(), rand.Int64(), time.Now().UnixMilli(), new(plan).encode()); err != nil {
			return fmt.Errorf("insert into table samsa_outbox: %w", err)
		}
		rows, err := r.findPlanRow(ctx, primary)
		if err != nil {
			return err
		}
		r.planRow = idsOf(rows)
	}
	return errors.New("the plan in table samsa_outbox was not updated")
}

// planBatch stores the plan for rows, whose partitions have been chosen.
func (r *relay) planBatch(ctx context.Context, rows []row, batch int64) error {
	if !r.keeping {
		return nil
	}
	r.plan = plan{round: r.plan.round, cluster: hashOf(r.destination.cluster), batch: batch, rows: make([]row, len(rows))}
	for i := range rows {
		r.plan.rows[i] = row{rowID: rows[i].rowID, partition: rows[i].partition}
	}
	return r.storePlan(ctx)
}
