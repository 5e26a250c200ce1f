package browser

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

func TestReloadAfterAnUnconfirmedSendSendsNothing(t *testing.T) {
	s := newOperatorSite(t, 3)
	leader, err := s.cluster.Leader(t.Context(), "orders", 0)
	require.NoError(t, err)
	followers := slices.DeleteFunc(s.cluster.Brokers(), func(id samsa.BrokerID) bool { return id == leader })
	s.beforeAction = sync.OnceFunc(func() {
		for _, id := range followers {
			s.cluster.Pause(id)
		}
	})
	b := s.open("?topic=orders&send")
	b.fillField("value", xssPayload)
	b.click("button", "Send")
	b.waitFor(`document.querySelector("#outcome [role=alert]")`)
	b.checkLayout("send-unconfirmed")
	for _, id := range followers {
		s.cluster.Resume(id)
	}
	b.reload()
	require.Equal(t, xssPayload, b.run(`document.querySelector("[name=value]").value`))
	require.NotContains(t, b.run("location.href"), "hacked")
	require.EqualValues(t, 1, s.posts.Load())
	s.sendOrders(1)
	require.LessOrEqual(t, len(s.values("orders")), 2, "an election may have discarded the unconfirmed record")
}

func TestReloadAfterARefusedResetResetsNothing(t *testing.T) {
	withAndWithoutScripts(t, func(s *operatorSite) {
		s.sendOrders(57)
		require.NoError(s, s.client.Group("mail").Reset(s.Context(), samsa.StartEarliest, "orders"))
		b := s.open("?group=mail")
		b.click("summary", "Reset…")
		b.fillField("reset", time.Now().AddDate(0, 1, 0).Format(" 2006-01-02 "))
		b.pressEnter()
		b.waitForText("It skips 57 records, and repeats 0 records.")
		b.checkLayout("reset")

		member, err := s.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Manual: true})
		require.NoError(s, err)
		_, err = member.Poll(s.Context(), 1)
		require.NoError(s, err)
		b.click("button", "Reset to these offsets")
		b.waitFor(`document.querySelector("#outcome [role=alert]")`)
		require.NoError(s, member.Close())
		b.reload()
		b.waitForText("0 members")
		b.checkLayout("reset-refused")
		require.EqualValues(s, 0, s.committed())

		b.click("button", "Show the offsets") // the form still has the date
		b.click("button", "Reset to these offsets")
		b.waitForText("The group is reset in 1 partition. It skips 57 records")
		require.EqualValues(s, 57, s.committed())
	})
}

// clickTwice opens a view, calls prepare, and clicks a button twice before the action starts.
func (s *operatorSite) clickTwice(query string, prepare func(*browserTab), action string) *browserTab {
	s.Helper()
	wantedPosts := int32(1)
	if s.withoutScripts {
		wantedPosts = 2
	}
	started, clicked := make(chan struct{}), make(chan struct{})
	markStarted := sync.OnceFunc(func() { close(started) })
	await := func(event chan struct{}) {
		select {
		case <-event:
		case <-s.Context().Done():
		}
	}
	s.beforeAction = func() {
		markStarted()
		await(clicked)
		for s.posts.Load() < wantedPosts && s.Context().Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
	}
	mux := http.NewServeMux()
	mux.Handle("/", s)
	mux.HandleFunc("/started", func(http.ResponseWriter, *http.Request) { await(started) })
	mux.HandleFunc("/clicked", func(http.ResponseWriter, *http.Request) { close(clicked) })
	b := openAt(s.T, mux, query)
	prepare(b)
	_, _ = b.evaluate(fmt.Sprintf(`void (async () => {
		const button = document.querySelector("button[value=%s]");
		button.click();
		await fetch("/started");
		button.click();
		fetch("/clicked", {keepalive: true});
	})()`, action)) // the navigation may interrupt the response
	b.waitFor(`document.querySelector("#outcome")`)
	require.Equal(s, wantedPosts, s.posts.Load())
	require.EqualValues(s, 1, s.actions.Load())
	return b
}

