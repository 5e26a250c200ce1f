package letterclaim

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/service/internal/control"
)

// minClaimWait applies even if a claim's timestamp is old, because a clock may be wrong.
const minClaimWait = 2 * time.Second

// A Status is the past of one dead letter's ID. An offset is 0 if there is no such record.
type Status struct {
	DeletedAt samsa.Offset // of the latest tombstone
	RunNowAt  samsa.Offset // of the latest valid claim for sending it back
	SentBack  string       // deadletter.HeaderSentBack, unless the dead letter has been stored again since
}

type entry struct {
	Status
	claimedAt samsa.Offset // of the valid claim
	holder    *holder      // of that claim, or nil
}

// A holder is the author of the claims with one token.
type holder struct {
	token  string
	expiry time.Time // zero after the release
}

// A summary describes the tombstones in a part of a dead-letter topic.
type summary struct {
	entries    map[string]entry   // by ID
	unreleased map[string]*holder // by token
}

func newSummary() summary {
	return summary{entries: make(map[string]entry), unreleased: make(map[string]*holder)}
}

func (s summary) apply(rec *log.Record, now time.Time) {
	key := string(rec.Key)
	switch e, known := s.entries[key]; {
	case strings.HasPrefix(key, claimPrefix):
		s.applyClaim(rec, now)
	case strings.HasPrefix(key, releasePrefix):
		token := strings.TrimPrefix(key, releasePrefix)
		if released := s.unreleased[token]; released != nil {
			released.expiry = time.Time{}
			delete(s.unreleased, token)
		}
	case rec.Value == nil:
		e.DeletedAt = rec.Offset
		e.SentBack = cmp.Or(sentBackHeader(rec), e.SentBack) // a later Drop has found nothing to drop
		s.entries[key] = e
	case known: // the record has become a dead letter again
		e.SentBack = ""
		s.entries[key] = e
	}
}

func (s summary) applyClaim(rec *log.Record, now time.Time) {
	var id, token string
	var action control.Kind
	var seen samsa.Offset
	_, err := fmt.Sscan(string(rec.Key[len(claimPrefix):]), &id, &action, &seen, &token)
	e := s.entries[id]
	if err != nil || (e.holder != nil && seen < e.claimedAt) {
		return
	}
	if s.unreleased[token] == nil {
		age := now.Sub(time.UnixMilli(rec.Timestamp)).Abs()
		s.unreleased[token] = &holder{token: token, expiry: now.Add(max(Lifetime-age, minClaimWait))}
	}
	e.claimedAt = rec.Offset
	e.holder = s.unreleased[token]
	if action == control.RunNow {
		e.RunNowAt = rec.Offset
	}
	s.entries[id] = e
}

func sentBackHeader(rec *log.Record) string {
	for _, header := range rec.Headers {
		if header.Key == deadletter.HeaderSentBack {
			return string(header.Value)
		}
	}
	return ""
}
