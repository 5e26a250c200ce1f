package watermill

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/textfmt"
)

const (
	maxNameBytes        = 249             // limit for a group name or an instance ID
	memberLookupTimeout = 5 * time.Second // for fetching the members of a group
)

// claimInstanceID returns an instance ID that no other subscription of this subscriber will use
// until release is called.
//
// One subscription gets the configured ID, and the others get IDs derived from their topics. A
// router subscribes in random order, so a subscription prefers its derived ID if the group already
// has a member with that ID.
func (s *Subscriber) claimInstanceID(ctx context.Context, topic string) (id string, release func()) {
	base := s.cfg.Consumer.InstanceID
	if base == "" || s.cfg.Group == "" {
		return base, func() {}
	}
	ctx, cancel := context.WithTimeout(ctx, memberLookupTimeout)
	defer cancel()
	info, _ := s.client.Group(s.cfg.Group).Info(ctx) // on error, partitions may stay idle until SessionTimeout

	s.mu.Lock()
	defer s.mu.Unlock()
	for n := 0; id == "" || s.instanceIDsInUse[id]; n++ {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d", base, topic, n))
		id = fmt.Sprintf("%s-%x", textfmt.Truncate(base, maxNameBytes-17), sum[:8])
	}
	if !s.instanceIDsInUse[base] && !slices.ContainsFunc(info.Members, func(m samsa.MemberInfo) bool { return m.InstanceID == id }) {
		id = base
	}
	s.instanceIDsInUse[id] = true
	return id, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.instanceIDsInUse, id)
	}
}

// awaitStartOffsets waits until a group has committed a start offset for every partition of a
// topic, or ctx is done. A topic that does not exist yet will be read from its first record, so in
// that case there is nothing to wait for.
func (s *Subscriber) awaitStartOffsets(ctx context.Context, group, topic string) error {
	for wait := time.Millisecond; ; wait = min(2*wait, 250*time.Millisecond) {
		topicInfo, err := s.client.Topic(topic).Info(ctx)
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
		if len(started) >= len(topicInfo.Partitions) {
			return nil
		}
		if !sleep.For(ctx, wait) {
			return ctx.Err()
		}
	}
}