func TestDoubleClickSendsOnce(t *testing.T) {
	withAndWithoutScripts(t, func(s *operatorSite) {
		b := s.clickTwice("?topic=orders&send", func(b *browserTab) { b.fillField("value", "tea") }, "send-record")
		b.waitForText("The record is stored in partition 0, at offset 0.")
		require.Equal(s, []string{"tea"}, s.values("orders"))
	})
}

func TestDoubleClickRunsARecurringJobOnce(t *testing.T) {
	withAndWithoutScripts(t, func(s *operatorSite) {
		app, err := service.Open(s.Context(), service.Config{Client: s.cluster.Client(), Logger: quiet})
		require.NoError(s, err)
		runs := make(chan struct{}, 2)
		app.Cron("report", "0 6 29 2 *", func(context.Context, time.Time) error {
			runs <- struct{}{}
			return nil
		})
		s.cluster.Go(s, app.Run)
		require.NoError(s, s.cluster.WaitAssigned(s.Context(), "report", 1))
		b := s.clickTwice("?group=report", func(b *browserTab) { b.click("summary", "Run now…") }, "run-cron")
		b.waitForText("A run was requested")
		<-runs
	})
}

func TestEnterOnADeadLetterActsOnNothing(t *testing.T) {
	withAndWithoutScripts(t, func(s *operatorSite) {
		s.addDeadLetters(3)
		b := s.open("?letters=mail")
		b.click("summary", "Drop…")
		b.run(`document.querySelector("[name=letter]").focus()`)
		b.pressKey(" ", ' ')
		b.pressEnter()
		if !s.withoutScripts {
			b.pressKey("Tab", '\t')
			require.Equal(s, "Send back 1 letter", b.run("document.activeElement.innerText"), "Enter leads to the buttons")
		}
		b.click("button", "Delete…")
		b.waitForText("Dropped 1 dead letter.")
		require.EqualValues(s, 1, s.posts.Load())
		require.Empty(s, s.values("mail.again"))
	})
}

func TestEnterInAFieldSendsNoRecord(t *testing.T) {
	s := newOperatorSite(t, 1)
	b := s.open("?topic=orders&send")
	b.fillField("key", "ann")
	b.pressEnter()
	b.fillField("value", "tea")
	b.click("button", "Send")
	b.waitForText("The record is stored")
	require.Equal(t, []string{"tea"}, s.values("orders"))
}

func TestSendingBackADroppedLetterSaysThatItIsGone(t *testing.T) {
	s := newOperatorSite(t, 1)
	s.addDeadLetters(1)
	b := s.open("?letters=mail")
	b.click("[name=letter]", "")
	require.NoError(t, handle.Drop(t.Context(), s.client, "mail", s.deadLetters()...))
	b.click("button", "Send back…")
	b.waitForText("Nothing has changed. 1 dead letter was already gone")
	b.checkLayout("letters-gone")
	require.Empty(t, s.values("mail.again"))
}

func TestGoingBackTicksNoOtherDeadLetters(t *testing.T) {
	withAndWithoutScripts(t, func(s *operatorSite) {
		s.addDeadLetters(3)
		b := s.open("?letters=mail")
		b.click("[name=letter]", "")
		b.click("button", "Send back…")
		b.waitForText("Sent back 1 dead letter.")
		b.run("void setTimeout(() => history.back())")
		b.waitFor(`!document.querySelector("#outcome") && document.body.innerText.includes("2 dead letters")`)
		require.EqualValues(s, 0, b.run(`new Promise(done => setTimeout(() => done(document.querySelectorAll(":checked").length), 100))`))
	})
}

func TestFormCanBeSubmittedAgainAfterAStop(t *testing.T) {
	s := newOperatorSite(t, 1)
	started, release := make(chan struct{}), make(chan struct{})
	s.beforeAction = func() {
		close(started)
		<-release
	}
	b := s.open("?topic=orders&send")
	b.run("window.alert = () => {}")
	b.fillField("value", "tea")
	b.click("button", "Send")
	<-started
	b.call("Page.stopLoading", devToolsParams{}, nil)
	b.waitFor(`!document.querySelector("form[inert]")`)
	close(release)
	b.click("button", "Send")
	b.waitForText("The record is stored")
	require.Equal(t, []string{"tea"}, s.values("orders"))
}

