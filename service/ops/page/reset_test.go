package page_test

import (
	"context"
	"errors"
	"html"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

// withResetSite has the group "mail" at offset 4 of ten orders, which are one day apart. The last is almost a day old.
func withResetSite(t *testing.T, test func(*testSite)) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.allowActions()
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 1, Retention: -1})
		for age := 10; age > 0; age-- {
			s.produceRecords(samsa.Record{Topic: "orders", Key: []byte{byte(age)}, Time: time.Now().AddDate(0, 0, -age).Add(time.Hour)})
		}
		s.commit(4)
		test(s)
	})
}

func (s *testSite) commit(offset samsa.Offset) {
	require.NoError(s, s.client.Group("mail").Commit(s.Context(), samsa.Position{Topic: "orders", Offset: offset, Epoch: -1}))
}

func (s *testSite) committed() samsa.Offset {
	info, err := s.client.Group("mail").Info(s.Context())
	require.NoError(s, err)
	return info.Partitions[0].Committed
}

func (s *testSite) previewReset(to string) string {
	s.Helper()
	return s.get(200, "group", "mail", "reset", to)
}

func TestResetShowsItsEffectBeforeItActs(t *testing.T) {
	withResetSite(t, func(s *testSite) {
		for _, c := range []struct {
			to, row, summary string
			offset           samsa.Offset
		}{
			{"End", "orders/0 4 10 6 0", "It skips 6 records, and repeats 0 records.", 10},
			{"start", "orders/0 4 0 0 4", "It skips 0 records, and repeats 4 records.", 0},
			{" 7d ", "orders/0 4 3 0 1", "It skips 0 records, and repeats 1 record.", 3},
			{"2 days ago", "orders/0 4 8 4 0", "It skips 4 records, and repeats 0 records.", 8},
			{time.Now().AddDate(0, 1, 0).Format(time.DateOnly), "This time is in the future", "It skips 6 records", 10},
		} {
			s.commit(4)
			preview := s.previewReset(c.to)
			require.Contains(s, visibleText(preview), c.row, c.to)
			require.Contains(s, preview, c.summary, c.to)
			require.EqualValues(s, 4, s.committed(), c.to)
			require.Contains(s, s.outcomeOf("", formIn(preview, page.ResetGroup)), "The group is reset in 1 partition. "+c.summary, c.to)
			require.Equal(s, c.offset, s.committed(), c.to)
		}
	})
}

func TestResetCoversAllPartitionsOnceTheMembersHaveStopped(t *testing.T) {
	withResetSite(t, func(s *testSite) {
		s.createTopic(samsa.TopicConfig{Name: "returns", Partitions: 2})
		s.produceRecords(samsa.Record{Topic: "returns"}, samsa.Record{Topic: "returns"})
		require.NoError(s, s.client.Group("mail").Reset(s.Context(), samsa.StartEarliest, "returns"))
		member, err := s.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders", "returns"}, Manual: true})
		require.NoError(s, err)
		_, err = member.Poll(s.Context(), 1)
		require.NoError(s, err)
		require.Contains(s, s.previewReset("end"), "stop its members first")
		require.NotContains(s, s.previewReset("end"), "reset-group")

		require.NoError(s, member.Close())
		view := s.outcomeOf("", formIn(s.previewReset("end"), page.ResetGroup))
		require.Contains(s, view, "The group is reset in 3 partitions. It skips 8 records")
		require.Contains(s, view, "lag 0")
	})
}

func TestResetRecommendsOnlyInputThatItAccepts(t *testing.T) {
	withResetSite(t, func(s *testSite) {
		soon := s.get(400, "group", "mail", "reset", "soon")
		require.Contains(s, soon, `name="reset" value="soon"`)
		require.NotRegexp(s, `role="alert">.*offset`, soon)
		require.Contains(s, s.get(400, "group", "mail", "reset", "7"), "each partition has its own")
		s.Handler = page.New(page.Config{Client: s.client})
		s.get(403, "group", "mail", "reset", "end")
	})
}

func TestResetCommitsTheOffsetsThatItHasShown(t *testing.T) {
	withResetSite(t, func(s *testSite) {
		form := formIn(s.previewReset("end"), page.ResetGroup)
		s.produceRecords(samsa.Record{Topic: "orders"})
		s.outcomeOf("", form)
		require.EqualValues(s, 10, s.committed(), "the visitor has not seen the new record")

		form = formIn(s.previewReset("start"), page.ResetGroup)
		_, err := s.client.Topic("orders").Partition(0).DeleteBefore(s.Context(), 2)
		require.NoError(s, err)
		s.outcomeOf("", form)
		require.EqualValues(s, 2, s.committed(), "out of range, the group might start at the end")
	})
}

