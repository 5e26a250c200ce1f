package browser

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

const tickedBoxes = `[...document.querySelectorAll("#letters :checked")].map(e => e.name).join()`

// failFirstAction makes the page refuse one action.
func (s *operatorSite) failFirstAction() {
	var failed atomic.Bool
	s.page = page.New(page.Config{Client: s.client, Allow: func(*http.Request, page.Action) error {
		if !failed.Swap(true) {
			return errors.New("not today")
		}
		return nil
	}})
}

func TestFailedActionComesBackWithOnlyItsOwnLettersTicked(t *testing.T) {
	for _, action := range []struct{ button, withScript, done string }{
		{"Delete…", "Delete 2 letters for good", "Dropped 2 dead letters."},
		{"Send back…", "Send back 2 letters", "Sent back 2 dead letters."},
	} {
		withAndWithoutScripts(t, func(s *operatorSite) {
			s.addDeadLetters(2)
			s.failFirstAction()
			b := s.open("?letters=mail")
			b.click("[name=rows]", "")
			b.click("summary", "Drop…")
			s.addDeadLetters(3)
			b.click("button", action.button)
			b.waitForText("not today")
			b.waitForText("5 dead letters")
			require.Equal(s, "letter,letter", b.run(tickedBoxes))
			if !s.withoutScripts {
				b.waitForText(action.withScript)
			}
			b.click("button", action.button)
			b.waitForText(action.done)
			require.Len(s, s.deadLetters(), 3)
		})
	}
}

// The letters may be gone because the failed action has taken effect after all.
func TestFailedActionTicksNoLettersThatHaveTakenThePlaceOfItsOwn(t *testing.T) {
	for _, box := range []string{"rows", "all"} {
		withAndWithoutScripts(t, func(s *operatorSite) {
			s.addDeadLetters(230)
			s.failFirstAction()
			b := s.open("?letters=mail")
			b.click(fmt.Sprintf("[name=%s]", box), "")
			b.click("summary", "Drop…")
			require.NoError(s, handle.Drop(s.Context(), s.client, "mail", s.deadLetters()[130:]...))
			b.click("button", "Delete…")
			b.waitForText("not today")
			b.waitForText("130 dead letters")
			require.Empty(s, b.run(tickedBoxes), box)
			b.click("button", "Delete the chosen letters for good")
			b.waitForText("Choose dead letters first.")
			require.Len(s, s.deadLetters(), 130)
		})
	}
}

func TestDeadLettersAreListedNewestFirstWithLinksAboveThem(t *testing.T) {
	s := newOperatorSite(t, 1)
	s.addDeadLetters(230)
	letters := s.deadLetters()
	b := s.open("?letters=mail")
	for _, step := range []struct {
		link  string
		first int
	}{{"Older", 129}, {"Older", 29}, {"Newer", 129}, {"Newer", 229}} {
		require.Equal(t, true, b.run(`document.querySelector(".pages").offsetTop < document.querySelector("#letters").offsetTop`))
		b.click(".pages a", step.link)
		b.waitFor(fmt.Sprintf(`document.querySelector("[name=letter]")?.value == %q`, letters[step.first].ID()))
	}
}

func TestDeadLetterShowsItsErrorAndOutlivesItsRecord(t *testing.T) {
	s := newOperatorSite(t, 1)
	s.sendOrders(1)
	stop := s.cluster.Go(s, func(ctx context.Context) error {
		cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Logger: quiet}
		return handle.Run(ctx, s.client, cfg, func(context.Context, samsa.Record) error {
			return handle.Permanent(errors.New("no mailbox\nno quota"))
		})
	})
	require.NoError(t, s.cluster.WaitLagZero(t.Context(), "mail"))
	stop()
	_, err := s.client.Topic("orders").Partition(0).DeleteBefore(t.Context(), 1)
	require.NoError(t, err)

	b := s.open("?letters=mail")
	b.waitForText("1 dead letter")
	b.checkLayout("letter-error")
	require.Equal(t, "no mailbox\nno quota", b.run(`document.querySelector("#letters .text").innerText`))
	require.Equal(t, true, b.run(`[...document.querySelectorAll("#letters td")].every(e => e.offsetWidth <= document.querySelector("#letters .text").offsetWidth)`))
	require.Equal(t, `{"id":"o0"}`, b.run(`fetch(document.querySelector("#letters td a").href).then(response => response.text())`))
}
