package requests

import (
	"context"
	"errors"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// A need is a set of the parts of a cluster without which a call cannot finish.
type need uint8

const (
	link       need = 1 << iota // any call needs it
	controller                  // a quorum
	leader
	minISR

	commit = leader | minISR
)

type action = func(context.Context) error

// A publicCall is one row of the table. prepare runs while the cluster is healthy, with a client of its own.
type publicCall struct {
	name    string
	needs   need
	prepare func(*outageSite, *samsa.Client) action
}

// on returns a prepare function for a method of the value that open returns.
func on[T any](open func(*outageSite, *samsa.Client) T, do func(context.Context, T) error) func(*outageSite, *samsa.Client) action {
	return func(s *outageSite, client *samsa.Client) action {
		value := open(s, client)
		return func(ctx context.Context) error { return do(ctx, value) }
	}
}

func sameClient(_ *outageSite, c *samsa.Client) *samsa.Client { return c }
func eventsPartition(_ *outageSite, c *samsa.Client) *samsa.Partition {
	return c.Topic("events").Partition(0)
}
func countGroup(_ *outageSite, c *samsa.Client) *samsa.Group  { return c.Group("count") }
func member(s *outageSite, c *samsa.Client) *samsa.Consumer   { return s.consumer(c, s.uniqueName()) }
func consumer(s *outageSite, c *samsa.Client) *samsa.Consumer { return s.consumer(c, "") }

func newMember(s *outageSite, c *samsa.Client) *samsa.Consumer {
	consumer, err := c.NewConsumer(samsa.ConsumerConfig{Group: s.uniqueName(), Topics: []string{"events"}})
	require.NoError(s.t, err)
	return consumer
}

func newTransactor(s *outageSite, c *samsa.Client) *samsa.Transactor {
	transactor, err := c.NewTransactor(samsa.TransactorConfig{ID: s.uniqueName()})
	require.NoError(s.t, err)
	return transactor
}

func transactor(s *outageSite, c *samsa.Client) *samsa.Transactor {
	transactor := newTransactor(s, c)
	require.NoError(s.t, transactor.Init(s.context()))
	return transactor
}

// usedApp returns an App that has already looked up its topics.
func usedApp(s *outageSite, c *samsa.Client) *service.App {
	app := s.app(c)
	require.NoError(s.t, orders.Create(s.context(), app))
	_, _, err := counts.Get(s.context(), app, "ann")
	require.NoError(s.t, err)
	return app
}

var (
	producer = (*outageSite).producer
	table    = (*outageSite).table
	newApp   = (*outageSite).app

	event          = samsa.Record{Topic: "events"}
	position       = samsa.Position{Topic: "events", Offset: 1}
	annReadsEvents = samsa.ACL{Principal: "User:ann", Resource: samsa.ResourceTopic, Name: "events", Operation: samsa.ACLRead}
	grant          = samsa.Grant{Principal: "User:ann", May: samsa.MaySend, Name: "events"}
	job            = jobs.ByID("orders", "later")
	letter         = handle.Letter{Record: samsa.Record{Topic: "orders"}}
)

var calls = []publicCall{
	{"Client.Permissions", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.Permissions(ctx))
	})},
	{"Client.CreateACLs", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.CreateACLs(ctx, annReadsEvents)
	})},
	{"Client.DeleteACLs", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.DeleteACLs(ctx, annReadsEvents)
	})},
	{"Client.AddSuperUser", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.AddSuperUser(ctx, "User:ann")
	})},
	{"Client.RemoveSuperUser", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.RemoveSuperUser(ctx, "User:ann")
	})},
	{"Client.EnforceACLs", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.EnforceACLs(ctx, false)
	})},
	{"Client.Grant", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.Grant(ctx, grant)
	})},
	{"Client.Revoke", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.Revoke(ctx, grant)
	})},
	{"Client.CreateTopic", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.CreateTopic(ctx, samsa.TopicConfig{Name: "new"})
	})},
	{"Client.EnsureTopic", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.EnsureTopic(ctx, samsa.TopicConfig{Name: "new"})
	})},
	{"Client.DeleteTopic", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.DeleteTopic(ctx, "events")
	})},
	{"Client.AddPartitions", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.AddPartitions(ctx, "events", 2)
	})},
	{"Client.AlterTopic", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.AlterTopic(ctx, samsa.TopicConfig{Name: "events", Retention: time.Hour})
	})},
	{"Client.Reassign", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.Reassign(ctx, "events", 0, voters)
	})},
	{"Client.CancelReassign", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.CancelReassign(ctx, "events", 0)
	})},
	{"Client.TransferLeader", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.TransferLeader(ctx, "events", 0, 5)
	})},
	{"Client.ElectUnclean", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.ElectUnclean(ctx, "events", 0, 5))
	})},
	{"Client.PlanResize", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.PlanResize(ctx, samsa.ResizeConfig{}))
	})},
	{"Client.Resize", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.Resize(ctx, samsa.ResizeConfig{})
	})},
	{"Client.PlanDrain", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.PlanDrain(ctx, 6, samsa.ResizeConfig{}))
	})},
	{"Client.Drain", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.Drain(ctx, 6, samsa.ResizeConfig{})
	})},
	{"Client.CancelResize", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.CancelResize(ctx)
	})},
	{"Client.AddVoter", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.AddVoter(ctx, 4)
	})},
	{"Client.RemoveVoter", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.RemoveVoter(ctx, 1)
	})},
	{"Client.RemoveBroker", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.RemoveBroker(ctx, 6)
	})},
	{"Client.FinalizeUpgrade", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.FinalizeUpgrade(ctx)
	})},
	{"Client.EnsureTopic that exists", controller | leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.EnsureTopic(ctx, samsa.TopicConfig{Name: "events"})
	})},
	{"Client.BrokerStatus", link, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.BrokerStatus(ctx, 4))
	})},
	{"Client.Groups", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.Groups(ctx))
	})},
	{"Client.Transactions", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.Transactions(ctx))
	})},
	{"Client.AbortTransaction", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.AbortTransaction(ctx, "billing")
	})},
	{"Client.Topics", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.Topics(ctx))
	})},
	{"Topic.Partitions", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.Topic("events").Partitions(ctx))
	})},
	{"Topic.Info", link, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(c.Topic("events").Info(ctx))
	})},
	{"Partition.Info", link, on(eventsPartition, func(ctx context.Context, p *samsa.Partition) error {
		return errorOf(p.Info(ctx))
	})},
	{"Partition.Bounds", leader, on(eventsPartition, func(ctx context.Context, p *samsa.Partition) error {
		_, _, err := p.Bounds(ctx)
		return err
	})},
	{"Partition.OffsetAt", leader, on(eventsPartition, func(ctx context.Context, p *samsa.Partition) error {
		return errorOf(p.OffsetAt(ctx, time.Now()))
	})},
	{"Partition.DeleteBefore", leader, on(eventsPartition, func(ctx context.Context, p *samsa.Partition) error {
		return errorOf(p.DeleteBefore(ctx, 1))
	})},
	{"Topic.History", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return firstError(c.Topic("accounts").History(ctx, []byte("tea"), 0))
	})},
	{"Partition.Range", leader, on(eventsPartition, func(ctx context.Context, p *samsa.Partition) error {
		return firstError(p.Range(ctx, 0, -1))
	})},
	{"Partition.AwaitReassigned of a new topic", controller, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.Topic("new").Partition(0).AwaitReassigned(ctx)
	})},
	{"Group.Info", leader, on(countGroup, func(ctx context.Context, g *samsa.Group) error {
		return errorOf(g.Info(ctx))
	})},
	{"Group.Commit", commit, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.Group("idle").Commit(ctx, position)
	})},
	{"Group.Positions", leader, on(countGroup, func(ctx context.Context, g *samsa.Group) error {
		return errorOf(g.Positions(ctx, samsa.StartLatest, "events"))
	})},
	{"Group.Reset", commit, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return c.Group("idle").Reset(ctx, samsa.StartLatest, "events")
	})},
	{"Group.Delete", leader, on(countGroup, func(ctx context.Context, g *samsa.Group) error {
		return g.Delete(ctx)
	})},
	{"Group.Evict", leader, on(countGroup, func(ctx context.Context, g *samsa.Group) error {
		return g.Evict(ctx, "member")
	})},
	{"Producer.Send", commit, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		return errorOf(p.Send(ctx, event))
	})},
	{"Producer.Send to a new topic", controller, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		return errorOf(p.Send(ctx, samsa.Record{Topic: "new"}))
	})},
	{"Producer.SendAsync", commit, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		result := make(chan error, 1)
		p.SendAsync(ctx, event, func(_ samsa.Record, err error) { result <- err })
		return <-result
	})},
	{"Producer.SendAll", commit, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		return errorOf(p.SendAll(ctx, []samsa.Record{event}))
	})},
	{"Producer.SendTogether", commit, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		return errorOf(p.SendTogether(ctx, []samsa.Record{event}))
	})},
	{"Producer.SendIf", commit, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		return errorOf(p.SendIf(ctx, samsa.PartitionEnd{Topic: "events", Offset: 1}, []samsa.Record{event}))
	})},
	{"Producer.SendIfUnchanged", commit, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		return errorOf(p.SendIfUnchanged(ctx, 0, []samsa.Record{{Topic: "accounts", Key: []byte("tea")}}))
	})},
	{"Producer.Flush", commit, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		p.SendAsync(ctx, event, nil)
		return p.Flush(ctx)
	})},
	{"TypedTopic.Send", commit, on(producer, func(ctx context.Context, p *samsa.Producer) error {
		return errorOf(prices.Send(ctx, p, []byte("tea"), 2))
	})},
	{"Transactor.Init", commit, on(newTransactor, func(ctx context.Context, t *samsa.Transactor) error {
		return t.Init(ctx)
	})},
	{"Transactor.Do", commit, on(transactor, func(ctx context.Context, t *samsa.Transactor) error {
		return t.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(event) })
	})},
	{"Transactor.Do that flushes", commit, on(transactor, func(ctx context.Context, t *samsa.Transactor) error {
		return t.Do(ctx, func(tx *samsa.Tx) error {
			if err := tx.Send(event); err != nil {
				return err
			}
			return tx.Flush()
		})
	})},
	{"Consumer.Poll", controller | commit, on(consumer, func(ctx context.Context, c *samsa.Consumer) error {
		return errorOf(c.Poll(ctx, 1))
	})},
	{"Consumer.Poll in a group", controller | commit, on(member, func(ctx context.Context, c *samsa.Consumer) error {
		return errorOf(c.Poll(ctx, 1))
	})},
	{"Consumer.Poll that joins", commit, on(newMember, func(ctx context.Context, c *samsa.Consumer) error {
		return errorOf(c.Poll(ctx, 1))
	})},
	{"Consumer.Commit", commit, on(member, func(ctx context.Context, c *samsa.Consumer) error {
		return c.Commit(ctx, event)
	})},
	{"Consumer.CommitAt", commit, on(member, func(ctx context.Context, c *samsa.Consumer) error {
		return c.CommitAt(ctx, position)
	})},
	{"Consumer.Committed", leader, on(member, func(ctx context.Context, c *samsa.Consumer) error {
		return errorOf(c.Committed(ctx))
	})},
	{"Consumer.SeekTime", leader, on(consumer, func(ctx context.Context, c *samsa.Consumer) error {
		return c.SeekTime(ctx, time.Now())
	})},
	{"TypedTopic.OpenTable", controller | leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(prices.OpenTable(ctx, c))
	})},
	{"Table.Sync", controller | leader, on(table, func(ctx context.Context, t *samsa.Table[int]) error {
		return t.Sync(ctx)
	})},
	{"Table.Wait", commit, on(table, func(ctx context.Context, t *samsa.Table[int]) error {
		return t.Wait(ctx, samsa.Record{Topic: prices.Name, Offset: 1, Epoch: 100})
	})},
	{"service.Topic.Create", controller, on(usedApp, func(ctx context.Context, a *service.App) error {
		return orders.Create(ctx, a)
	})},
	{"service.Topic.Send", commit, on(usedApp, func(ctx context.Context, a *service.App) error {
		return orders.Send(ctx, a, order{"ann"})
	})},
	{"service.Topic.Send at first use", controller | commit, on(newApp, func(ctx context.Context, a *service.App) error {
		return orders.Send(ctx, a, order{"ann"})
	})},
	{"service.Topic.Send of a job", commit, on(usedApp, func(ctx context.Context, a *service.App) error {
		return orders.Send(ctx, a, order{"ann"}, service.ID("new"))
	})},
	{"service.Topic.Cancel", commit, on(usedApp, func(ctx context.Context, a *service.App) error {
		return errorOf(orders.Cancel(ctx, a, "later"))
	})},
	{"service.Topic.Reschedule", commit, on(usedApp, func(ctx context.Context, a *service.App) error {
		return errorOf(orders.Reschedule(ctx, a, "later", time.Now()))
	})},
	{"service.Topic.Status", commit, on(usedApp, func(ctx context.Context, a *service.App) error {
		return errorOf(orders.Status(ctx, a, "later"))
	})},
	{"service.Topic.Wait", commit, on(usedApp, func(ctx context.Context, a *service.App) error {
		if _, err := orders.Wait(ctx, a, "unknown"); !errors.Is(err, service.ErrUnknownJob) {
			return err
		}
		return nil
	})},
	{"service.State.Get", leader, on(usedApp, func(ctx context.Context, a *service.App) error {
		_, _, err := counts.Get(ctx, a, "ann")
		return err
	})},
	{"service.State.Get at first use", controller | leader, on(newApp, func(ctx context.Context, a *service.App) error {
		_, _, err := counts.Get(ctx, a, "ann")
		return err
	})},
	{"service.State.Table", controller | leader, on(newApp, func(ctx context.Context, a *service.App) error {
		return errorOf(counts.Table(ctx, a))
	})},
	{"jobs.List", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(jobs.List(ctx, c, "count", jobs.Query{}))
	})},
	{"jobs.Count", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(jobs.Count(ctx, c, "count"))
	})},
	{"jobs.Cancel", commit, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(jobs.Cancel(ctx, c, "count", job))
	})},
	{"jobs.RunNow", commit, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(jobs.RunNow(ctx, c, "count", job))
	})},
	{"jobs.Pause", controller | leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return jobs.Pause(ctx, c, "count")
	})},
	{"jobs.Resume", controller | leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return jobs.Resume(ctx, c, "count")
	})},
	{"jobs.Cron", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(jobs.Cron(ctx, c, "count"))
	})},
	{"jobs.RunCron", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return errorOf(jobs.RunCron(ctx, c, "count"))
	})},
	{"handle.Letters", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return firstError(handle.Letters(ctx, c, "count"))
	})},
	{"handle.NewestLetters", leader, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return firstError(handle.NewestLetters(ctx, c, "count"))
	})},
	{"handle.SendBack", commit, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return handle.SendBack(ctx, c, "count", letter)
	})},
	{"handle.Drop", commit, on(sameClient, func(ctx context.Context, c *samsa.Client) error {
		return handle.Drop(ctx, c, "count", letter)
	})},
}

