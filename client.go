package samsa

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition/produce"
)

// A Client uses a cluster. It comes from [Broker.Client] or from [Dial]; both kinds offer the
// same methods. Its methods wait for leaders by themselves, and may be called at the same time.
//
// A call that changes a topic, a partition or the voters waits for the controller. It returns
// when the cluster has agreed and this client sees the change. If ctx ends first, the change
// may or may not have happened: call again. Asking for a state that already holds returns nil.
// The exception is [Client.DeleteTopic], which fails if the topic does not exist.
type Client struct {
	cluster   *cluster.Router
	release   func()                // what Dial made; nil for a broker's own client
	home      group.Home            // the broker that this client belongs to; zero: none
	authorize cluster.AuthorizeFunc // Config.Authorize of that broker, for callers that another module serves
	sent      produce.Counts
	read      consume.Counts

	closing   chan struct{} // a lock for Close; waiting for a mutex would stop the clock of a synctest bubble
	mu        sync.Mutex    // guards all below
	closed    bool
	leaving   bool // its consumers leave their groups, and it opens no others
	producers map[*Producer]struct{}
	consumers map[*Consumer]struct{}
}

// The Kafka listener works through a Client, and reaches its internals with cluster.Of.
var _ = cluster.Show(func(client any) cluster.Behind {
	c, ok := client.(*Client)
	if !ok || c == nil {
		return cluster.Behind{}
	}
	return cluster.Behind{Router: c.cluster, Home: c.home, Authorize: c.authorize}
})

func newClient(r *cluster.Router) *Client {
	return &Client{cluster: r, closing: make(chan struct{}, 1), producers: make(map[*Producer]struct{}), consumers: make(map[*Consumer]struct{})}
}

// Dial connects to a cluster without being a broker. The client survives the death of any
// broker, including those in Addrs. ctx bounds only the call of Dial.
func Dial(ctx context.Context, cfg DialConfig) (*Client, error) {
	if cfg.Transport == nil || len(cfg.Addrs) == 0 || slices.Contains(cfg.Addrs, "") {
		return nil, fmt.Errorf("samsa: dial %q: set Transport, and Addrs without empty ones", cfg.Addrs)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	l, err := cfg.Transport.Join("", nil)
	if err != nil {
		return nil, fmt.Errorf("samsa: dial: %w", err)
	}
	r, err := cluster.Dial(ctx, cfg.Addrs, l, cfg.Logger)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("samsa: dial %q: %w", cfg.Addrs, err), l.Close())
	}
	c := newClient(r)
	c.release = func() { _ = l.Close() }
	return c, nil
}

// Close closes the client's consumers and producers, and the connections of a client from
// [Dial]. The consumers commit what is finished and leave their groups, as in [Consumer.Close],
// all at the same time and within 5 s. Records that producers have not delivered yet are given
// up: call [Producer.Flush] before. The error counts the failed records that have no callback and
// that no Flush has reported. A second call waits for the first.
func (c *Client) Close() error {
	dropped := c.sent.WatchUnreported()
	c.close()
	return cluster.Wrap("close client", dropped())
}

// close is Close for the client's broker, whose own Close or Shutdown reports the dropped records.
func (c *Client) close() {
	c.closing <- struct{}{}
	defer func() { <-c.closing }()
	c.leaveGroups(context.Background()) // first, because loop bodies may still send
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	<-c.closeProducers(ended)
	c.mu.Lock()
	clear(c.consumers)
	c.mu.Unlock()
	c.cluster.Close()
	if c.release != nil {
		c.release()
		c.release = nil
	}
}

// closeProducers closes all producers, which deliver their records while ctx lasts, and refuses new
// ones. The channel is closed when every record has its result.
func (c *Client) closeProducers(ctx context.Context) <-chan struct{} {
	var closing sync.WaitGroup
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for p := range c.producers {
		closing.Go(func() {
			_ = p.p.Close(ctx) // c.sent counts the records that it drops
			disown(c, c.producers, p)
		})
	}
	done := make(chan struct{})
	go func() { closing.Wait(); close(done) }()
	return done
}

// leaveGroups closes all consumers, at the same time. From now on the client refuses new ones:
// each would need time of its own to leave.
func (c *Client) leaveGroups(ctx context.Context) {
	var leaving sync.WaitGroup
	c.mu.Lock()
	c.leaving = true
	for consumer := range c.consumers {
		leaving.Go(func() { consumer.end(ctx) })
	}
	c.mu.Unlock()
	leaving.Wait()
}

// own adds a producer or consumer to those that end with the client.
func own[T comparable](c *Client, all map[T]struct{}, one T) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, reads := any(one).(*Consumer)
	if c.closed || c.leaving && reads {
		return cluster.Wrap("client", ErrClosed)
	}
	all[one] = struct{}{}
	return nil
}

// disown removes a producer or consumer that has been closed.
func disown[T comparable](c *Client, all map[T]struct{}, one T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(all, one)
}

// CreateTopic creates a topic. It waits until enough brokers have registered for the replicas,
// and until each partition has a leader.
//
// If the topic exists with the same configuration, CreateTopic returns nil. Zero fields of cfg
// match any value. If a field differs, the error matches [ErrTopicExists] and names the field.
// A program that creates its topics at every start should call [Client.EnsureTopic].
func (c *Client) CreateTopic(ctx context.Context, cfg TopicConfig) error {
	return c.cluster.CreateUserTopic(ctx, cfg)
}

// EnsureTopic creates a topic unless it exists, and waits as [Client.CreateTopic] does. An existing
// topic keeps its configuration, and differences from cfg are logged. So a program still starts
// after an operator has altered the topic.
func (c *Client) EnsureTopic(ctx context.Context, cfg TopicConfig) error {
	return c.cluster.EnsureTopic(ctx, cfg)
}

// Topics returns the names of all topics in alphabetical order, except Samsa's internal ones.
// The list includes every topic that existed when Topics was called. If no controller answers
// within 5 s, Topics returns the topics that this client knows.
func (c *Client) Topics() []string {
	c.cluster.Refresh()
	var names []string
	for _, t := range c.cluster.View.Topics() {
		if !protocol.IsInternalTopic(t.Config.Name) {
			names = append(names, t.Config.Name)
		}
	}
	return names
}

// Topic returns a handle of a topic. The topic need not exist.
func (c *Client) Topic(name string) *Topic { return &Topic{c: c.cluster, name: name} }

// Group returns a handle of a consumer group. The group need not exist.
func (c *Client) Group(name string) *Group { return &Group{c: c.cluster, name: name} }
