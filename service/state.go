package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// A State declares a value per key, which one handler updates and anyone can read. It is a
// plain value that any number of Apps can share.
type State[S any] struct {
	// Codec names the compacted topic that stores the values, and converts them. The topic gets the
	// partitions and the MinISR of the handler's input. It gets the cluster's default number of replicas,
	// up to three, even if the input has fewer, and the input's number if that is above three. During a
	// resize, it gets the defaults for both MinISR and replicas.
	Codec samsa.TypedTopic[S]
}

// StructState declares a state whose values are encoded as JSON; see [samsa.JSON]. An update keeps the
// stored fields that S lacks, at every level, so a build that adds a field can run beside an older one,
// and be rolled back. They remain even if the handler assigns a whole new value, until
// [handle.DeleteState]. Names match as in encoding/json, regardless of case.
//
// A deleted map entry, a nil pointer and a field that is cleared and omitted lose their unknown fields.
//
// An element of a list keeps those of the stored element with equal known fields. If an element whose
// unknown fields are not empty is gone while a new or changed one appears, the attempt fails, because an edit
// looks like a replacement. So never delete a field from the type of a list's elements.
//
// To remove another field for good, keep it in S with the option omitzero, and clear it in the handler.
//
// The unknown fields of a type with its own JSON or text methods are dropped with a warning, because
// those methods may use any name.
func StructState[S any](name string) State[S] { return State[S]{Codec: samsa.JSON[S](name)} }

// JSONState is the same as [StructState].
func JSONState[S any](name string) State[S] { return StructState[S](name) }

// HandleState is like [Handle], but also passes fn the value of the record's key. If fn returns nil, the
// changed value is committed together with the group's progress and the records that fn has sent, so each
// record takes effect exactly once. See [handle.RunState] and [handle.DeleteState].
//
// The key is the one that the sender has given the record. If the Key of topic returns another, the
// record is treated like one that does not fit its type. While the keys change, use a declaration with a nil Key.
// The App warns when the handler replays a topic that has gained partitions, because the records of a key
// from before and after that are applied in any order.
//
// If the topic has KeyHistory, Attempts defaults to no limit, so a failing event holds up its key.
//
// A state belongs to one group and one topic. If it has another, Run fails. To rename the group, set
// [handle.Config.FormerGroup] in an option.
//
// A key is stored only once its value differs from the zero value. Without an App, pass the state's Codec to
// [handle.RunState].
//
// A stored value of a newer format waits for a deploy, like a record that does not fit its type. So does a record whose
// key differs from the declared Key of its topic, because it would count under the wrong key. While a topic's keys
// change, handle a declaration with a nil Key.
//
// A start or a deploy loads no keys: the handler caches the values that it has used last, and looks up the others in
// batches at the partition's leader. Apache Kafka cannot look up keys. There, a handler reads each partition that it
// takes over and keeps its keys in memory, so [Config.MaxStateKeys] has a default.
//
// The handler logs a warning, once per start and input, when it reads a record from before its start whose key now
// belongs to another partition. On Apache Kafka and for a restored topic, a sender with its own partitioner causes the
// same warning.
func HandleState[T, S any](a *App, group string, topic Topic[T], state State[S], fn func(context.Context, T, *S) error, options ...HandlerOption) {
	err := a.declareInput(topic.declaration())
	if fn == nil {
		err = errNilFunction
	}
	if err == nil {
		err = a.declareState(state.Codec.Name, stateHandler{group, topic.declaration()})
	}
	a.fail(groupPartName(group), err)
	cfg := a.handlerConfig(group, topic.Codec.Name, nil, options)
	a.needGroup(samsa.MayHandle, cfg)
	a.need(samsa.Grant{May: samsa.MayKeepState, Name: state.Codec.Name})
	a.registerHandler(topic.declaration(), cfg, func(ctx context.Context) error {
		wrapped := fn
		if a.hasHandlerMiddleware() {
			wrapped = func(ctx context.Context, value T, s *S) error {
				return a.callHandler(ctx, Call{Group: group}, func(ctx context.Context) error { return fn(ctx, value, s) })
			}
		}
		return handle.RunState(ctx, a.client, cfg, topic.Codec, state.Codec, refuseOtherKey(topic.Key, wrapped))
	})
}

// A stateHandler is the group that updates a state, with its input.
type stateHandler struct {
	group string
	input declaration
}

// declareState rejects a second handler before either of them can claim the state.
func (a *App) declareState(name string, h stateHandler) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if other, taken := a.states[name]; taken {
		return fmt.Errorf("state %q is already updated by group %q; give each handler its own state", name, other.group)
	}
	if a.states == nil {
		a.states = make(map[string]stateHandler)
	}
	a.states[name] = h
	return nil
}

type (
	stateTableKey[S any] struct{ name string }
	stateReaderKey       struct{ name string }
)

