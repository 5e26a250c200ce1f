package handle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// RunState is like [RunTyped], but also passes fn the value of the record's key, or the zero value if
// the key has none. If fn returns nil, the changed value is committed in one transaction with the
// group's progress and the output of [Send], so each record takes effect exactly once. Otherwise the
// change is discarded. Each call gets its own copy of the value.
//
// The values are stored in the compacted topic that state names, which RunState creates. Read it with
// [samsa.TypedTopic.OpenTable], and do not write to it while the handlers run. It belongs to one group
// and one input: RunState returns an error for any other. To rename the group, set [Config.FormerGroup].
//
// The records of a key run one at a time, whatever their partitions. A record without a key becomes a
// dead letter. A value that cannot be decoded, encoded or stored fails the attempt.
//
// No handler runs while the group has members of an earlier release, while the client cannot use
// transactions, after the state topic or the group's progress was lost, and after an input with
// KeyHistory was recreated or restored without the state. The log and package health say why.
// [samsa.Config.GroupExpiry] does not apply to the group.
//
// cfg.Topics must be empty or name the input, and cfg.Consumer.Assignor must be empty or "range".
//
// # Partitions and topics
//
// Each key has a home partition, which is fixed when the handlers first run. A record that arrives
// elsewhere, as after partitions were added, is forwarded there in a transaction. A key's records from
// one partition keep their order. Added partitions therefore do not spread a state over more members,
// and on Apache Kafka they concentrate it on fewer. The forwarding topic "<group>.again-<hash>" has as
// many partitions as the input, but at least two. A dead letter counts once even if [SendBack] is
// interrupted, or is repeated within a day.
//
// RunState warns when it replays an input that has gained partitions, because the records of a key from
// before and after that are applied in any order.
//
// Keys that start with "\x00samsa/" are reserved, and consumers of the state see tombstones for them. A
// backup of the state or its input includes "<state>.owner-<hash>", which records the owner. If a state
// has values but no owner, and the group lacks an offset in a partition with records, RunState fails.
// Reset the group to the first records that the values lack, and it adopts them.
//
// The group can expire between a restore and its next run, and on Apache Kafka after a week without
// members. On Kafka, health reports a pause for plain consumers or missing permissions only as
// stalled_group, and forwarded records may wait until most members have state.
//
// # Memory and writes
//
// A member caches up to 32 MiB of values, and looks up the others at the brokers, for many records at once. It
// needs no memory per key, and takes a partition over as soon as its open transactions have ended. Uncommitted
// values count toward the pending output. At [Config.MaxStateKeys], records that would add a key wait without
// using up attempts, with a WARN.
//
// On Apache Kafka, and until the upgrade of a cluster is finalized, the brokers cannot look up keys. A member then
// reads each partition of the state that it takes over, and indexes its keys in up to 60 bytes each.
//
// A value is not written if its encoding is the same before and after the call, even if the stored one
// differs. The codec [samsa.JSON] keeps the stored fields that S lacks; see [samsa.TypedTopic.Merge]. If a
// write drops a field of a stored JSON value, RunState logs a WARN, once per field.
//
// A hot key does not wait for commits: its next record reads the value from memory, and a transaction
// writes only the last one. From about 5,000 such updates per second, transactions are 100 ms apart.
func RunState[T, S any](ctx context.Context, client *samsa.Client, cfg Config, input samsa.TypedTopic[T], state samsa.TypedTopic[S], fn func(context.Context, T, *S) error) error {
	owner, role := topics.ParseName(state.Name)
	switch err := errors.Join(checkTopicName("input", input.Name, ""), checkTopicName("state", state.Name, "")); {
	case err != nil:
		return fmt.Errorf("handle: %w", err)
	case fn == nil:
		return errNilHandler
	case client == nil:
		return errors.New("handle: the client is nil")
	case input.Decode == nil:
		return fmt.Errorf("handle: typed topic %q has no Decode function", input.Name)
	case state.Encode == nil || state.Decode == nil:
		return fmt.Errorf("handle: state %q needs an Encode and a Decode function", state.Name)
	case topics.IsInternal(state.Name), role.OfHandlers() && owner == cfg.Group:
		return fmt.Errorf("handle: %w: Samsa itself uses topic %q; give the state another name", samsa.ErrInvalidTopic, state.Name)
	case state.Name == input.Name:
		return fmt.Errorf("handle: topic %q is both input and state; give the state another name", state.Name)
	case len(cfg.Topics) > 0 && !slices.Equal(cfg.Topics, []string{input.Name}):
		return fmt.Errorf("handle: bad Config: Topics is %q, but state %q has the one input %q; merge several topics into one first", cfg.Topics, state.Name, input.Name)
	case cfg.Consumer.Assignor != "" && cfg.Consumer.Assignor != stateAssignor:
		return fmt.Errorf("handle: bad Config: Consumer.Assignor is %q, but state needs %q; leave it empty", cfg.Consumer.Assignor, stateAssignor)
	}
	cfg.Topics, cfg.Consumer.Assignor = []string{input.Name}, stateAssignor
	cfg.Projection = true
	cfg.Consumer.CommitRetention = cmp.Or(cfg.Consumer.CommitRetention, stateCommitRetention)
	activeStates.Add(1)
	defer activeStates.Add(-1)
	replay := keystate.NewReplayWatch(client, cfg.Logger, cfg.Group, input.Name)
	watched := func(ctx context.Context, in T, value *S) error {
		rec, _ := Current(ctx)
		replay.Observe(ctx, &rec)
		err := fn(ctx, in, value)
		if errors.Is(err, keystate.ErrOtherKey) {
			return &permanentError{ReasonDecode, err}
		}
		return err
	}
	binder := &stateBinder{names: keystate.Names{Group: cfg.Group, Input: input.Name, State: state.Name}, formerGroup: cfg.FormerGroup}
	binder.inputs = describe(ctx, cfg, binder).Inputs
	return run(ctx, client, cfg, handlers{
		single: typedWith(input, withState(state, watched), codecTypeOf(state)),
		state:  binder,
	})
}

// DeleteState deletes the value of the current record's key if the handler succeeds, whatever the
// handler does with that value. ctx must be the context of a running handler of [RunState], or derive
// from it.
func DeleteState(ctx context.Context) error {
	attempt, ok := ctx.Value(attemptContextKey{}).(*attemptContext)
	if !ok || attempt.committer.layout == nil {
		return errors.New("handle: DeleteState needs the context of a handler with state")
	}
	if attempt.output.hasEnded() {
		return fmt.Errorf("handle: DeleteState: %w: the handler has returned", samsa.ErrClosed)
	}
	call, _ := ctx.Value(stateCallKey{}).(*stateCall)
	call.shared.Deleted.Store(true)
	return nil
}
