package keystate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// Names identifies a state topic, and the handlers that update it.
type Names struct{ Group, Input, State string }

// A Binding is the exclusive right of a group to update a state topic. It is immutable.
type Binding struct {
	Names
	Partitions int  // the number of home partitions
	Indexed    bool // its stores rely on the brokers' index by key

	// MixedInputs lists the replaced inputs on which an earlier release has continued.
	MixedInputs []string

	client              *samsa.Client
	router              *cluster.Router
	input, state, owner partition.Topic
	marks               []mark // when the binding was made

	historyIDs map[string]partition.UUID // of the inputs that Bind got; zero for one without KeyHistory
}

// Bind claims a state topic, or verifies the existing claim. It creates the topic unless that has been deleted.
// It fails if one of the inputs, which for a process are the sources of its inbox, has been replaced.
func Bind(ctx context.Context, client *samsa.Client, names Names, inputs ...string) (_ *Binding, err error) {
	b := &Binding{Names: names, client: client, router: unexported.Router(client)}
	if err := b.router.Sync(ctx); err != nil {
		return nil, err
	}
	b.Indexed = b.router.Keys().HasIndex()
	if b.input, err = b.router.Find(ctx, b.Input); err != nil {
		return nil, err
	}
	b.owner, err = FindOrCreate(ctx, client, topics.StateOwner, topics.StateOwner.Settings(topics.StateOwnerTopic(b.State)), b.Input)
	if err != nil {
		return nil, err
	}
	c, err := b.readClaim(ctx, -1)
	if err == nil && (c == nil || c.OwnerID != b.owner.ID.String()) {
		c, err = b.writeClaim(ctx)
	}
	if err != nil {
		return nil, err
	}
	b.Partitions = c.Partitions
	if err := b.bindInputs(ctx, inputs); err != nil {
		return nil, err
	}
	return b, b.checkAll(ctx)
}

// Verify returns the error that [Bind] would return for the handlers that have claimed an owner topic. It
// changes nothing. The names are empty if there is no claim.
func Verify(ctx context.Context, client *samsa.Client, ownerTopic string) (Names, error) {
	b := &Binding{client: client, router: unexported.Router(client)}
	var exists bool
	if b.owner, exists = b.router.View.Topic(ownerTopic); !exists {
		return Names{}, nil
	}
	c, marks, err := b.readOwnerTopic(ctx, -1)
	if err != nil || c == nil {
		return Names{}, err
	}
	b.Names, b.Partitions, b.marks = Names{c.Group, c.Input, c.State}, c.Partitions, marks
	if err := b.checkClaim(ctx, c); err != nil {
		return b.Names, err
	}
	if b.input, exists = b.router.View.Topic(b.Input); !exists { // no record is waiting
		return b.Names, nil
	}
	if err := b.verifyInputs(ctx); err != nil {
		return b.Names, err
	}
	return b.Names, b.checkAll(ctx)
}

// InputTopic returns the input as [Bind] has found it.
func (b *Binding) InputTopic() partition.Topic { return b.input }

// checkAll makes the checks that follow that of the claim.
func (b *Binding) checkAll(ctx context.Context) error {
	if err := b.Check(); err != nil {
		return err
	}
	needed := b.Partitions
	if forward, _ := b.router.View.Topic(topics.ForwardTopic(b.Group, b.Input)); len(forward.Partitions) > MinForwardPartitions {
		needed = max(needed, len(forward.Partitions))
	}
	if n := len(b.input.Partitions); n < needed {
		return fmt.Errorf("%w: topic %q has %d, fewer than when state %q last used it; add partitions until it has %d", errTooFewPartitions, b.Input, n, b.State, needed)
	}
	return b.checkGroup(ctx)
}

// Home returns the partition of the state topic that has the value of a key.
func (b *Binding) Home(key []byte) samsa.PartitionID {
	p, _ := b.state.Config.KeyHash.Partition(key, b.Partitions)
	return p
}

// Check returns an error if the client's metadata shows that the binding no longer holds.
func (b *Binding) Check() error {
	state, hasState := b.router.View.TopicByID(b.state.ID)
	if _, hasOwner := b.router.View.TopicByID(b.owner.ID); !hasState || !hasOwner {
		return fmt.Errorf("topic %q or %q was deleted", b.State, b.owner.Config.Name)
	}
	if err := b.checkInputsUnchanged(); err != nil {
		return err
	}
	return checkSettings(state.Config)
}

func checkSettings(c samsa.TopicConfig) error {
	expires := !c.Compact || c.CompactAndDelete && (c.Retention > 0 || c.RetentionBytes > 0)
	if expires && c.Retention != 0 { // zero for a Kafka topic whose configuration this client may not read
		return fmt.Errorf("%w: %w: state topic %q must be compacted, without retention; alter it, or choose another name", ErrConflict, samsa.ErrInvalidTopic, c.Name)
	}
	return nil
}

