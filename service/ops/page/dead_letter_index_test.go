package page_test

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

var letterIDPattern = regexp.MustCompile(`name="letter" value="([^"]+@[^"]+)"`)

// A letterSite has the dead-letter topic of the group "mail", and counts the requests that read it.
type letterSite struct {
	*testSite
	reads atomic.Int64

	writesLeft atomic.Int64 // before the topic denies them
}

func withLetterSite(t *testing.T, settings samsa.TopicConfig, test func(*letterSite)) {
	synctest.Test(t, func(t *testing.T) {
		s := new(letterSite)
		s.writesLeft.Store(math.MaxInt64)
		settings.Name, settings.Compact = topics.DeadLetterTopic("mail"), true
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{settings}, Broker: samsa.Config{
			Authorize: func(r samsa.Request) error {
				if r.Operation == samsa.OpRead && r.Topic == settings.Name {
					s.reads.Add(1)
				}
				if r.Operation == samsa.OpWrite && r.Topic == settings.Name && s.writesLeft.Add(-1) < 0 {
					return errors.New("no more writes")
				}
				return nil
			},
		}})
		s.testSite = &testSite{T: t, client: c.Client()}
		s.allowActions()
		test(s)
	})
}

func letterID(offset int) string { return fmt.Sprint("orders/0@", offset) }

func letterIDsIn(html string) (ids []string) {
	for _, match := range letterIDPattern.FindAllStringSubmatch(html, -1) {
		ids = append(ids, match[1])
	}
	return ids
}

// addLetters writes the dead letters for the offsets in [from, to), as another instance would.
func (s *letterSite) addLetters(from, to, valueBytes int) {
	var recs []samsa.Record
	for offset := from; offset < to; offset++ {
		l := deadletter.Letter{Topic: "orders", Offset: samsa.Offset(offset), Key: fmt.Append(nil, "key ", offset%3), Value: make([]byte, valueBytes)}
		rec := samsa.Record{Topic: topics.DeadLetterTopic("mail")}
		rec.Key, rec.Value, rec.Headers = l.Encode("mail")
		recs = append(recs, rec)
	}
	s.produceRecords(recs...)
}

func (s *letterSite) dropElsewhere(offsets ...samsa.Offset) {
	for _, offset := range offsets {
		require.NoError(s, handle.Drop(s.Context(), s.client, "mail", handle.Letter{Record: samsa.Record{Topic: "orders", Offset: offset}}))
	}
}

func (s *letterSite) drop(ids ...string) {
	s.Helper()
	resp := s.post("?letters=mail", url.Values{"action": {"drop"}, "group": {"mail"}, "letter": ids})
	require.Equal(s, http.StatusSeeOther, resp.Code, resp.Body.String())
}

func (s *letterSite) dropUpTo(last string) {
	s.Helper()
	s.outcomeOf("?letters=mail", url.Values{"action": {"drop"}, "group": {"mail"}, "all": {"0"}, "last": {last}})
}

// requireSameAsLetters compares the page with [handle.Letters], and returns the number of dead letters.
func (s *letterSite) requireSameAsLetters() int {
	s.Helper()
	var want []string
	for l, err := range handle.Letters(s.Context(), s.client, "mail") {
		require.NoError(s, err)
		want = append(want, l.ID())
	}
	slices.Reverse(want)
	html := s.get(200, "letters", "mail")
	require.Equal(s, want[:min(len(want), 100)], letterIDsIn(html))
	require.Contains(s, html, fmt.Sprintf(`"facts">%d dead letter`, len(want)))
	if len(want) > 0 {
		require.Contains(s, html, fmt.Sprintf(`name="last" value="%s"`, want[0]))
	}
	return len(want)
}

func (s *letterSite) readsDuring(do func()) int64 {
	before := s.reads.Load()
	do()
	return s.reads.Load() - before
}

func TestDeadLetterRequestsReadOnlyNewRecords(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 200, 100<<10)
		s.addLetters(200, 400, 1)
		visit := func() { s.get(200, "letters", "mail") }
		require.Greater(s, s.readsDuring(visit), int64(15))
		require.LessOrEqual(s, s.readsDuring(visit), int64(4))
		require.LessOrEqual(s, s.readsDuring(func() { s.drop(letterID(0)) }), int64(4))
		s.allowActions() // a restart
		require.LessOrEqual(s, s.readsDuring(func() { s.drop(letterID(399)) }), int64(8))
		require.Equal(s, 398, s.requireSameAsLetters())
	})
}

func TestDeadLetterPageFollowsChangesOfOtherClients(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		require.Zero(s, s.requireSameAsLetters())
		s.addLetters(0, 250, 1)
		require.Equal(s, 250, s.requireSameAsLetters())
		s.dropElsewhere(0, 7, 249, 1000)
		s.addLetters(3, 5, 2) // written twice
		require.Equal(s, 247, s.requireSameAsLetters())
		_, err := s.client.Topic("mail.dead").Partition(0).DeleteBefore(s.Context(), 20)
		require.NoError(s, err)
		require.Equal(s, 231, s.requireSameAsLetters())
		s.dropUpTo(letterID(240))
		require.Equal(s, 10, s.requireSameAsLetters())

		require.NoError(s, s.client.DeleteTopic(s.Context(), "mail.dead"))
		s.createTopic(topics.DeadLetters.Settings("mail.dead"))
		s.addLetters(1000, 1600, 1)
		require.Equal(s, 600, s.requireSameAsLetters())
	})
}

func TestDeadLetterPageNoticesCompactedTombstones(t *testing.T) {
	settings := samsa.TopicConfig{SegmentAge: time.Minute, MaxCompactionLag: time.Minute, TombstoneRetention: time.Minute}
	withLetterSite(t, settings, func(s *letterSite) {
		s.addLetters(0, 150, 1)
		s.requireSameAsLetters()
		s.dropElsewhere(120) // it has no row
		for i := range 10 {
			time.Sleep(2 * time.Minute)
			s.addLetters(150+i, 151+i, 1)
		}
		for rec, err := range s.client.Topic("mail.dead").Partition(0).Range(s.Context(), 0, -1) {
			require.NoError(s, err)
			require.NotEqual(s, letterID(120), string(rec.Key))
		}
		require.Equal(s, 159, s.requireSameAsLetters())
	})
}

func TestDeadLetterPageKeepsTheOldestBeyondItsCapacity(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		page.LimitIndexedLetters(s.Handler, 10)
		s.addLetters(0, 16, 1)
		require.Contains(s, s.get(200, "letters", "mail"), "at least 10 dead letters")
		s.drop(letterID(12))
		s.dropUpTo(letterID(9))
		require.Equal(s, 5, s.requireSameAsLetters())
	})
}
