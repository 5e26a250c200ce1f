package page_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

// flowNodes returns the sorted nodes of a flow's diagram.
func flowNodes(document string) (nodes []string) {
	for _, m := range regexp.MustCompile(`<g class="node[^>]* data-key="\w+ ([^"]*)"`).FindAllStringSubmatch(document, -1) {
		nodes = append(nodes, html.UnescapeString(m[1]))
	}
	slices.Sort(nodes)
	return nodes
}

// flowRows returns the text of each row in a flow's table.
func flowRows(document string) (rows []string) {
	for _, row := range strings.Split(section(document, "groups"), "<tr data-key")[1:] {
		rows = append(rows, visibleText("<tr"+strings.Replace(row, `data-label="Writes">`, ">→", 1)))
	}
	return rows
}

func stringTopic(name string) service.Topic[string] {
	return service.JSON(name, func(s string) string { return s }).With(samsa.TopicConfig{Partitions: 1})
}

func TestFlowShowsWhatHandlersReadAndWrite(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		requested, accepted, assigned, reminders := stringTopic("requested"), stringTopic("accepted"), stringTopic("assigned"), stringTopic("reminders")
		var app *service.App
		register := func(a *service.App) {
			app = a
			matching := service.NewProcess(a, "matching", service.JSONState[int]("rides"))
			key := func(ride string) string { return strings.TrimPrefix(ride, "keyless") }
			service.On(matching, requested, key, func(ctx context.Context, _ string, _ *int) error { return service.SetTimer(ctx, "late", time.Hour) })
			service.On(matching, accepted, key, func(ctx context.Context, ride string, _ *int) error {
				if ride == "bad" {
					return handle.Permanent(errors.New("no such ride"))
				}
				return assigned.Send(ctx, a, ride)
			})
			matching.OnTimer("late", func(context.Context, string, *int) error { return nil })
			service.Handle(a, "notify", assigned, func(ctx context.Context, ride string) error {
				return reminders.Send(ctx, a, ride, service.After(time.Hour))
			})
		}
		stop := s.startApp(register)
		s.createTopic(samsa.TopicConfig{Name: "unused"})
		require.NoError(s, requested.Send(s.Context(), app, "ride"))
		for _, ride := range []string{"ride", "bad", "keyless"} {
			require.NoError(s, accepted.Send(s.Context(), app, ride))
		}
		time.Sleep(time.Minute)
		require.NoError(s, s.client.Group("<b>audit").Reset(s.Context(), samsa.StartEarliest, "assigned"))

		document := s.get(200, "flow", "")
		require.Equal(s, []string{"<b>audit", "accepted", "assigned", "matching", "notify", "reminders", "requested", "rides"}, flowNodes(document))
		require.Equal(s, []string{
			"<b>audit empty assigned (lag 1) → 1 0", "matching process accepted , requested → assigned , rides 0 2", "notify assigned → reminders 0 0",
		}, flowRows(document))
		require.Equal(s, 7, strings.Count(document, "marker-end"))
		require.NotContains(s, document, "<b>")
		require.Equal(s, "Topics without groups 1 unused", visibleText(section(document, "unconnected")))
		require.Contains(s, s.click(section(document, "groups"), "2"), "no such ride")
		require.Equal(s, []string{"assigned", "notify", "reminders"}, flowNodes(s.get(200, "flow", "", "find", "REMIND")))
		for _, part := range [][]string{{"group", "matching.inputs"}, {"topic", topics.InboxTopic("matching")}} {
			require.Equal(s, flowNodes(s.get(200, "flow", "", "group", "matching")), flowNodes(s.get(200, "flow", "", part[0], part[1])))
		}
		require.Contains(s, s.get(200, "flow", "", "topic", "unused"), "No group reads or writes")
		require.Contains(s, s.get(200, "flow", "", "group", "notify"), `<nav class="tabs" aria-label="Group">`)
		s.get(404, "flow", "", "topic", "gone")
		s.get(404, "flow", "", "group", "gone")

		require.Equal(s, []string{"accepted", "assigned", "reminders", "requested", "rides", "unused"}, rowKeys(s.get(200), "topics"))
		process := s.get(200, "group", "matching")
		require.Contains(s, rowKeys(process, "support"), topics.JobTableTopic(topics.TimerTopic("matching")))
		require.Contains(s, s.click(process, "Scheduler"), "runs the scheduler")
		require.Contains(s, s.click(process, "group matching.inputs"), "belongs to")

		stop()
		s.produceRecords(samsa.Record{Topic: "requested", Value: []byte(`"next"`)})
		require.Equal(s, "matching process empty accepted , requested (lag 1) → assigned , rides 1 2", flowRows(s.get(200, "flow", ""))[1])
		defer s.startApp(register)()
		require.Equal(s, "matching process accepted , requested → rides 0 2", flowRows(s.get(200, "flow", ""))[1], "a restart forgets the outputs")
	})
}

func TestFlowOfALargeClusterIsLimitedAndCanBeFocused(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		var names []string
		for i := range 320 {
			names = append(names, fmt.Sprintf("t%03d", i))
			s.createTopic(samsa.TopicConfig{Name: names[i]})
		}
		require.NoError(s, s.client.Group("archive").Reset(s.Context(), samsa.StartEarliest, names[:200]...))
		require.NoError(s, s.client.Group("billing").Reset(s.Context(), samsa.StartEarliest, "t199"))
		require.NoError(s, s.client.Group("alone").Reset(s.Context(), samsa.StartEarliest, "t200"))
		document := s.get(200, "flow", "")
		require.Len(s, flowNodes(document), 150)
		require.Contains(s, document, "150 of 323 topics and groups")
		require.Contains(s, document, ">+53<")
		require.Equal(s, 100, strings.Count(section(document, "unconnected"), "<a "))

		document = s.click(s.get(200, "topic", "t199"), `Flow</a>\n<a href="\?topic=t199&amp;records">Records`)
		require.Equal(s, []string{"archive", "billing", "t199"}, flowNodes(document))
		require.NotContains(s, document, "a part of the flow")
	})
}

func TestFlowOmitsOutputsThatACLsHide(t *testing.T) {
	withEnforcedACLs(t, func(t *testing.T, admin *testSite, as func(string) *testSite) {
		defer admin.startApp(func(app *service.App) {
			app.Cron("report", "@every 10s", func(ctx context.Context, _ time.Time) error {
				return errors.Join(stringTopic("public").Send(ctx, app, ""), stringTopic("layoffs").Send(ctx, app, ""))
			})
		})()
		require.NoError(t, admin.client.Grant(t.Context(), samsa.Grant{Principal: "ann", May: samsa.MayRunCron, Name: "report"}))
		admin.allow("ann", samsa.ACLDescribe, samsa.ResourceTopic, "public")
		require.Contains(t, flowNodes(admin.get(200, "flow", "")), "layoffs")
		require.Equal(t, []string{"public", "report"}, flowNodes(as("ann").get(200, "flow", "")))

		info, err := unexported.Router(admin.client).Groups().Describe(t.Context(), "report")
		require.NoError(t, err)
		require.NotContains(t, info.Members[0].Diagnostics, "layoffs", "anyone who may describe the group receives this")
	})
}