// sendAfterAMistake corrects a refused form, and reloads after each step.
func (s *operatorSite) sendAfterAMistake(b *browserTab) {
	s.Helper()
	b.fillField("value", "tea")
	b.fillField("partition", "7")
	b.click("button", "Send")
	b.waitForText("has no partition 7")
	b.reload()
	b.run(`document.querySelector("[name=partition]").value = ""`)
	b.click("button", "Send")
	b.waitForText("The record is stored")
	b.reload()
	b.waitForText("The record is stored")
	require.EqualValues(s, 2, s.posts.Load())
	require.Equal(s, []string{"tea"}, s.values("orders"))
}

func TestActionOverHTTPS(t *testing.T) {
	s := newOperatorSite(t, 1)
	server := httptest.NewUnstartedServer(s)
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // the browser abandons its first handshake
	server.StartTLS()
	t.Cleanup(server.Close)
	b := openTab(t)
	b.call("Security.setIgnoreCertificateErrors", devToolsParams{"ignore": true}, nil)
	b.navigate(strings.Replace(server.URL, "127.0.0.1", proxyHost, 1) + "/?topic=orders&send")
	require.Equal(t, true, b.run("isSecureContext"))
	s.sendAfterAMistake(b)
}

func TestActionOverPlainHTTPOnAnotherHostName(t *testing.T) {
	s := newOperatorSite(t, 1)
	address := serveBehindProxy(t, s)
	b := openTab(t)
	b.navigate(address + "/?topic=orders&send")
	require.Equal(t, false, b.run("isSecureContext"))
	s.sendAfterAMistake(b)
}

func TestActionWithALoginUnderACLs(t *testing.T) {
	s := newOperatorSite(t, 1)
	allow := func(login string, op samsa.ACLOperation) samsa.ACL {
		return samsa.ACL{Principal: login, Operation: op, Resource: samsa.ResourceTopic, Name: "orders"}
	}
	require.NoError(t, s.client.EnforceACLs(t.Context(), true))
	require.NoError(t, s.client.CreateACLs(t.Context(), allow("*", samsa.ACLRead), allow("ann", samsa.ACLWrite)))
	pages := host.NewVisitorPages(s.cluster.Broker(1), s.newPage)
	t.Cleanup(pages.Close)
	s.page = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		login, _, _ := r.BasicAuth()
		pages.ServeHTTP(w, host.WithLogin(r, login))
	})
	b := s.open("")
	b.call("Network.enable", devToolsParams{}, nil)
	logIn := func(login string) {
		credentials := "Basic " + base64.StdEncoding.EncodeToString([]byte(login+":"))
		b.call("Network.setExtraHTTPHeaders", devToolsParams{"headers": devToolsParams{"Authorization": credentials}}, nil)
	}
	logIn("bob")
	b.navigate(b.run("location.origin").(string) + "/?topic=orders&send")
	b.fillField("value", "coffee")
	b.click("button", "Send")
	b.waitForText("User:bob lacks the permission")

	logIn("ann")
	b.reload()
	require.Empty(t, b.run(`document.querySelector("[name=value]").value`), "a login sees only its own input")
	s.posts.Store(0)
	s.sendAfterAMistake(b)
}

func TestAddressMayHaveCredentials(t *testing.T) {
	s := newOperatorSite(t, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "secret" {
			w.Header().Set("WWW-Authenticate", `Basic realm="Samsa"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		s.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	b := openTab(t)
	b.call("Page.navigate", devToolsParams{"url": strings.Replace(server.URL, "//", "//ann:secret@", 1) + "/?topic=orders&tail"}, nil)
	b.waitForText("New records appear")
	s.sendOrders(1)
	b.waitForText(`{"id":"o0"}`)

	b.click("a", "Send a record")
	b.fillField("value", "tea")
	b.click("button", "Send")
	b.waitForText("The record is stored")
}