// readOwnerTopic returns the claim that holds at an offset of the owner topic, or nil, and the marks below it.
func (b *Binding) readOwnerTopic(ctx context.Context, end samsa.Offset) (c *claim, marks []mark, err error) {
	err = b.scan(ctx, b.owner, 0, end, func(rec samsa.Record) {
		var m mark
		if json.Unmarshal(rec.Value, &m) == nil && m.InputID != "" {
			marks = append(marks, m)
		}
		c = nextClaim(c, rec.Value)
	})
	return c, marks, err
}

// readClaim is like readOwnerTopic, but sets b.marks, and checks the claim.
func (b *Binding) readClaim(ctx context.Context, end samsa.Offset) (c *claim, err error) {
	if c, b.marks, err = b.readOwnerTopic(ctx, end); err != nil || c == nil {
		return nil, err
	}
	return c, b.checkClaim(ctx, c)
}

// checkClaim sets b.state, and fails if the claim excludes these handlers.
func (b *Binding) checkClaim(ctx context.Context, c *claim) (err error) {
	stateID := ""
	if b.state, err = b.router.Find(ctx, b.State); err == nil {
		stateID = b.state.ID.String()
	} else if !errors.Is(err, samsa.ErrUnknownTopic) {
		return err
	}
	return c.check(b.Names, stateID, b.owner.ID.String())
}

// writeClaim appends a claim, and returns the one that has won.
func (b *Binding) writeClaim(ctx context.Context) (*claim, error) {
	state, err := FindOrCreate(ctx, b.client, topics.Application, topicConfig(b.State, b.input), b.Input)
	if err != nil {
		return nil, err
	}
	if err := checkSettings(state.Config); err != nil {
		return nil, err
	}
	c := claim{Group: b.Group, Input: b.Input, State: b.State, StateID: state.ID.String(), OwnerID: b.owner.ID.String()}
	var hasValues bool
	if c.Partitions, hasValues, err = b.choosePartitions(ctx, state, len(b.input.Partitions)); err != nil {
		return nil, err
	}
	if hasValues {
		err = b.checkAdoption(ctx)
	} else if isProcess(b.Names) {
		err = b.checkNewProcess(ctx)
	}
	if err != nil {
		return nil, err
	}
	if _, err := Grow(ctx, b.client, state, c.Partitions); err != nil {
		return nil, err
	}
	offset, err := b.appendRecord(ctx, c)
	if err != nil {
		return nil, err
	}
	winner, err := b.readClaim(ctx, offset+1)
	if err == nil && winner == nil {
		err = fmt.Errorf("the records of topic %q were deleted", b.owner.Config.Name)
	}
	return winner, err
}

// appendRecord appends a claim or an origin to the owner topic.
func (b *Binding) appendRecord(ctx context.Context, record any) (samsa.Offset, error) {
	producer, err := b.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	if err != nil {
		return 0, err
	}
	value, _ := json.Marshal(record) // strings, integers and booleans cannot fail
	sent, err := producer.Send(ctx, samsa.Record{Topic: b.owner.Config.Name, Value: value})
	return sent.Offset, errors.Join(err, producer.Close())
}

// choosePartitions returns the highest number of home partitions, up to limit, with which all existing
// values are in their homes.
func (b *Binding) choosePartitions(ctx context.Context, state partition.Topic, limit int) (_ int, hasValues bool, _ error) {
	var counts []int
	for n := limit; n > 0; n-- {
		counts = append(counts, n)
	}
	var mu sync.Mutex // guards hasValues and counts
	err := parallel.Do(ctx, parallel.Numbers[samsa.PartitionID](len(state.Partitions)), func(ctx context.Context, p samsa.PartitionID) error {
		return b.scan(ctx, state, p, -1, func(rec samsa.Record) {
			mu.Lock()
			defer mu.Unlock()
			hasValues = hasValues || rec.Value != nil
			counts = slices.DeleteFunc(counts, func(n int) bool {
				home, keyed := state.Config.KeyHash.Partition(rec.Key, n)
				return keyed && rec.Value != nil && home != rec.Partition
			})
		})
	})
	if err != nil {
		return 0, false, err
	}
	if len(counts) == 0 {
		return 0, false, fmt.Errorf("%w: the values in topic %q are not spread by key over at most %d partitions, which topic %q has; copy them to a new topic with that number",
			ErrConflict, b.State, limit, b.Input)
	}
	return counts[0], hasValues, nil
}
