package handle_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

const minISRWarning = `differs from that of its sources" group=mail topic=`

// withTwoInstances runs a test on two brokers and a third voter. The topic "orders" has a MinISR of 1.
func withTwoInstances(t *testing.T, test func(f *fixture, second *samsa.Broker)) {
	synctest.Test(t, func(t *testing.T) {
		network, voters := transport.NewNetwork(), []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
		var brokers []*samsa.Broker
		for _, v := range voters {
			b, err := samsa.Open(t.Context(), samsa.Config{
				InMemory: true, ID: v.ID, Addr: v.Addr, Voters: voters, Transport: network, VoterOnly: v.ID == 3, Logger: slog.New(slog.DiscardHandler),
			})
			require.NoError(t, err)
			t.Cleanup(func() { _ = b.Close() })
			brokers = append(brokers, b)
		}
		f := &fixture{T: t, client: brokers[0].Client()}
		f.createTopics(samsa.TopicConfig{Name: "orders", MinISR: 1})
		test(f, brokers[1])
	})
}

func (f *fixture) requireMinISR(want int, names ...string) {
	f.Helper()
	for _, name := range names {
		info, err := f.client.Topic(name).Info(f.Context())
		require.NoError(f, err)
		require.Equal(f, want, info.Config.MinISR, name)
		require.Equal(f, 2, info.Config.Replicas, name)
	}
}

func TestHandlersWorkWhileOneOfTwoInstancesIsDown(t *testing.T) {
	withTwoInstances(t, func(f *fixture, second *samsa.Broker) {
		f.runHandlersBriefly(mailGroupConfig("ord*"), rejectingHandler)
		require.NoError(f, second.Shutdown(f.Context()))
		f.requireMinISR(1, "mail.dead", "mail.again")

		producer, err := f.client.NewProducer(samsa.ProducerConfig{})
		require.NoError(f, err)
		_, err = samsa.JSON[int]("orders").SendAt(f.Context(), producer, nil, 7, time.Now().Add(15*time.Second))
		require.NoError(f, err)
		stop := f.startHandlers(mailGroupConfig("ord*"), rejectingHandler)
		time.Sleep(30 * time.Second)
		require.NoError(f, stop())
		require.Len(f, f.deadLetters(), 1)

		require.NoError(f, f.client.DeleteTopic(f.Context(), "mail.again"))
		f.requeueDeadLetters()
		f.runHandlersBriefly(mailGroupConfig("refunds"), rejectingHandler) // forwards the letter
		f.runHandlersBriefly(mailGroupConfig("ord*"), f.recordingHandler(""))
		f.requireHandled("7")
		f.requireMinISR(1, "mail.again", topics.WaitTopic("mail", "orders"), topics.ForwardTopic("mail", "orders"))
		f.requireLogged(0, minISRWarning)
	})
}

func TestRunReportsHigherMinISROnceAndKeepsIt(t *testing.T) {
	withTwoInstances(t, func(f *fixture, _ *samsa.Broker) {
		f.createTopics(samsa.TopicConfig{Name: "mail.dead", Compact: true})
		f.startHandlers(mailGroupConfig("**"), rejectingHandler)
		time.Sleep(25 * time.Second)
		f.requireLogged(1, minISRWarning+"mail.dead min_isr=2 sources_min_isr=1")
		f.requireLogged(1, "samsa topic alter mail.dead -min-isr 1")
		f.requireMinISR(2, "mail.dead")
		f.requireMinISR(1, "mail.again")
	})
}

func TestRunReportsStricterSourceThatAppearsLater(t *testing.T) {
	withTwoInstances(t, func(f *fixture, _ *samsa.Broker) {
		f.startHandlers(mailGroupConfig("orders*"), rejectingHandler)
		time.Sleep(5 * time.Second)
		f.createTopics(samsa.TopicConfig{Name: "orders-paid"})
		time.Sleep(10 * time.Second)
		f.requireLogged(1, minISRWarning+"mail.dead min_isr=1 sources_min_isr=2")
	})
}

func TestRunAcceptsMinISROfAnotherMembersSource(t *testing.T) {
	withTwoInstances(t, func(f *fixture, _ *samsa.Broker) {
		f.createTopics(samsa.TopicConfig{Name: "refunds"})
		f.startHandlers(mailGroupConfig("orders", "refunds"), rejectingHandler)
		time.Sleep(5 * time.Second)
		f.runHandlersBriefly(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { return nil })
		f.requireMinISR(2, "mail.dead", "mail.again")
		f.requireLogged(0, minISRWarning)
	})
}
