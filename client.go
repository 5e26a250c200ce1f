package samsa

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/warnlog"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/transactor"
	"github.com/samsalog/samsa/partition/produce"
)

// A Client creates producers and consumers, and administers a cluster. Obtain one from
// [Broker.Client] or [Dial]; both kinds behave the same. Its methods find the right broker and wait
// for leader elections by themselves. It is safe for concurrent use.
//
// A method that changes a topic, a partition or the voters waits for the controller. It returns
// once the change is committed and visible to this client. If ctx ends first, the change may or may
// not have been made, and you should call the method again. Such calls are idempotent: requesting a
// state that already holds returns nil. The exception is [Client.DeleteTopic], which fails if the
// topic does not exist.
type Client struct {
	router         *cluster.Router
	closeTransport func()                // closes the transport node of Dial; nil for a broker's own client
	owningBroker   group.Home            // the broker that owns this client; zero for a dialled client
	authorize      cluster.AuthorizeFunc // that broker's Config.Authorize, for the Kafka listener
	inMemory       bool                  // that broker is an in-memory broker
	dir            string                // that broker's directory, if it is on the file system of the OS
	backups        cluster.Backups
	produceCounts  produce.Counts
	consumeCounts  consume.Counts
	statsPruning   *idle.Ticker

	transactionalIDs  transactor.Pool
	outages           transactor.Outages
	holdTopicCreation func() (release func()) // of the owning broker
	disconnect        func()
	relay             cluster.Relay // the owning broker

	closeLock     chan struct{} // serializes close; not a mutex, because blocking on one stops the clock of a synctest bubble
	mu            sync.Mutex    // guards the fields below
	closed        bool
	leavingGroups bool // the consumers are leaving their groups, and new ones are rejected
	producers     map[*Producer]struct{}
	consumers     map[*Consumer]struct{}
	transactors   map[*Transactor]struct{}
}

func newClient(r *cluster.Router) *Client {
	return &Client{
		router: r, closeLock: make(chan struct{}, 1),
		producers: make(map[*Producer]struct{}), consumers: make(map[*Consumer]struct{}), transactors: make(map[*Transactor]struct{}),
	}
}