func TestResetFailsIfTheGroupHasChangedSinceItsPreview(t *testing.T) {
	for name, change := range map[string]func(*testSite){
		"offset": func(s *testSite) { s.commit(5) },
		"partitions": func(s *testSite) {
			require.NoError(s, s.client.AddPartitions(s.Context(), "orders", 2))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withResetSite(t, func(s *testSite) {
				form := formIn(s.previewReset("end"), page.ResetGroup)
				change(s)
				before := s.committed()
				resp := s.post("", form)
				require.Equal(s, http.StatusBadRequest, resp.Code)
				require.Contains(s, resp.Body.String(), `name="reset" value="end"`)
				require.Equal(s, before, s.committed())
			})
		})
	}
}

func TestResetCountsTheRecordsThatHandlersHaveNotFinished(t *testing.T) {
	withResetSite(t, func(s *testSite) {
		ctx, cancel := context.WithTimeout(s.Context(), 5*time.Second)
		defer cancel()
		require.NoError(s, handle.Run(ctx, s.client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(_ context.Context, rec samsa.Record) error {
			if rec.Offset == 5 || rec.Offset == 8 {
				return errors.New("try again")
			}
			return nil
		}))
		require.Contains(s, s.previewReset("end"), "It skips 2 records, and repeats 0 records.")
		require.Contains(s, s.previewReset("start"), "It skips 0 records, and repeats 8 records.")
		require.Contains(s, s.outcomeOf("", formIn(s.previewReset("3d12h"), page.ResetGroup)), "It skips at most 2 records, and repeats at most 3 records.")
	})
}

func TestResetPositionIsNotEditableBesideItsConfirmation(t *testing.T) {
	withResetSite(t, func(s *testSite) {
		preview := s.previewReset("7d")
		require.Contains(s, preview, "Reset to these offsets")
		require.NotContains(s, preview, `name="reset"`)

		link := regexp.MustCompile(`href="([^"]+)">Change the position`).FindStringSubmatch(preview)
		require.NotNil(s, link)
		editor := s.followLink(200, html.UnescapeString(link[1]))
		require.Contains(s, editor, `name="reset" value="7d"`)
		require.NotContains(s, editor, `method="post"`)
		require.NotContains(s, editor, "no partition")
	})
}

func TestResetSummaryNamesThePosition(t *testing.T) {
	withResetSite(t, func(s *testSite) {
		weekAgo := time.Now().Add(-7 * 24 * time.Hour).Format(time.DateTime)
		require.Contains(s, s.previewReset("start"), "The new position is <strong>start</strong>. It skips")
		require.Contains(s, s.previewReset(" 7d "), "The new position is <strong>7d</strong> ("+weekAgo)
	})
}

func TestResetNamesAMemberThatJoinedAfterItsPreview(t *testing.T) {
	for name, commits := range map[string]bool{"with a commit": true, "without a commit": false} {
		t.Run(name, func(t *testing.T) {
			withResetSite(t, func(s *testSite) {
				form := formIn(s.previewReset("start"), page.ResetGroup)
				member, err := s.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Manual: true})
				require.NoError(s, err)
				defer func() { _ = member.Close() }() // in case an assertion fails
				recs, err := member.Poll(s.Context(), 1)
				require.NoError(s, err)
				if commits {
					require.NoError(s, member.Commit(s.Context(), recs...))
				}
				before := s.committed()
				require.Equal(s, commits, before != 4)

				next := s.postOnly(s.Context(), "", form).Header().Get("Location")
				view := s.followLink(http.StatusConflict, next)
				require.Contains(s, view, "The group has members, so it was not reset. Stop them")
				require.Equal(s, before, s.committed())

				require.NoError(s, member.Close())
				time.Sleep(time.Minute) // the shared health check expires
				view = s.followLink(http.StatusConflict, next)
				require.Contains(s, view, `name="reset" value="start"`)
				require.Contains(s, view, "<button>Show the offsets</button>")
			})
		})
	}
}

func TestResetToAnOffsetShowsTheCommandAsCode(t *testing.T) {
	withResetSite(t, func(s *testSite) {
		view := s.get(400, "group", "mail", "reset", "5")
		require.Contains(s, view, "<code>samsa group reset</code>")
		require.NotContains(s, view, "`")
	})
}
