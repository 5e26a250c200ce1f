package page_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops/page"
)

// enableSend permits sending to every topic except "tax".
func (s *testSite) enableSend() {
	s.Handler = page.New(page.Config{Client: s.client, ShowRecords: true, EnableSend: true, Allow: func(_ *http.Request, a page.Action) error {
		if a == (page.Action{Kind: page.SendRecord, Topic: "tax"}) {
			return errors.New("ask the tax team")
		}
		return nil
	}})
}

// sendForm returns the form that sends a record to "orders", with the given fields of a query string.
func sendForm(fields string) url.Values {
	form, _ := url.ParseQuery(fields + "&action=send-record&topic=orders")
	return form
}

func (s *testSite) requireEmpty(topic string) {
	s.Helper()
	info, err := s.client.Topic(topic).Info(s.Context())
	require.NoError(s, err)
	for _, part := range info.Partitions {
		require.Zero(s, part.End)
	}
}

func TestSendFormStoresRecordAsTyped(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.enableSend()
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 3})
		require.Contains(s, s.get(200, "topic", "orders"), `href="?topic=orders&amp;send"`)
		require.Contains(s, s.get(200, "topic", "orders", "send", ""), `name="headers"`)
		byKey := s.produceRecords(samsa.Record{Topic: "orders", Key: []byte("ann")})[0].Partition
		other := (byKey + 1) % 3
		for _, c := range []struct {
			fields string
			want   samsa.Record
		}{
			{"key=ann&value=+a%0D%0Ab+", samsa.Record{Partition: byKey, Key: []byte("ann"), Value: []byte(" a\nb ")}},
			{"key=ann&tombstone=on", samsa.Record{Partition: byKey, Key: []byte("ann")}},
			{fmt.Sprint("key=ann&partition=", other), samsa.Record{Partition: other, Key: []byte("ann"), Value: []byte{}}},
			{"partition=2&value=v&headers=" + url.QueryEscape("link: a?b=c\r\n\r\nlink=a:b\r\n"), samsa.Record{
				Partition: 2, Value: []byte("v"), Headers: []samsa.Header{{Key: "link", Value: []byte("a?b=c")}, {Key: "link", Value: []byte("a:b")}},
			}},
		} {
			resp := s.post("?topic=orders&send", sendForm(c.fields))
			require.Equal(s, http.StatusSeeOther, resp.Code, resp.Body.String())
			var got samsa.Record
			for rec, err := range s.client.Topic("orders").Partition(c.want.Partition).Range(s.Context(), 0, -1) {
				require.NoError(s, err)
				got = rec
			}
			c.want.Topic, c.want.Offset, c.want.Epoch, c.want.Time = "orders", got.Offset, got.Epoch, got.Time
			require.True(s, c.want.Equal(got), "%s: %+v", c.fields, got)
			require.Contains(s, s.followLink(200, resp.Header().Get("Location")), fmt.Sprintf("<td>%d@%d<td>", got.Partition, got.Offset))
		}
	})
}

func TestSendFormKeepsInputAfterError(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.enableSend()
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 2, MaxBatchBytes: 2000})
		s.createTopic(samsa.TopicConfig{Name: "prices", Compact: true})
		require.NoError(s, s.client.Group("mail").Reset(s.Context(), samsa.StartEarliest, "orders")) // creates the internal topic
		for _, c := range []struct {
			fields string
			code   int
			want   string
		}{
			{"partition=2", 400, "Its last one is 1."},
			{"partition=-1", 400, "not a partition number"},
			{"headers=trace", 400, "as name: value"},
			{"tombstone=on", 400, "A tombstone has no value"},
			{"key=" + strings.Repeat("k", 3000), 400, "large"},
			{"topic=prices", 400, "key"},
			{"topic=__consumer_offsets", 400, "__consumer_offsets"},
			{"topic=oders", 404, "oders"},
			{"topic=tax", 403, "ask the tax team"},
		} {
			resp := s.post("?topic=orders&send", sendForm(c.fields+"&value=</textarea><b>"))
			require.Equal(s, c.code, resp.Code, resp.Body.String())
			require.Regexp(s, `role="alert">.*`+c.want, resp.Body.String())
			require.Contains(s, resp.Body.String(), "&lt;/textarea&gt;&lt;b&gt;</textarea>")
		}
		s.requireEmpty("orders")
	})
}

func TestSendRequiresEnableSendAndAllow(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		for _, cfg := range []page.Config{
			{Client: s.client, Allow: func(*http.Request, page.Action) error { return nil }},
			{Client: s.client, EnableSend: true},
		} {
			cfg.ShowRecords = true
			s.Handler = page.New(cfg)
			require.NotContains(s, s.get(200, "topic", "orders"), "&amp;send")
			require.Contains(s, s.get(403, "topic", "orders", "send", ""), "EnableSend")
			require.Equal(s, http.StatusForbidden, s.post("", sendForm("value=v")).Code)
		}
		s.requireEmpty("orders")
	})
}
