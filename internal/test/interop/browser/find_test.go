package browser

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/ops/page"
)

func TestDeadLettersCanBePagedSearchedAndChosen(t *testing.T) {
	const ticked = `document.querySelectorAll("[name=letter]:checked").length`
	s := newOperatorSite(t, 1)
	s.addDeadLetters(330)
	b := s.open("?letters=mail")
	b.click("a", "Older")
	b.click("a", "Newer")
	b.waitFor(`!location.search.includes("before")`)
	b.click("[name=all]", "")
	b.click("[name=letter]", "")
	require.EqualValues(t, 99, b.run(ticked))
	require.Equal(t, false, b.run(`document.querySelector("[name=all]").checked || document.querySelector("[name=rows]").checked`))
	b.click("[name=rows]", "")
	require.EqualValues(t, 100, b.run(ticked))
	b.click("summary", "Drop…")
	b.checkLayout("letters-many")
	b.click("button", "Delete 100 letters for good")
	b.waitForText("Dropped 100 dead letters.")

	b.fillField("name", " orders/0@0 ")
	b.pressEnter()
	b.waitForText("1 dead letter found")
	b.click("a", "Dead letters")
	b.waitForText("230 dead letters")
	b.click("label", "Choose all 230, also on other pages")
	b.click("button", "Send back 230 letters")
	b.waitForText("Sent back 230 dead letters.")
	require.Empty(t, s.deadLetters())
}

func TestDisplayedValuesCanBeCopiedIntoTheSearch(t *testing.T) {
	const value = "{\"text\":\"two  spaces\",\"price\":\"1\u00a0€\",\"by\":\"\U0001f469\u200d\U0001f4bb\"}"
	s := newOperatorSite(t, 1)
	s.send(samsa.Record{Topic: "orders", Value: []byte("\n" + strings.Repeat("long ", 1000))}, samsa.Record{Topic: "orders", Value: []byte(value)})
	b := s.open("?topic=orders&records")
	b.run(`for (const e of document.querySelectorAll("details")) e.open = true`)
	b.waitForText("cut after 4 KiB")
	b.checkLayout("values")
	require.Equal(t, true, b.run(`document.querySelector("tbody tr:last-child pre").textContent.startsWith("\n")`))
	for _, selector := range []string{"td summary", "td pre"} {
		require.Equal(t, value, b.run(fmt.Sprintf("document.querySelector(%q).innerText", selector)))
	}
	b.fillField("text", b.run(`getSelection().selectAllChildren(document.querySelector("td summary")); String(getSelection())`).(string))
	b.pressEnter()
	b.waitFor(`document.querySelectorAll("tbody tr").length == 1`)
}

func TestLongTopicNamesLeaveTheLagVisible(t *testing.T) {
	s := newOperatorSite(t, 1)
	topic := "eu-west.payments." + strings.Repeat("settlement", 8)
	require.NoError(t, s.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: 2}))
	require.NoError(t, s.client.Group("mail").Reset(t.Context(), samsa.StartEarliest, topic))
	b := s.open("?group=mail")
	b.waitFor(`document.querySelector("#partitions")`)
	b.checkLayout("group-long-names")
	b.setWindow(390, 800)
	require.Equal(t, true, b.run(`(e => e.scrollWidth <= e.clientWidth)(document.querySelector("#partitions"))`))
}

func TestOverviewKeepsTheFocusAndSaysWhenItStopsUpdating(t *testing.T) {
	s := newOperatorSite(t, 1)
	for i := range 29 {
		require.NoError(t, s.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: fmt.Sprint("topic-", i), Partitions: 1}))
	}
	b := s.open("")
	b.waitForText("Show all 30")
	b.run(`document.querySelector("#topics > p a").focus()`)
	b.pressEnter()
	b.waitFor(`document.querySelectorAll("#topics tbody tr").length == 30`)
	require.Equal(t, "Show fewer", b.run("document.activeElement.innerText"))

	const notice = "This view is not updated while text is selected."
	b.run(`getSelection().selectAllChildren(document.querySelector("h1")); scrollTo(0, 0)`)
	b.waitForText(notice)
	b.checkLayout("selecting")
	b.run("getSelection().removeAllRanges()")
	b.waitFor(fmt.Sprintf("!document.body.innerText.includes(%q)", notice))
}

func TestHeaderBoxIsIndeterminateWhileSomeDeadLettersAreTicked(t *testing.T) {
	const indeterminate = `document.querySelector("[name=rows]").indeterminate`
	s := newOperatorSite(t, 1)
	s.addDeadLetters(3)
	s.page = page.New(page.Config{Client: s.client, Allow: func(*http.Request, page.Action) error { return errors.New("not today") }})
	b := s.open("?letters=mail")
	b.click("[name=rows]", "")
	require.Equal(t, false, b.run(indeterminate))
	b.click("[name=letter]", "")
	require.Equal(t, true, b.run(indeterminate))

	b.click("button", "Send back 2 letters")
	b.waitForText("not today")
	require.Equal(t, true, b.run(indeterminate), "a failed action keeps the ticks")
	b.click("[name=letter]", "")
	require.Equal(t, false, b.run(indeterminate), "all rows are ticked")
	b.click("[name=rows]", "")
	require.Equal(t, false, b.run(indeterminate), "no row is ticked")
}
