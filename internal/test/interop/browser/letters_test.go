package browser

import (
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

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
			require.NoError(s, handle.Drop(s.Context(), s.client, "mail", s.deadLetters()[:100]...))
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
