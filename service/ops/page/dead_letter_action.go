package page

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

// maxSearchedWithoutIndex is a number of records. An action on older dead letters builds the index.
const maxSearchedWithoutIndex = 2000

// A deadLetterAction is [handle.SendBack] or [handle.Drop].
type deadLetterAction func(ctx context.Context, client *samsa.Client, group string, letters ...handle.Letter) error

// changeDeadLetters applies an action, in batches, to the dead letters that a form selects. The numbers of
// its outcome are the changed ones, and those that were already gone.
func (p *server) changeDeadLetters(ctx context.Context, kind Kind, form query, action deadLetterAction) (o outcome, err error) {
	ctx, kept := scheduler.ObserveKeptIDs(ctx)
	group := form.Get("group")
	if form.Get("key") != "" && !p.ShowRecords { // the count would confirm a guess
		return o, errHidden
	}
	var selected, changed int64
	apply := func(batch []handle.Letter) error {
		err := action(ctx, p.Client, group, batch...)
		if err == nil {
			changed += int64(len(batch))
		}
		return err
	}
	if form.Has("all") {
		selected = formNumber(form, "all")
		err = p.applyUpTo(ctx, group, letterFilter{Name: form.Get("name"), Key: form.Get("key")}, form.Get("last"), apply)
	} else {
		ids := selectedLetters(form)
		selected = int64(len(ids))
		err = p.applyToIDs(ctx, group, ids, apply)
	}
	o.KeptIDs = kept.Load()
	o.Numbers[0] = changed
	if err == nil {
		o.Numbers[1] = max(selected-changed, 0)
	}
	if err == nil || changed > 0 {
		o.Code = string(kind)
	}
	return o, err
}

// selectedLetters returns the IDs of the ticked rows. Without a script, the header's box stands for all rows shown.
func selectedLetters(form query) []string {
	ids := form["letter"]
	if form.Has("rows") {
		ids = form["shown"]
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// ChosenLetters returns the dead letters of a failed action. The form comes back with only these ticked, because
// the header's box and "all" would now stand for other ones.
func (v outcomeView) ChosenLetters() []string { return selectedLetters(v.Input) }

func (p *server) applyToIDs(ctx context.Context, group string, ids []string, apply func([]handle.Letter) error) error {
	if len(ids) == 0 {
		return inputError("Choose dead letters first.")
	}
	if slices.ContainsFunc(ids, func(id string) bool { return !strings.Contains(id, "@") }) {
		return inputError("This form is damaged or out of date. Choose the dead letters again.")
	}
	letters, err := p.findDeadLetters(ctx, group, ids)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(letters, maxDeadLettersPerPage) {
		if err := apply(batch); err != nil {
			return err
		}
	}
	return nil
}

// applyUpTo covers the matches up to the dead letter with the given ID. The visitor's count lacks the newer ones.
func (p *server) applyUpTo(ctx context.Context, group string, f letterFilter, last string, apply func([]handle.Letter) error) error {
	for from := samsa.Offset(0); ; {
		var offsets []samsa.Offset
		batch, err := p.letters.read(ctx, group, func(s *letterSet) []samsa.Offset {
			end, exists := s.find(last)
			offsets = slices.DeleteFunc(s.oldest(f, from, maxDeadLettersPerPage), func(o samsa.Offset) bool { return !exists || o > end })
			return offsets
		})
		if err != nil {
			return err
		}
		if len(batch) == 0 {
			return inputError("The newest of these dead letters is already gone, so the others were left alone. Look at them again.")
		}
		if err := apply(batch); err != nil || batch[len(batch)-1].ID() == last {
			return err
		}
		from = offsets[len(offsets)-1] + 1
	}
}

// findDeadLetters returns those of the dead letters that exist, oldest first.
func (p *server) findDeadLetters(ctx context.Context, group string, ids []string) ([]handle.Letter, error) {
	if !p.letters.has(group) { // the form came from another instance, or from before a restart
		if letters, foundAll, err := p.searchDeadLetters(ctx, group, ids, maxSearchedWithoutIndex); err == nil && foundAll {
			return letters, nil
		}
	}
	mayLackSome := false
	letters, err := p.letters.read(ctx, group, func(s *letterSet) (offsets []samsa.Offset) {
		for _, id := range ids {
			if offset, ok := s.find(id); ok {
				offsets = append(offsets, offset)
			}
		}
		mayLackSome = s.hasOverflowed() && len(offsets) < len(ids)
		return slices.Compact(slices.Sorted(slices.Values(offsets)))
	})
	if err == nil && mayLackSome {
		letters, _, err = p.searchDeadLetters(ctx, group, ids, math.MaxInt)
	}
	return letters, err
}

// searchDeadLetters is like findDeadLetters for the newest records of the topic, up to a limit. foundAll reports whether each
// ID has a dead letter or a tombstone among them.
func (p *server) searchDeadLetters(ctx context.Context, group string, ids []string, limit int) (letters []handle.Letter, foundAll bool, _ error) {
	part := p.Client.Topic(topics.DeadLetterTopic(group)).Partition(0)
	start, end, err := part.Bounds(ctx)
	if err != nil {
		return nil, false, err
	}
	wanted := make(map[string]bool)
	for _, id := range ids {
		wanted[id] = true
	}
	for rec, err := range gaps.Backward(ctx, part, start, end.Offset) {
		if err != nil {
			return nil, false, err
		}
		if l, ok := handle.ParseLetter(rec); ok && wanted[string(rec.Key)] {
			letters = append(letters, l)
		}
		delete(wanted, string(rec.Key))
		if limit--; limit == 0 || len(wanted) == 0 {
			break
		}
	}
	slices.Reverse(letters)
	return letters, len(wanted) == 0, nil
}
