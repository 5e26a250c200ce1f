package differential

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client sends a scenario's requests. It keeps a connection to each broker, and opens another while
// that one has a request in flight.
type client struct {
	*session
	id    string
	state *clientState // shared with the variants that at, unrecorded and withBrokerIDs return

	broker        int32 // 0 routes each request as a Kafka client would
	isUser        bool  // see asUser
	skipRecording bool
	showBrokerIDs bool
}

type clientState struct {
	idleConns map[string]net.Conn // by address
	fetchAddr string              // the destination of the latest Fetch, which holds the fetch session
}

func (s *session) newClient(id string) *client {
	c := &client{session: s, id: id, state: &clientState{idleConns: make(map[string]net.Conn)}}
	s.clients = append(s.clients, c)
	return c
}

// as returns a new client with its own connections. The member IDs that brokers assign to it appear
// under its client ID in the recording.
func (c *client) as(clientID string) *client { return c.newClient(clientID) }

// at returns a variant of c that sends every request to one broker, and never retries.
func (c *client) at(broker int32) *client {
	variant := *c
	variant.broker = broker
	return &variant
}

// unrecorded returns a variant of c whose requests are neither recorded nor compared, for setup.
func (c *client) unrecorded() *client {
	variant := *c
	variant.skipRecording = true
	return &variant
}

// withBrokerIDs returns a variant of c whose responses are compared with their broker IDs. That is
// meaningful on three brokers, for partitions that the scenario has placed itself.
func (c *client) withBrokerIDs() *client {
	variant := *c
	variant.showBrokerIDs = true
	return &variant
}

// disconnect closes the client's idle connections. Its next request opens a new one.
func (c *client) disconnect() {
	for _, conn := range c.state.idleConns {
		_ = conn.Close()
	}
	clear(c.state.idleConns)
}

// name returns a topic or group name that is unique to this run, and appears as short in the recording.
func (s *session) name(short string) string { return s.prefix + short }

// timestamp returns a record timestamp at an offset from t0, which is an hour before the run started.
// The recording shows that offset. Timestamps during the run, which brokers assign, appear as "now".
func (s *session) timestamp(offset time.Duration) int64 {
	return s.started.Add(-time.Hour).UnixMilli() + offset.Milliseconds()
}

// note records a value that the scenario has derived, to be compared like a response.
func (s *session) note(label string, value any) {
	s.events = append(s.events, &event{title: fmt.Sprintf("Note %q", label), outcome: fmt.Sprint(value)})
}

// createTopic creates a topic with one replica and the given "name=value" configs, without recording
// that. It returns the topic's unique name.
func (s *session) createTopic(short string, partitions int32, configs ...string) string {
	s.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: s.name(short), NumPartitions: partitions, ReplicationFactor: 1}
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	resp := send(s.control, "", 7, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 30_000})
	require.Zero(s.t, resp.Topics[0].ErrorCode, "creating topic %s: %s", short, deref(resp.Topics[0].ErrorMessage))
	return topic.Topic
}

// topicID returns the ID of a topic, or zero if it does not exist.
func (s *session) topicID(topic string) [16]byte {
	return s.metadata(kmsg.MetadataRequestTopic{Topic: &topic}).Topics[0].TopicID
}

// A request is a kmsg request whose response has the type R.
type request[R kmsg.Response] interface {
	kmsg.Request
	RequestWith(context.Context, kmsg.Requestor) (R, error)
}

// send sends a request at the given version, records the response under label, and returns it. The
// result is nil if the broker closes the connection, or if the request has no response.
func send[R kmsg.Response](c *client, label string, version int16, req request[R]) R {
	c.t.Helper()
	req.SetVersion(version)
	e := c.newEvent(label, req)
	resp, _ := c.finish(e, c.route(e.req)).(R)
	return resp
}

// start is like send for a request that blocks, such as JoinGroup. The returned function waits for the
// response, and must be called. The step is recorded in the order of the calls of start.
//
// On Kafka, start only pauses to let the request arrive. If the next step depends on that, await
// the request's effect.
func start[R kmsg.Response](c *client, label string, version int16, req request[R]) (wait func() R) {
	c.t.Helper()
	req.SetVersion(version)
	e := c.newEvent(label, req)
	if _, ok := e.req.(kmsg.GroupCoordinatorRequest); ok { // req cannot be retried, so wait until its coordinator is ready
		c.control.route(&kmsg.OffsetFetchRequest{Version: 7, Group: firstField[string](e.req, "Group")})
	}
	receive := c.begin(c.destinations(e.req)[0], e.req)
	if c.cluster.isKafka {
		time.Sleep(300 * time.Millisecond)
	} else {
		synctest.Sleep(pollInterval)
	}
	return func() R {
		c.t.Helper()
		resp, _ := c.finish(e, receive()).(R)
		return resp
	}
}

// await repeats a request until done accepts the response or pollTimeout passes, and records only the
// last response.
func await[R kmsg.Response](c *client, label string, version int16, req request[R], done func(R) bool) R {
	c.t.Helper()
	req.SetVersion(version)
	e := c.newEvent(label, req)
	var last kmsg.Response
	ok := poll(func() bool {
		last = c.route(e.req)
		return last != nil && done(last.(R))
	})
	resp, _ := c.finish(e, last).(R)
	require.True(c.t, ok, "%s: the awaited state was not reached; the last response is\n%s", e.title, c.normalize(e))
	return resp
}

func (c *client) newEvent(label string, req kmsg.Request) *event {
	title := fmt.Sprintf("%s v%d %q", kmsg.NameForKey(req.Key()), req.GetVersion(), label)
	e := &event{title: title, req: cloneRequest(req), outcome: "not awaited", showBrokerIDs: c.showBrokerIDs}
	if !c.skipRecording {
		c.events = append(c.events, e)
	}
	return e
}

// finish completes an event with its response, and returns the response.
func (c *client) finish(e *event, resp kmsg.Response) kmsg.Response {
	if resp != nil {
		e.resp = cloneResponse(resp) // the scenario may modify resp
		c.aliases.learn(c.id, e.req, resp)
	} else if produce, ok := e.req.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
		e.outcome = "no response"
	} else {
		e.outcome = "connection closed"
	}
	if !c.isUser || !c.cluster.isKafka {
		c.settle(e.req)
	}
	return resp
}

// exchange sends req to one address, and returns the response or nil.
func (c *client) exchange(addr string, req kmsg.Request) kmsg.Response {
	c.t.Helper()
	return c.begin(addr, req)()
}

// begin sends req to one address in the background. The returned function waits for the response.
func (c *client) begin(addr string, req kmsg.Request) (receive func() kmsg.Response) {
	c.t.Helper()
	conn := c.state.idleConns[addr]
	delete(c.state.idleConns, addr)
	if conn == nil {
		var err error
		conn, err = c.cluster.dial(addr)
		require.NoError(c.t, err)
		c.conns = append(c.conns, conn)
	}
	var resp kmsg.Response
	result := make(chan error, 1)
	go func() {
		var err error
		resp, err = roundTrip(conn, c.id, req)
		result <- err
	}()
	return func() kmsg.Response {
		c.t.Helper()
		if err := <-result; !errors.Is(err, errConnectionClosed) {
			require.NoError(c.t, err, "%s v%d", kmsg.NameForKey(req.Key()), req.GetVersion())
			c.state.idleConns[addr] = conn
		}
		return resp
	}
}

func deref[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}
