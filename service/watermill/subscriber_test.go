package watermill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func newPublisher(t *testing.T, client *samsa.Client, cfg PublisherConfig) *Publisher {
	t.Helper()
	p, err := NewPublisher(client, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return p
}

// subscribeToOrders returns a subscriber in the group "mail" and its channel for the topic
// "orders".
func subscribeToOrders(t *testing.T, client *samsa.Client, grace time.Duration) (*Subscriber, <-chan *message.Message) {
	t.Helper()
	s, err := NewSubscriber(client, SubscriberConfig{Group: "mail", Grace: grace})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	require.NoError(t, s.SubscribeInitialize("orders"))
	msgs, err := s.Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	return s, msgs
}

func orderMessages(from, to int) []*message.Message {
	var msgs []*message.Message
	for i := from; i < to; i++ {
		msgs = append(msgs, message.NewMessage(fmt.Sprint(i), []byte("a lamp")))
	}
	return msgs
}

func TestCloseCommitsMessageAckedDuringGrace(t *testing.T) {
	client := openClient(t)
	first, msgs := subscribeToOrders(t, client, time.Minute)
	require.NoError(t, newPublisher(t, client, PublisherConfig{}).Publish("orders", orderMessages(0, 3)...))

	running := <-msgs
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_ = first.Close()
	}()
	<-first.ctx.Done()
	require.NoError(t, running.Context().Err(), "the handler may continue during Grace")
	require.True(t, running.Ack())
	<-closed
	_, more := <-msgs
	require.False(t, more)

	_, msgs = subscribeToOrders(t, client, time.Minute)
	next := <-msgs
	require.Equal(t, "1", next.UUID)
	next.Ack()
}

func TestUnacknowledgedMessageIsRedelivered(t *testing.T) {
	client := openClient(t)
	first, msgs := subscribeToOrders(t, client, time.Millisecond)
	require.NoError(t, newPublisher(t, client, PublisherConfig{}).Publish("orders", orderMessages(0, 1)...))

	hung := <-msgs
	require.NoError(t, first.Close())
	require.Error(t, hung.Context().Err())

	_, msgs = subscribeToOrders(t, client, time.Millisecond)
	again := <-msgs
	require.Equal(t, "0", again.UUID)
	again.Ack()
}

func TestMessageContextCarriesUnderlyingRecord(t *testing.T) {
	client := openClient(t)
	_, msgs := subscribeToOrders(t, client, time.Millisecond)
	key := func(_ string, msg *message.Message) []byte { return []byte(msg.Metadata.Get("customer")) }
	p := newPublisher(t, client, PublisherConfig{Key: key})
	sent := orderMessages(0, 1)[0]
	sent.Metadata.Set("customer", "ann")
	sent.Metadata.Set("colour", "red")
	require.NoError(t, p.Publish("orders", sent))

	got := <-msgs
	require.True(t, sent.Equals(got))
	rec, ok := Record(got.Context())
	require.True(t, ok)
	require.Equal(t, "ann", string(rec.Key))
	require.Equal(t, samsa.Offset(0), rec.Offset)
	got.Ack()

	_, ok = Record(t.Context())
	require.False(t, ok)
}

func TestPublishReportsCanceledContextAndReservedHeader(t *testing.T) {
	client := openClient(t)
	subscribeToOrders(t, client, time.Millisecond)
	p := newPublisher(t, client, PublisherConfig{})
	msgs := orderMessages(0, 2)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	msgs[0].SetContext(ended)
	err := p.Publish("orders", msgs...)
	var batch *samsa.BatchError
	require.ErrorAs(t, err, &batch)
	require.ErrorIs(t, batch.Errs[0], context.Canceled)
	require.NoError(t, batch.Errs[1])

	msgs[1].Metadata.Set(UUIDHeader, "1")
	require.ErrorContains(t, p.Publish("orders", msgs[1]), UUIDHeader)
}

func TestSubscriberRejectsInvalidConfigAndUseAfterClose(t *testing.T) {
	client := openClient(t)
	_, err := NewSubscriber(client, SubscriberConfig{
		Consumer: samsa.ConsumerConfig{Group: "mail", Manual: true}, ResendDelay: -1,
	})
	require.ErrorContains(t, err, "Group")
	require.ErrorContains(t, err, "ResendDelay")
	require.ErrorIs(t, err, samsa.ErrUnsupported)

	s, _ := subscribeToOrders(t, client, time.Millisecond)
	require.NoError(t, s.SubscribeInitialize("orders"), "the topic exists")
	require.Error(t, s.SubscribeInitialize("no topic"))
	require.NoError(t, s.Close())
	_, err = s.Subscribe(t.Context(), "orders")
	require.ErrorIs(t, err, samsa.ErrClosed)
}

func TestSubscriptionEndsWhenClientCloses(t *testing.T) {
	client := openClient(t)
	var log bytes.Buffer
	s, err := NewSubscriber(client, SubscriberConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, err)
	require.NoError(t, s.SubscribeInitialize("orders"))
	msgs, err := s.Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	require.NoError(t, newPublisher(t, client, PublisherConfig{}).Publish("orders", orderMessages(0, 1)...))
	(<-msgs).Ack()
	require.NoError(t, client.Close())
	_, more := <-msgs
	require.False(t, more)
	require.NoError(t, s.Close())
	require.Empty(t, log.String())
}

// The broker denies all group requests.
func TestAuthorizationErrorEndsSubscription(t *testing.T) {
	authorize := func(r samsa.Request) error {
		if r.Group != "" {
			return errors.New("no groups")
		}
		return nil
	}
	cluster, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: authorize}})
	require.NoError(t, err)
	defer func() { require.NoError(t, cluster.Close()) }()
	var log bytes.Buffer
	s, err := NewSubscriber(cluster.Client(), SubscriberConfig{Group: "mail", Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, err)
	require.NoError(t, s.SubscribeInitialize("orders"))
	msgs, err := s.Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	_, more := <-msgs
	require.False(t, more)
	require.NoError(t, s.Close())
	require.Contains(t, log.String(), "not allowed")
}

// All brokers restart while messages are being published, and later the leader crashes permanently.
func TestMessagesSurviveBrokerRestarts(t *testing.T) {
	cluster := samsatest.Start(t, 3)
	_, msgs := subscribeToOrders(t, cluster.Client(), time.Millisecond)
	p := newPublisher(t, cluster.Client(), PublisherConfig{})
	const total = 3000
	published := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < total && err == nil; i++ {
			err = p.Publish("orders", orderMessages(i, i+1)...)
		}
		published <- err
	}()
	missing := make(map[string]bool)
	for _, msg := range orderMessages(0, total) {
		missing[msg.UUID] = true
	}
	restarted, died := false, false
	for len(missing) > 0 {
		switch {
		case !restarted && len(missing) <= total*2/3:
			restarted = true
			for _, id := range cluster.Brokers() {
				require.NoError(t, cluster.Kill(id))
			}
			for _, id := range cluster.Brokers() {
				require.NoError(t, cluster.Restart(t.Context(), id))
			}
		case !died && len(missing) <= total/3:
			died = true
			leader, err := cluster.Leader(t.Context(), "orders", 0)
			require.NoError(t, err)
			require.NoError(t, cluster.Kill(leader))
		}
		msg := <-msgs
		delete(missing, msg.UUID)
		msg.Ack()
	}
	require.NoError(t, <-published)
}
