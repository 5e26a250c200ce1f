package page_test

import (
	"errors"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/service/ops/page"
)

var nextPagePattern = regexp.MustCompile(`href="([^"]+)">Older`)

// allPages returns the IDs on each page of a list of dead letters.
func (s *letterSite) allPages(link string) (pages [][]string) {
	for {
		view := s.followLink(200, link)
		pages = append(pages, letterIDsIn(view))
		next := nextPagePattern.FindStringSubmatch(view)
		if next == nil {
			return pages
		}
		link = html.UnescapeString(next[1])
	}
}

func TestDeadLetterPagesCoverEachMatchOnce(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 100, 1)
		require.Len(s, s.allPages("?letters=mail"), 1)
		require.NotContains(s, s.get(200, "letters", "mail"), `name="all"`, "the header's box covers them")
		s.addLetters(100, 101, 1)
		require.Equal(s, []string{letterID(0)}, s.allPages("?letters=mail")[1])

		s.addLetters(101, 400, 1)
		s.dropElsewhere(4)
		var want []string
		for offset := 1; offset < 400; offset += 3 {
			if offset != 4 {
				want = append(want, letterID(offset))
			}
		}
		slices.Reverse(want)
		require.Equal(s, [][]string{want[:100], want[100:]}, s.allPages("?letters=mail&key=key+1"))
	})
}

func TestDeadLetterPagesLinkToTheNewerOnes(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 250, 1)
		newer := regexp.MustCompile(`href="([^"]+)">Newer`)
		for before, want := range map[string]struct {
			first     int
			newerLink string
		}{
			"50":  {49, "?letters=mail&name=&key=&before=150"},
			"149": {148, "?letters=mail&name=&key=&before=249"},
			"150": {149, "?letters=mail&name=&key="},
			"250": {249, ""},
		} {
			view, link := s.get(200, "letters", "mail", "before", before), ""
			if match := newer.FindStringSubmatch(view); match != nil {
				link = html.UnescapeString(match[1])
			}
			require.Equal(s, letterID(want.first), letterIDsIn(view)[0], before)
			require.Equal(s, want.newerLink, link, before)
			require.Contains(s, view, `name="last" value="`+letterID(249))
		}
		s.dropElsewhere(0)
		require.Equal(s, letterID(249), letterIDsIn(s.get(200, "letters", "mail", "before", "1"))[0], "the page has become empty")
	})
}

func TestValueOfADeadLetterIsDownloadedOnlyWhileItExistsAndIsShown(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 2, 5)
		s.dropElsewhere(1)
		require.Len(s, s.get(200, "letters", "mail", "value", "", "name", letterID(0)), 5)
		require.Contains(s, s.get(404, "letters", "mail", "value", "", "name", letterID(1)), "dropped or sent back")
		s.Handler = page.New(page.Config{Client: s.client})
		s.get(403, "letters", "mail", "value", "", "name", letterID(0))
	})
}

func TestDeadLettersAreFoundByNameOrKey(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		for _, l := range []deadletter.Letter{
			{Topic: "orders", Partition: 1, Offset: 17, Key: []byte("ann")},
			{Topic: "orders", Partition: 1, Offset: 170, Key: []byte("ann "), Returns: 2},
			{Topic: "orders", Partition: 10, Offset: 17},
			{Topic: "orders2", Partition: 1, Offset: 17, Key: []byte("ann")},
		} {
			rec := samsa.Record{Topic: topics.DeadLetterTopic("mail")}
			rec.Key, rec.Value, rec.Headers = l.Encode("mail")
			s.produceRecords(rec)
		}
		for query, want := range map[string][]string{
			"name=orders":           {"orders/1@17", "orders/1@170#2", "orders/10@17"},
			"name=orders/1":         {"orders/1@17", "orders/1@170#2"},
			"name=+orders/1@17+":    {"orders/1@17"},
			"name=orders/1@170":     {"orders/1@170#2"},
			"name=orders/1@170%232": {"orders/1@170#2"},
			"name=orders/1@170%231": nil,
			"name=order":            nil,
			"key=ann":               {"orders/1@17", "orders2/1@17"},
			"key=ann&name=orders2":  {"orders2/1@17"},
		} {
			slices.Reverse(want)
			require.Equal(s, want, letterIDsIn(s.followLink(200, "?letters=mail&"+query)), query)
		}
	})
}

