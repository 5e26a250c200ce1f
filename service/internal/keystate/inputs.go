package keystate

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// ErrInputReplaced means that an input with KeyHistory was recreated or restored without the state. A
// further event would give a value of lost events an offset that History accepts.
var ErrInputReplaced = errors.New("an input was replaced")

// bindInputs fails if one of the inputs has been replaced. It stores their origins, and also a
// replacement, which a restore with new IDs would otherwise conceal.
func (b *Binding) bindInputs(ctx context.Context, names []string) error {
	b.historyIDs = make(map[string]partition.UUID)
	var inputs []partition.Topic
	for _, name := range names {
		b.historyIDs[name] = partition.UUID{}
		if t, _ := b.router.View.Topic(name); t.Config.KeyHistory {
			b.historyIDs[name] = t.ID
			inputs = append(inputs, t)
		}
	}
	all, err := b.checkOrigins(ctx, inputs, func(o origin) {
		o.Replaced = true
		_, _ = b.appendRecord(ctx, o) // the pause holds without it, and the next attempt repeats it
	})
	if err != nil {
		return err
	}
	for _, t := range inputs {
		l, current := all[t.Config.Name], originOf(t, b.owner)
		if l.mixed {
			b.MixedInputs = append(b.MixedInputs, t.Config.Name)
		}
		if l.latest == current {
			continue
		}
		if _, err := b.appendRecord(ctx, current); err != nil {
			return err
		}
	}
	return nil
}

// verifyInputs is like bindInputs, but changes nothing. The claim of a process does not list its
// inputs, so any topic that has an origin counts as one.
func (b *Binding) verifyInputs(ctx context.Context) error {
	var inputs []partition.Topic
	for _, t := range b.router.View.Topics() {
		if t.Config.KeyHistory && (t.Config.Name == b.Input || isProcess(b.Names)) {
			inputs = append(inputs, t)
		}
	}
	_, err := b.checkOrigins(ctx, inputs, func(origin) {})
	return err
}

// checkOrigins returns [ErrInputReplaced] if the state has used a predecessor of one of the inputs. It
// first passes that origin to onReplaced, unless it is already stored as replaced.
func (b *Binding) checkOrigins(ctx context.Context, inputs []partition.Topic, onReplaced func(origin)) (lineages, error) {
	if len(inputs) == 0 {
		return nil, nil
	}
	all := make(lineages)
	err := b.scan(ctx, b.owner, 0, -1, func(rec samsa.Record) { all.add(b.Input, rec.Value) })
	if err != nil {
		return nil, err
	}
	for _, t := range inputs {
		latest := all[t.Config.Name].latest
		if !latest.isReplacedBy(originOf(t, b.owner)) {
			continue
		}
		used, err := b.isUsed(ctx)
		if err != nil || !used {
			return all, err
		}
		if !latest.Replaced {
			onReplaced(latest)
		}
		return nil, b.inputReplacedError(t.Config.Name)
	}
	return all, nil
}

// isUsed reports whether the state has counted a record, or has adopted values.
func (b *Binding) isUsed(ctx context.Context) (bool, error) {
	if len(b.marks) > 0 {
		return true, nil
	}
	return parallel.Any(ctx, parallel.Numbers[samsa.PartitionID](len(b.state.Partitions)), func(ctx context.Context, p samsa.PartitionID) (bool, error) {
		hasValue := false
		err := b.scanWhile(ctx, b.state, p, -1, func(rec samsa.Record) bool {
			hasValue = rec.Value != nil
			return !hasValue
		})
		return hasValue, err
	})
}

// checkInputsUnchanged fails if the client's metadata has an input with KeyHistory that bindInputs has not seen.
func (b *Binding) checkInputsUnchanged() error {
	for name, id := range b.historyIDs {
		if t, _ := b.router.View.Topic(name); t.Config.KeyHistory && t.ID != id {
			return fmt.Errorf("topic %q has changed since the handlers joined their group", name)
		}
	}
	return nil
}

func (b *Binding) inputReplacedError(input string) error {
	return fmt.Errorf("%w: topic %q was recreated or restored without state %q, whose values may count events that are gone; %s",
		ErrInputReplaced, input, b.State, b.RebuildRemedy())
}

// RebuildRemedy returns the steps that give exact values after an input was replaced. They delete every
// topic that may hold a copy of a former event. A restore then brings back those of its point.
func (n Names) RebuildRemedy() string {
	const point = "a restore needs a backup point from before the replacement"
	if isProcess(n) {
		return deploy.StartOver(n.descriptor()) + "; " + point
	}
	stale := []string{
		n.State, topics.DeadLetterTopic(n.Group), topics.RequeueTopic(n.Group),
		topics.ForwardTopic(n.Group, n.Input), topics.WaitTopic(n.Group, n.Input),
	}
	return fmt.Sprintf("stop the service, and delete those of these topics that exist: %s; "+
		"then rebuild the state, which repeats the output: reset group %q to the start of %q, and delete topic %q; "+
		"or restore both: delete the topics %[3]q and %[4]q, and restore %[3]q and %[5]q together with new IDs; %[6]s",
		strings.Join(stale, " "), n.Group, n.Input, topics.StateOwnerTopic(n.State), n.State, point)
}