// prepareStateForReading creates the topic of a state that the App updates, if its handlers have not run yet.
func (a *App) prepareStateForReading(ctx context.Context, name string) error {
	a.mu.Lock()
	h, handled := a.states[name]
	a.mu.Unlock()
	a.need(samsa.Grant{May: samsa.MayConsume, Name: name})
	if handled {
		if err := a.ensure(ctx, h.input); err != nil {
			return err
		}
	}
	return stateReadError(name, keystate.CreateForReader(ctx, a.client, name, h.input.name))
}

func stateReadError(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("service: state %q: %w", name, denial.Explain(err, samsa.MayConsume, name))
}

// Table returns a table with the committed values of all keys, which it keeps in memory. It follows the
// handlers closely; call [samsa.Table.Sync] if it must be current. All calls return the same table, which
// the App closes. Table also works before [App.Run], and in an App that does not update the state.
// There it returns [samsa.ErrUnknownTopic] until the handlers have first run.
//
// The table's callers share its values, and must not modify them. It needs about 220 bytes per key, besides
// the key and the value. In an App with handlers that have state, each 64 bytes count as a key toward
// [Config.MaxStateKeys], whose default applies to a state while its table is open. If MaxStateKeys is zero and
// the state already has more keys than that default, the error matches [samsa.ErrLimitExceeded].
func (s State[S]) Table(ctx context.Context, a *App) (*samsa.Table[S], error) {
	name := s.Codec.Name
	var stopCounting func()
	table, err := resource(ctx, a, stateTableKey[S]{name}, func(ctx context.Context) (*samsa.Table[S], error) {
		if err := a.prepareStateForReading(ctx, name); err != nil {
			return nil, err
		}
		if a.deployment.maxStateKeys == 0 {
			if err := keystate.CheckTableFits(ctx, a.client, name); err != nil {
				return nil, stateReadError(name, err)
			}
		}
		table, err := s.Codec.OpenTable(ctx, a.client)
		if err == nil {
			stopCounting = keystate.CountTable(a.client, name, unexported.Table(table).Bytes)
		}
		return table, denial.Explain(err, samsa.MayConsume, name)
	}, func(table *samsa.Table[S]) error {
		stopCounting()
		return table.Close()
	})
	return table, unexported.Router(a.client).Explain(ctx, err, cluster.OnTopics(name))
}

// Get returns the latest committed value of a key, and whether it has one. It takes one request, and keeps
// nothing in memory. Like [State.Table], it works before [App.Run], and in an App that does not update the
// state. Before the handlers have first run, no key has a value. With the context of a handler, Get first
// waits until the changes of earlier calls are committed.
//
// Get never returns an outdated value, so it waits while the key's leader is cut off from its followers and the
// voters. It skips the open transaction of any instance, live or dead, under the same conditions as
// [samsa.Table.Sync].
// If no handler owns the topic, Get asks each partition, and returns the value that a table would have.
//
// Each call returns its own copy of the value, which the caller may modify. If the value cannot be decoded,
// the error is a [*samsa.DecodeError].
//
// On Apache Kafka, and until the upgrade of a cluster is finalized, the brokers cannot look up keys. Get then
// reads the key's whole partition once, and again after its leader has changed. It keeps up to 60 bytes for
// each key there, which counts as another key toward [Config.MaxStateKeys].
//
// Get also asks each partition if it may not read the topic "<state>.owner-<hash>". Where the brokers cannot look up
// keys, a call takes three requests or more.
func (s State[S]) Get(ctx context.Context, a *App, key string) (value S, ok bool, err error) {
	codec := s.Codec
	if codec.Decode == nil {
		return value, false, stateReadError(codec.Name, errors.New("TypedTopic.Decode is nil; set it, or use JSONState"))
	}
	rec, err := a.readState(ctx, codec.Name, key)
	if err != nil || rec.Value == nil {
		return value, false, err
	}
	codec.Decode = func(b []byte) (_ S, err error) {
		defer callback.Recover("TypedTopic.Decode", &err)
		return s.Codec.Decode(b)
	}
	m, err := codec.Message(rec)
	return m.Value, true, err
}

// readState returns the latest committed record of a key. Its Value is nil if the key has none.
func (a *App) readState(ctx context.Context, name, key string) (samsa.Record, error) {
	reader, err := resource(ctx, a, stateReaderKey{name}, func(ctx context.Context) (*keystate.Reader, error) {
		if err := a.prepareStateForReading(ctx, name); err != nil {
			return nil, err
		}
		return keystate.NewReader(a.client, name), nil
	}, (*keystate.Reader).Close)
	if errors.Is(err, keystate.ErrNotCreated) {
		return samsa.Record{}, nil
	} else if err != nil {
		return samsa.Record{}, unexported.Router(a.client).Explain(ctx, err, cluster.OnTopics(name))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.lifetime, cancel)()
	rec, err := reader.Get(ctx, key)
	if err != nil && a.lifetime.Err() != nil {
		return samsa.Record{}, errStopped
	}
	if errors.Is(err, samsa.ErrUnknownTopic) && errors.Is(keystate.CreateForReader(ctx, a.client, name, ""), keystate.ErrNotCreated) {
		return samsa.Record{}, nil // the state starts over
	}
	return rec, stateReadError(name, unexported.Router(a.client).Explain(ctx, err, cluster.OnTopics(name)))
}