func TestKeysOfDeadLettersCannotBeGuessedWhileHidden(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 3, 1)
		s.Handler = page.New(page.Config{Client: s.client, Allow: allowAll})
		require.Equal(s, s.get(403, "letters", "mail", "key", "key 1"), s.get(403, "letters", "mail", "key", "other"))
		form := formIn(s.get(200, "letters", "mail", "name", "orders/0"), page.Drop)
		form.Set("all", "3")
		form.Set("key", "key 1")
		require.Equal(s, http.StatusForbidden, s.post("", form).Code)
		require.Equal(s, 3, s.requireSameAsLetters())
	})
}

func TestHeaderBoxCoversOnlyTheRowsShown(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 250, 1)
		form := formIn(s.get(200, "letters", "mail", "before", "150"), page.Drop)
		form.Set("rows", "on")
		view := s.outcomeOf("?letters=mail&before=150", form)
		require.Contains(s, view, "Dropped 100 dead letters.")
		require.Equal(s, letterID(49), letterIDsIn(view)[0], "the view keeps its page")
		require.Equal(s, 150, s.requireSameAsLetters())
	})
}

func TestChoiceOfAllCoversOnlyTheCountedMatches(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 600, 1)
		view := s.get(200, "letters", "mail", "key", "key 1")
		require.Contains(s, view, `name="all" value="200"> Choose all 200 found`)
		form := formIn(view, page.Drop)
		form.Set("all", "200")
		s.addLetters(600, 603, 1)
		s.dropElsewhere(1, 4)
		view = s.outcomeOf("?letters=mail&key=key+1", form)
		require.Contains(s, view, "Dropped 198 dead letters. 2 dead letters were already gone")
		require.Equal(s, []string{letterID(601)}, letterIDsIn(view))
		require.Equal(s, 403, s.requireSameAsLetters())
	})
}

func TestActionOnAMissingDeadLetterSaysThatItIsGone(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 2, 1)
		form := formIn(s.get(200, "letters", "mail"), page.SendBack)
		form.Set("letter", letterID(1))
		s.dropElsewhere(1)
		require.Contains(s, s.outcomeOf("", form), `warn" role="status">Nothing has changed. 1 dead letter was already gone`)
		require.Contains(s, s.post("", url.Values{"action": {"drop"}, "group": {"mail"}, "letter": {"all"}}).Body.String(), "out of date")
	})
}

func TestFailedActionKeepsTheTicks(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 3, 1)
		s.Handler = page.New(page.Config{Client: s.client, Allow: func(*http.Request, page.Action) error { return errors.New("not today") }})
		form := formIn(s.get(200, "letters", "mail"), page.Drop)
		form.Set("letter", letterID(1))
		view := s.post("", form).Body.String()
		require.Contains(s, view, "not today")
		require.Equal(s, []string{letterID(1) + `" checked`}, regexp.MustCompile(`orders[^"]*" checked`).FindAllString(view, -1))
	})
}

func TestInterruptedActionSaysHowManyItHasChanged(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 250, 1)
		form := formIn(s.get(200, "letters", "mail"), page.Drop)
		form.Set("all", "250")
		s.writesLeft.Store(1)
		resp := s.post("", form)
		require.Equal(s, http.StatusForbidden, resp.Code)
		require.Regexp(s, `Dropped 100 dead letters\.</p><p class="notice bad"`, resp.Body.String())
		form.Del("token")
		require.NotContains(s, s.post("", form).Body.String(), "Dropped")
		require.Equal(s, 150, s.requireSameAsLetters())
	})
}

func TestEmptiedLastPageOfDeadLettersShowsTheFirst(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 103, 1)
		form := formIn(s.get(200, "letters", "mail", "before", "3"), page.Drop)
		form.Set("rows", "on")
		view := s.outcomeOf("?letters=mail&before=3", form)
		require.Contains(s, view, "Dropped 3 dead letters.")
		require.Len(s, letterIDsIn(view), 100)
		require.NotContains(s, view, "Newer")
		require.NotContains(s, view, "older page")
	})
}

