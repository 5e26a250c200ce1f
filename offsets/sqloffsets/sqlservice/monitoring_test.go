package sqlservice

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets/sqloffsets/outbox"
	"github.com/samsalog/samsa/service/health"
)

const stalledOutboxes = `samsa_health_problems{kind="stalled_outbox",severity="warning"} `

var abandonedEvent = regexp.MustCompile(`unpublished rows and no relay".* abandoned_outbox=(\w+)`)

func (in *instance) metrics() string {
	response := httptest.NewRecorder()
	in.Handler().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return response.Body.String()
}

func (s *site) namedOutbox(in *instance, name string) *Outbox {
	return NewOutbox(in.App, s.db, outbox.Config{Name: name, PollInterval: 20 * time.Second, Lease: time.Minute}, receipts)
}

func TestAbandonedOutboxIsReportedUntilItIsPublished(t *testing.T) {
	for name, register := range map[string]func(*site, *instance){
		"renamed": func(s *site, in *instance) { s.namedOutbox(in, "checkout") },
		"removed": func(s *site, in *instance) { Handle(in.App, "billing", payments, s.db, book) },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(s *site) {
				former := s.open()
				events := s.namedOutbox(former, "shop")
				former.run()
				in := s.open()
				register(s, in)
				in.run()
				require.NoError(s, s.add(events, receipts, 1))
				s.payAndStop(former)
				require.NotContains(s, s.log.String(), "unpublished rows")

				require.NoError(s, s.add(s.namedOutbox(s.open(), "shop"), receipts, 2))
				time.Sleep(6 * time.Minute)
				require.Contains(s, in.metrics(), stalledOutboxes+"1")
				require.Contains(s, in.metrics(), `samsa_outbox_unpublished_rows{outbox="shop"} 1`)
				require.Contains(s, in.metrics(), `samsa_outbox_oldest_seconds{outbox="shop"} 360`)
				warnings := abandonedEvent.FindAllStringSubmatch(s.log.String(), -1)
				require.Len(s, warnings, 1)

				remedy := s.open()
				s.namedOutbox(remedy, warnings[0][1])
				s.payAndStop(remedy.run())
				require.Len(s, s.read("receipts"), 2)
				require.Contains(s, in.metrics(), stalledOutboxes+"0")
			})
		})
	}
}

func TestStuckOutboxIsAHealthProblem(t *testing.T) {
	inVirtualTime(t, func(s *site) {
		in := s.open()
		require.NoError(s, s.add(s.namedOutbox(in, "shop"), receipts, 1))
		s.exec("UPDATE samsa_outbox SET record = 'damaged'")
		in.run()
		time.Sleep(4 * time.Minute)
		require.Contains(s, in.metrics(), stalledOutboxes+"0")
		time.Sleep(2 * time.Minute)
		require.Contains(s, in.metrics(), stalledOutboxes+"1")
		require.NotRegexp(s, abandonedEvent, s.log.String())
		require.NoError(s, in.stop())
		require.Contains(s, s.log.String(), "outbox relay stopped with unpublished rows")

		s.faults.Down.Store(true)
		require.Equal(s, 1, health.Check(s.ctx, health.Config{Client: in.client}).Count(health.Unchecked))
		require.NoError(s, s.db.Close())
		require.Empty(s, health.Check(s.ctx, health.Config{Client: in.client}).Problems)
	})
}