// wrapsLastAttempt has the calls whose error may also match that of their last attempt, as released programs expect.
var wrapsLastAttempt = []string{
	"Client.BrokerStatus", "Consumer.Commit", "Consumer.CommitAt", "Consumer.Committed", "Transactor.Init",
	"Producer.Send", "Producer.SendAll", "Producer.SendIf", "Producer.SendIfUnchanged", "Producer.SendTogether", "TypedTopic.Send",
	"service.Topic.Send", "service.Topic.Cancel", "service.Topic.Reschedule", "jobs.Cancel", "jobs.RunNow", "handle.Drop", "handle.SendBack",
	"service.Topic.Status", "service.Topic.Wait",
}

// exempt has the public calls with a context that the table lacks, with the reason.
var exempt = map[string]string{
	"Client.ResizeStatus":    "reads the client's metadata",
	"Open":                   "has no cluster yet",
	"Dial":                   "has no cluster yet, and reports each address",
	"PlanRecovery":           "works on directories",
	"RecoverQuorum":          "works on directories",
	"Broker.Ready":           "reports the state of its own broker",
	"Broker.InSync":          "reports the state of its own broker",
	"Broker.Shutdown":        "reports the state of its own broker",
	"Consumer.Records":       "ends without an error",
	"Partition.Records":      "ends without an error",
	"Table.Watch":            "ends without an error",
	"Transactor.Resolve":     "shares its retries with Do",
	"TypedTopic.SendAt":      "is Producer.Send",
	"service.Open":           "has no cluster yet",
	"service.App.Run":        "ends without an error",
	"service.Topic.SendVia":  "makes no request",
	"service.SetTimer":       "makes no request",
	"service.SetTimerAt":     "makes no request",
	"service.ClearTimer":     "makes no request",
	"handle.Run":             "ends without an error",
	"handle.RunBatch":        "ends without an error",
	"handle.RunOrderedBatch": "ends without an error",
	"handle.CurrentBatch":    "makes no request",
	"handle.RunState":        "ends without an error",
	"handle.RunTyped":        "ends without an error",
	"handle.Current":         "makes no request",
	"handle.DeleteState":     "makes no request",
	"handle.Mux.Handle":      "makes no request",
	"handle.Send":            "buffers records for the handler's transaction",
	"handle.LagOf":           "returns the errors of Partition.OffsetAt and Partition.Range",
}