func TestLaterPageOfDeadLettersIsLabeled(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 103, 1)
		require.NotContains(s, s.get(200, "letters", "mail"), "older page")
		view := s.get(200, "letters", "mail", "before", "3")
		require.Contains(s, view, "<h1>Dead letters of mail, older page</h1>")
		require.Contains(s, view, "103 dead letters; 3 shown on this older page")
	})
}

func TestHeaderBoxOfOneDeadLetterIsSingular(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 1, 1)
		require.Contains(s, s.get(200, "letters", "mail"), "> this one</label>")
		s.addLetters(1, 2, 1)
		require.Contains(s, s.get(200, "letters", "mail"), "> these 2</label>")
	})
}

func TestDeadLetterSearchAcceptsThePartitionSyntaxOfTheCommand(t *testing.T) {
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.createTopic(samsa.TopicConfig{Name: "orders-7"})
		for _, l := range []deadletter.Letter{
			{Topic: "orders", Partition: 5, Offset: 33},
			{Topic: "orders", Partition: 6, Offset: 33},
			{Topic: "orders", Partition: 7, Offset: 33},
			{Topic: "orders-6", Partition: 1, Offset: 33},
		} {
			rec := samsa.Record{Topic: topics.DeadLetterTopic("mail")}
			rec.Key, rec.Value, rec.Headers = l.Encode("mail")
			s.produceRecords(rec)
		}
		for name, want := range map[string][]string{
			"orders:5":    {"orders/5@33"},
			"orders-5":    {"orders/5@33"},
			"orders/05":   {"orders/5@33"},
			"orders:5@33": {"orders/5@33"},
			"orders-5/":   nil,
			"orders-6":    {"orders-6/1@33"}, // a topic takes precedence, even a deleted one
			"orders-6-1":  {"orders-6/1@33"},
			"orders-7":    nil, // this topic exists, and has no dead letters
		} {
			require.Equal(s, want, letterIDsIn(s.get(200, "letters", "mail", "name", name)), name)
		}

		form := formIn(s.get(200, "letters", "mail", "name", "orders-5"), page.Drop)
		form.Set("all", "1")
		require.Contains(s, s.outcomeOf("", form), "Dropped 1 dead letter.")
		require.Equal(s, 3, s.requireSameAsLetters())
	})
}

func TestDeadLetterSearchExplainsAMalformedName(t *testing.T) {
	const hint = "This name is malformed."
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 3, 1)
		for _, name := range []string{"orders/5@x", "orders/x", "orders@5", "orders 5", "/5", "orders/0@1#x"} {
			view := s.get(200, "letters", "mail", "name", name)
			require.Contains(s, view, hint, name)
			require.Contains(s, view, `name="name" value="`+name+`"`)
		}
		for _, name := range []string{"", "other", "other/", "orders:9", "orders/0@9", "orders/0@1#2"} {
			require.NotContains(s, s.get(200, "letters", "mail", "name", name), hint, name)
		}
	})
}

func TestDeadLetterSearchExplainsSpacesAroundAKey(t *testing.T) {
	hint := regexp.MustCompile(`href="([^"]+)">Search without the spaces`)
	withLetterSite(t, samsa.TopicConfig{}, func(s *letterSite) {
		s.addLetters(0, 6, 1)
		link := hint.FindStringSubmatch(s.get(200, "letters", "mail", "name", "orders/0@4", "key", "key 1 "))
		require.NotNil(s, link)
		require.Equal(s, []string{letterID(4)}, letterIDsIn(s.followLink(200, html.UnescapeString(link[1]))))
		require.NotRegexp(s, hint, s.get(200, "letters", "mail", "key", "key 9"))

		l := deadletter.Letter{Topic: "orders", Offset: 6, Key: []byte("key 1 ")}
		rec := samsa.Record{Topic: topics.DeadLetterTopic("mail")}
		rec.Key, rec.Value, rec.Headers = l.Encode("mail")
		s.produceRecords(rec)
		view := s.get(200, "letters", "mail", "key", "key 1 ")
		require.Equal(s, []string{letterID(6)}, letterIDsIn(view))
		require.NotRegexp(s, hint, view)
	})
}
