package handle

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	peerTypesMaxAge  = time.Second // less than joinGrace
	peerTypesTimeout = 5 * time.Second
)

// peerTypes caches which members of the group announce another type than this one. It is safe for concurrent
// use, and its zero value is ready. It sends requests only when records do not fit.
type peerTypes struct {
	mu         sync.Mutex    // guards the fields below
	refreshing chan struct{} // closed when the request in flight returns; nil if there is none
	checkedAt  time.Time
	unknown    bool       // the last request failed
	different  [][]string // the topics of each such member that was last seen
	seenAt     time.Time  // when different was last seen
}

// differ reports whether a member with another type may consume a topic, or did so within the last
// rejoinGrace. A member that announces no type, such as one of 0.4.0, may have any.
func (p *peerTypes) differ(m *member, topic string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if done := p.refreshing; done != nil {
		p.mu.Unlock()
		<-done
		p.mu.Lock()
	} else if time.Since(p.checkedAt) >= peerTypesMaxAge {
		p.refresh(m)
	}
	return p.unknown || time.Since(p.seenAt) < rejoinGrace && slices.ContainsFunc(p.different, func(subscribed []string) bool {
		return len(subscribed) == 0 || topics.MatchAny(subscribed, topic) // Kafka omits them while a classic group rebalances
	})
}

// refresh releases p.mu during its request.
func (p *peerTypes) refresh(m *member) {
	done := make(chan struct{})
	defer close(done)
	p.refreshing = done
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(m.readCtx, peerTypesTimeout)
	defer cancel()
	info, err := unexported.Router(m.client).Groups().Describe(ctx, m.cfg.Group)
	own := diagnostics.AnnouncedType(unexported.Consumer(m.consumer).MemberID())
	var different [][]string
	for _, peer := range info.Members {
		if diagnostics.AnnouncedType(peer.ID) != own {
			different = append(different, peer.Topics)
		}
	}
	p.mu.Lock()
	p.refreshing, p.checkedAt = nil, time.Now()
	p.unknown = err != nil && !errors.Is(err, samsa.ErrDenied) // a denial lasts, and would delay every dead letter
	if len(different) > 0 {
		p.different, p.seenAt = different, p.checkedAt
	}
}
