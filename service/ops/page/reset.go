package page

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/gaps/recordcount"
	"github.com/samsalog/samsa/log"
)

// A reset has two steps. A view shows its offsets, and its form then commits exactly those.
// That view has no field for the position, because an edited position would not match the offsets.

// boundedResetCode is the outcome of a reset whose counts may be too high.
const boundedResetCode = "reset-group-at-most"

// A resetRefusedError is [samsa.ErrGroupNotEmpty] with a remedy for the group's view, which displays it.
type resetRefusedError struct{}

func (resetRefusedError) Error() string {
	return "The group has members, so it was not reset. Stop them, and evict those that are away. Then reload this page, and show the offsets again."
}

func (resetRefusedError) Unwrap() error { return samsa.ErrGroupNotEmpty }

// resetPageData is the data of the "reset" template.
type resetPageData struct {
	Group, To  string
	InputError string
	IsOffset   bool      // To is a number, which only the command accepts
	IsEditing  bool      // the view has the field for To instead of the offsets
	Time       time.Time // zero unless To is a time or an age
	IsFuture   bool      // To is a time that has not come yet
	HasMembers bool

	Rows              []resetRow
	Skipped, Repeated recordcount.Count
}

type resetRow struct {
	samsa.TopicPartition
	Old, New          samsa.Offset
	Skipped, Repeated recordcount.Count
}

// Field returns the name of the form's field for the new offset. It includes the old one, so that the reset
// fails if the group has moved on.
func (r resetRow) Field() string { return fmt.Sprintf("%s/%d@%d", r.Topic, r.Partition, r.Old) }

// Bound reports whether the totals may be too high.
func (d resetPageData) Bound() bool { return d.Skipped.Bound || d.Repeated.Bound }

// Summary describes the totals.
func (d resetPageData) Summary() string { return describeReset(d.Skipped.N, d.Repeated.N, d.Bound()) }

func describeReset(skipped, repeated int64, isBound bool) string {
	records := func(n int64) string {
		switch {
		case n < 0:
			return "an unknown number of records"
		case n > 0 && isBound:
			return "at most " + plural(n, "record")
		}
		return plural(n, "record")
	}
	return fmt.Sprintf("It skips %s, and repeats %s.", records(skipped), records(repeated))
}

func (p *server) resetView(ctx context.Context, s *snapshot, r request) (view, error) {
	if p.Allow == nil {
		return view{}, errReadOnly
	}
	d := &resetPageData{Group: r.Get("group"), To: strings.TrimSpace(r.Get("reset")), IsEditing: r.Has("edit")}
	v := view{TemplateName: "reset", Title: "Reset group " + d.Group, Data: d}
	if d.IsEditing {
		return v, nil
	}
	to, err := cli.ParsePosition(d.To)
	if err == nil && to.IsOffset {
		d.IsOffset = true
		err = fmt.Errorf("%d may be an offset, and each partition has its own; use start, end or a time", to.Offset)
	}
	if err != nil {
		d.IsEditing = true
		d.InputError = err.Error()
		return v, inputError(d.InputError)
	}
	d.Time = to.Time
	d.IsFuture = to.Time.After(time.Now())
	info, positions, err := p.planReset(ctx, d.Group, to.Start())
	if err != nil {
		return view{}, err
	}
	d.HasMembers = len(info.Members) > 0
	progress := progressByPartition(info)
	ctx, cancel := context.WithTimeout(ctx, searchTimeout) // the remaining counts are then bounds
	defer cancel()
	counter := recordcount.New(p.Client, s.Report, nil)
	for _, pos := range positions {
		old := progress(pos.TopicPartition)
		row := resetRow{TopicPartition: pos.TopicPartition, Old: old.Committed, New: pos.Offset}
		row.Skipped, row.Repeated = counter.Reset(ctx, old, pos.Offset)
		d.Rows = append(d.Rows, row)
		d.Skipped = d.Skipped.Plus(row.Skipped)
		d.Repeated = d.Repeated.Plus(row.Repeated)
	}
	return v, nil
}

// planReset returns the current state of a group, and the positions of start in its partitions.
func (p *server) planReset(ctx context.Context, group string, start samsa.Start) (samsa.GroupInfo, []samsa.Position, error) {
	g := p.Client.Group(group)
	info, err := g.Info(ctx)
	if err != nil {
		return info, nil, err
	}
	positions, err := g.Positions(ctx, start)
	return info, positions, err
}

func progressByPartition(info samsa.GroupInfo) func(samsa.TopicPartition) samsa.GroupPartition {
	known := make(map[samsa.TopicPartition]samsa.GroupPartition)
	for _, p := range info.Partitions {
		known[p.TopicPartition] = p
	}
	return func(tp samsa.TopicPartition) samsa.GroupPartition {
		if p, ok := known[tp]; ok {
			return p
		}
		return samsa.GroupPartition{TopicPartition: tp, Committed: -1, End: -1}
	}
}

// resetGroup commits the offsets in the form of the "reset" template.
func (p *server) resetGroup(ctx context.Context, form query) (outcome, error) {
	group := form.Get("group")
	info, positions, err := p.planReset(ctx, group, samsa.StartEarliest)
	if err != nil {
		return outcome{}, err
	}
	progress := progressByPartition(info)
	for i, earliest := range positions {
		field := resetRow{TopicPartition: earliest.TopicPartition, Old: progress(earliest.TopicPartition).Committed}.Field()
		shown, err := strconv.ParseInt(form.Get(field), 10, 64)
		if err != nil && len(info.Members) > 0 { // a member has committed since the preview
			return outcome{}, resetRefusedError{}
		}
		if err != nil {
			return outcome{}, inputError("The form does not have the group's current offsets and partitions, so the group was not reset. Show the offsets again.")
		}
		if offset := samsa.Offset(shown); offset > earliest.Offset { // retention may have passed it
			positions[i] = samsa.Position{TopicPartition: earliest.TopicPartition, Offset: offset, Epoch: log.NoEpoch}
		}
	}
	err = p.Client.Group(group).Commit(ctx, positions...)
	if errors.Is(err, samsa.ErrGroupNotEmpty) {
		return outcome{}, resetRefusedError{}
	}
	if err != nil {
		return outcome{}, err
	}
	o := outcome{Code: string(ResetGroup), Numbers: [3]int64{int64(len(positions)), formNumber(form, "skipped"), formNumber(form, "repeated")}}
	if form.Has("bound") {
		o.Code = boundedResetCode
	}
	return o, nil
}

// formNumber returns a count that a view has put into a hidden field, or -1.
func formNumber(form query, field string) int64 {
	n, err := strconv.ParseInt(form.Get(field), 10, 64)
	if err != nil {
		return unknown
	}
	return n
}