// Dial connects to a cluster and returns a client that is not tied to any broker. The client
// survives the failure of any broker, including those in cfg.Addrs. Dial retries until a broker
// responds or ctx ends. ctx does not limit the lifetime of the client.
//
// A request takes effect only in the cluster that the client has dialled, wherever a name leads. While its
// addresses lead only to an unrelated cluster, calls fail and name that one. To move a client, dial again.
//
// If the cluster is replaced by a restore, a recovery or a newly founded one, the client switches once no
// broker of the old one responds. It never returns from a restored or recovered cluster to its source. From any
// other it returns if a former one responds in its place: at once if the present one is empty, and else after a minute.
//
// Until the new cluster has a topic in service, the client waits for the restore of the topics that it was
// using. Then:
//
//   - A producer delivers its pending records within their DeliveryTimeout. A send that was in flight
//     at the loss or at the switch may fail with [ErrOutcomeUnknown].
//   - A group's consumer rejoins, and continues at the restored commits. A consumer without a group
//     keeps its position, and continues after the restore's gap.
//   - A transactor fails its running or next transaction with [ErrAborted] or [ErrOutcomeUnknown],
//     and then continues.
//   - A table reads its topic again, and its watchers receive the difference. Waiting for a lost
//     record fails with [ErrOutOfRange].
func Dial(ctx context.Context, cfg DialConfig) (*Client, error) {
	if cfg.Transport == nil || len(cfg.Addrs) == 0 || slices.Contains(cfg.Addrs, "") {
		return nil, fmt.Errorf("samsa: dial %q: set Transport, and Addrs without empty ones", cfg.Addrs)
	}
	if cfg.Logger == nil {
		cfg.Logger = warnlog.New()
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
	c.startStatsPruning(nil)
	c.closeTransport = func() { _ = l.Close() }
	return c, nil
}

// Close closes the client's consumers, transactors and producers, and the connections of a client
// from [Dial]. Within 5 s in all, the consumers commit their processed records and leave their groups
// as in [Consumer.Close], and the producers deliver their queued records. Any records that remain then
// fail. The error counts the failed records that had no callback and that no [Producer.Flush] has
// reported. A second call waits for the first to finish.
//
// If the context of a backup.Run with this client has ended, Close waits for its last point. Any other
// backup stops without one.
func (c *Client) Close() error {
	dropped := c.produceCounts.WatchFailuresWithoutCallback()
	c.close()
	return cluster.WrapError("close client", dropped())
}

// closeTimeout is how long the producers of a closing client may deliver. It includes the time that
// the consumers take, which have the same limit.
const closeTimeout = 5 * time.Second

// close is Close without the error. A broker uses it because its own Close or Shutdown reports the
// dropped records.
func (c *Client) close() {
	c.closeLock <- struct{}{}
	defer func() { <-c.closeLock }()
	delivery, cancel := context.WithTimeout(c.router.Context(), closeTimeout) // a closed router delivers nothing
	defer cancel()
	c.stopLingering()
	// The consumers close first, because the body of a loop may still send. They log their failures.
	_ = c.leaveGroups(context.Background())
	<-c.closeProducers(delivery)
	c.mu.Lock()
	clear(c.consumers)
	clear(c.transactors)
	c.mu.Unlock()
	c.backups.Wait() // for last points
	c.router.Close()
	c.backups.Wait() // for the other backups to release their archives
	if c.closeTransport != nil {
		c.closeTransport()
		c.closeTransport = nil
	}
}

// failRequests implements [cluster.ClientInternals.Disconnect].
func (c *Client) failRequests() {
	c.router.Close()
	<-c.closeProducers(c.router.Context())
}

// stopLingering makes the producers send their queued records now, without waiting for the results.
func (c *Client) stopLingering() {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.producers {
		_ = p.inner.Flush(ended)
	}
}

// closeProducers closes all producers in the background and rejects new ones. The producers keep
// delivering their records until ctx is done. The returned channel is closed when every record has
// been acknowledged or has failed.
func (c *Client) closeProducers(ctx context.Context) <-chan struct{} {
	var closing sync.WaitGroup
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for p := range c.producers {
		closing.Go(func() {
			_ = p.inner.Close(ctx) // dropped records are counted in c.produceCounts
			unregisterForClose(c, c.producers, p)
		})
	}
	done := make(chan struct{})
	go func() { closing.Wait(); close(done) }()
	return done
}

// leaveGroups closes all consumers and transactors concurrently. It also makes the client reject
// new ones, each of which would need additional time. It logs the consumers' failures, and returns
// those that have lost a last commit.
func (c *Client) leaveGroups(ctx context.Context) error {
	var leaving sync.WaitGroup
	c.mu.Lock()
	c.leavingGroups = true
	lostCommits := make([]error, len(c.consumers))
	for i, consumer := range slices.Collect(maps.Keys(c.consumers)) {
		leaving.Go(func() { lostCommits[i] = consumer.closeWithClient(ctx) })
	}
	for t := range c.transactors {
		leaving.Go(func() { t.inner.Close(ctx) })
	}
	c.mu.Unlock()
	leaving.Wait()
	return errors.Join(lostCommits...)
}

// registerForClose adds a producer, consumer or transactor to the set that is closed with the client. It fails
// if the client is closing.
func registerForClose[T comparable](c *Client, set map[T]struct{}, item T) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, isProducer := any(item).(*Producer)
	if c.closed || c.leavingGroups && !isProducer {
		return cluster.WrapError("client", ErrClosed)
	}
	set[item] = struct{}{}
	return nil
}

// unregisterForClose removes a closed producer, consumer or transactor from its set.
func unregisterForClose[T comparable](c *Client, set map[T]struct{}, item T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(set, item)
}

// CreateTopic creates a topic. It waits until enough brokers have registered to host the replicas,
// and until each partition has a leader.
//
// If the topic already exists with the same configuration, CreateTopic returns nil. Zero fields of
// cfg match any value, and Replicas and MinISR also match the values that [Client.Resize] has
// replaced. If a field differs, the error matches [ErrTopicExists] and names the field. A program
// that creates its topics at every start should call [Client.EnsureTopic] instead.
func (c *Client) CreateTopic(ctx context.Context, cfg TopicConfig) error {
	return c.router.TopicAdmin().CreateUserTopic(ctx, cfg)
}

// EnsureTopic creates a topic if it does not exist, and waits as [Client.CreateTopic] does. It
// raises the limits of an existing topic that cfg sets higher, such as Retention, MinISR and
// MaxBatchBytes, and never lowers one. Other differences are only logged, so that a program can start
// after a rollback, or after an operator has altered the topic.
//
// A change that would delete unhandled records now is skipped with a warning. If a change that would keep
// records is denied, the error matches [ErrDenied].
//
// Compaction is turned on for a topic that has never had a record. For any other topic that lacks it, the
// error matches [ErrInvalidTopic].
func (c *Client) EnsureTopic(ctx context.Context, cfg TopicConfig) error {
	return c.router.TopicAdmin().Ensure(ctx, cfg)
}

// Topics returns the sorted names of all topics except Samsa's internal ones and those that the
// ACLs do not let the client describe. The list includes every topic that existed when Topics was
// called, so it waits for a controller.
func (c *Client) Topics(ctx context.Context) ([]string, error) {
	return c.router.TopicAdmin().Names(ctx)
}

// Topic returns a handle for the named topic, which need not exist.
func (c *Client) Topic(name string) *Topic { return &Topic{router: c.router, name: name} }

// Group returns a handle for the named consumer group, which need not exist.
func (c *Client) Group(name string) *Group { return &Group{router: c.router, name: name} }
