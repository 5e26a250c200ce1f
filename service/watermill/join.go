package watermill

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

const (
	maxName       = 249             // bytes of a group's name or an instance ID
	lookupTimeout = 5 * time.Second // for the members of a group
)

// claimInstance returns an instance ID that no other subscription of this subscriber has, until
// release is called.
//
// One subscription gets the configured ID, and the others IDs that are derived from their topics. A
// router subscribes in random order, so a subscription prefers its derived ID if the group knows it.
func (s *Subscriber) claimInstance(ctx context.Context, topic string) (id string, release func()) {
	base := s.cfg.Consumer.InstanceID
	if base == "" || s.cfg.Group == "" {
		return base, func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	info, _ := s.client.Group(s.cfg.Group).Info(ctx) // without it, partitions may wait for SessionTimeout

	s.mu.Lock()
	defer s.mu.Unlock()
	for n := 0; id == "" || s.instances[id]; n++ {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d", base, topic, n))
		id = fmt.Sprintf("%s-%x", strings.ToValidUTF8(base[:min(len(base), maxName-17)], ""), sum[:8])
	}
	if !s.instances[base] && !slices.ContainsFunc(info.Members, func(m samsa.MemberInfo) bool { return m.InstanceID == id }) {
		id = base
	}
	s.instances[id] = true
	return id, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.instances, id)
	}
}

// awaitStart waits until a group has committed its start in every partition of a topic, or ctx ends.
// A topic that is created later is read from its first record, so there is nothing to wait for.
func (s *Subscriber) awaitStart(ctx context.Context, group, topic string) error {
	for wait := time.Millisecond; ; wait = min(2*wait, 250*time.Millisecond) {
		described, err := s.client.Topic(topic).Info(ctx)
		if errors.Is(err, samsa.ErrUnknownTopic) {
			return nil
		}
		if err != nil {
			return err
		}
		info, err := s.client.Group(group).Info(ctx)
		if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
			return err
		}
		started := slices.DeleteFunc(info.Partitions, func(p samsa.GroupPartition) bool { return p.Topic != topic || p.Committed < 0 })
		if len(started) >= len(described.Partitions) {
			return nil
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
