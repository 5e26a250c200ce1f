package handle_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

// namedRoute returns a route for the header "type" whose handler fails with the given name.
func namedRoute(name, topic, eventType string) handle.Route {
	r := handle.Route{Topic: topic, Value: eventType, Func: func(context.Context, samsa.Record) error { return errors.New(name) }}
	if eventType != "" {
		r.Header = "type"
	}
	return r
}

func eventRecord(topic string, types ...string) samsa.Record {
	rec := samsa.Record{Topic: topic}
	for _, value := range types {
		rec.Headers = append(rec.Headers, samsa.Header{Key: "type", Value: []byte(value)})
	}
	return rec
}

func TestMuxChoosesMostSpecificRouteInAnyOrder(t *testing.T) {
	routes := []handle.Route{
		namedRoute("fallback", "", ""), namedRoute("deep", "orders.**", ""), namedRoute("region", "orders.*", ""),
		namedRoute("eu", "orders.eu", ""), namedRoute("eu paid", "orders.eu", "paid"), namedRoute("eu sent", "orders.eu", "sent"),
	}
	for range len(routes) {
		routes = slices.Concat(routes[1:], routes[:1])
		mux, err := handle.NewMux(routes...)
		require.NoError(t, err)
		require.Equal(t, []string{"orders.*", "orders.**", "orders.eu"}, mux.Topics())
		for want, rec := range map[string]samsa.Record{
			"fallback": eventRecord("users"), "deep": eventRecord("orders.eu.old"), "region": eventRecord("orders.us", "paid"),
			"eu": eventRecord("orders.eu", "Paid"), "eu paid": eventRecord("orders.eu", "paid"), "eu sent": eventRecord("orders.eu", "paid", "sent"),
		} {
			require.EqualError(t, mux.Handle(t.Context(), rec), want)
		}
	}
}

func TestNewMuxRejectsBadRoutes(t *testing.T) {
	ok := namedRoute("", "orders", "paid")
	for want, routes := range map[string][]handle.Route{
		"there is none": nil,
		"has no Func":   {{Topic: "orders"}},
		"but no Header": {{Value: "paid", Func: ok.Func}},
		"use **":        {namedRoute("", "orders.#", "")},
		`two routes for "orders" with type="paid"`:    {ok, ok},
		"two routes for any topic":                    {namedRoute("", "**", ""), namedRoute("", "", "")},
		`"orders.*" and for "*.eu" can match`:         {namedRoute("", "orders.*", ""), namedRoute("", "*.eu", "")},
		`"orders" and for any topic with type="paid"`: {namedRoute("", "orders", ""), namedRoute("", "", "paid")},
		`and for "orders" with region="eu" can match`: {ok, {Topic: "orders", Header: "region", Value: "eu", Func: ok.Func}},
	} {
		_, err := handle.NewMux(routes...)
		require.ErrorContains(t, err, want)
	}
}

func TestMuxDescribesUnmatchedRecord(t *testing.T) {
	mux, err := handle.NewMux(namedRoute("", "orders", "paid"), namedRoute("", "orders", "sent"))
	require.NoError(t, err)
	require.ErrorIs(t, mux.Handle(t.Context(), eventRecord("orders")), handle.ErrNoRoute)
	require.ErrorContains(t, mux.Handle(t.Context(), eventRecord("orders")), `topic "orders" without type;`)
	require.ErrorContains(t, mux.Handle(t.Context(), eventRecord("orders", "lost")), `topic "orders" with type="lost";`)
}

func TestUnmatchedRecordWaitsForNewerProcessOrBecomesDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.SendAll(t.Context(), []samsa.Record{eventRecord("orders", "refunded"), eventRecord("orders", "unheard of")})
		require.NoError(t, err)
		handled := make(chan string, 10)
		runRelease := func(d time.Duration, eventType string) {
			mux, err := handle.NewMux(handle.Route{Topic: "orders", Header: "type", Value: eventType, Func: func(context.Context, samsa.Record) error {
				handled <- eventType
				return nil
			}})
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			require.NoError(t, handle.Run(ctx, client, handle.Config{Group: "mail", Topics: mux.Topics(), Attempts: 5}, mux.Handle))
		}
		runRelease(2*time.Second, "paid")
		require.Empty(t, handled)
		runRelease(time.Minute, "refunded")
		require.Len(t, handled, 1)

		var reasons []string
		for letter, err := range handle.Letters(t.Context(), client, "mail") {
			require.NoError(t, err)
			reasons = append(reasons, letter.Error)
		}
		require.Equal(t, []string{`handle: no route for topic "orders" with type="unheard of"; add one to the mux`}, reasons)
	})
}

func TestMuxWithPatternHandlesLaterTopicAndItsRequeuedLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		var topics []string
		runRelease := func(eventType string) {
			route := namedRoute("", "**", eventType)
			route.Func = func(_ context.Context, rec samsa.Record) error {
				topics = append(topics, rec.Topic)
				return nil
			}
			mux, err := handle.NewMux(route)
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			cfg := handle.Config{Group: "mail", Topics: mux.Topics(), Attempts: 1, Consumer: samsa.ConsumerConfig{Start: samsa.StartLatest}}
			require.NoError(t, handle.Run(ctx, client, cfg, mux.Handle))
		}
		runRelease("paid")
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders.eu"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(t.Context(), eventRecord("orders.eu", "refunded"))
		require.NoError(t, err)
		runRelease("paid")
		for letter, err := range handle.Letters(t.Context(), client, "mail") {
			require.NoError(t, err)
			require.NoError(t, handle.SendBack(t.Context(), client, "mail", letter))
		}
		runRelease("refunded")
		require.Equal(t, []string{"orders.eu"}, topics)
	})
}
