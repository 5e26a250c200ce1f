package requests

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestConsumerResumesAfterRevocation(t *testing.T) {
	read, join := onTopic(samsa.ACLRead, "trips"), onGroup(samsa.ACLRead, "g")
	for name, c := range map[string]struct {
		group, topic string
		partitions   int
		revoked      samsa.ACL
	}{
		"no group":           {"", "trips", 1, read},
		"fetch session":      {"", "trips", 20, read},
		"topic of a group":   {"g", "trips", 1, read},
		"group":              {"g", "trips", 1, join},
		"pattern":            {"", "t*", 1, read},
		"pattern of a group": {"g", "t*", 1, read},
	} {
		for _, visible := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/visible=%v", name, visible), func(t *testing.T) {
				withACLFixture(t, func(t *testing.T, f *aclFixture) {
					require.NoError(t, f.root.CreateTopic(f.ctx, samsa.TopicConfig{Name: "trips", Partitions: c.partitions}))
					if f.grant(read, join); visible {
						f.grant(onTopic(samsa.ACLDescribe, "trips"))
					}
					consumer := f.consumer(f.alice, samsa.ConsumerConfig{Group: c.group, Topics: []string{c.topic}, Start: samsa.StartLatest})
					require.ErrorIs(t, f.pollError(consumer), context.DeadlineExceeded)
					f.seed("trips", "before")
					require.Equal(t, "before", string(f.next(consumer).Value))
					require.ErrorIs(t, f.pollError(consumer), context.DeadlineExceeded)
					time.Sleep(time.Minute)

					f.revoke(c.revoked)
					if err := f.pollError(consumer); c.topic == "trips" {
						f.requireDenied(err, c.revoked)
					} else {
						require.ErrorIs(t, err, context.DeadlineExceeded, "a pattern skips the topic")
					}
					time.Sleep(time.Minute)
					f.seed("trips", "meanwhile")
					require.Error(t, f.pollError(consumer))

					f.grant(c.revoked)
					start := time.Now()
					require.Equal(t, "meanwhile", string(f.next(consumer).Value))
					require.Less(t, time.Since(start), 10*time.Second)
				})
			})
		}
	}
}

func TestRevocationLeavesOtherTopicsOfAConsumerAlone(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		wages := onTopic(samsa.ACLRead, "wages")
		f.grant(wages, onTopic(samsa.ACLRead, "rides"), onGroup(samsa.ACLRead, "g"))
		consumer := f.consumer(f.alice, samsa.ConsumerConfig{Group: "g", Topics: []string{"rides", "wages"}})
		f.seed("wages", "v")
		wage := f.next(consumer)
		f.revoke(wages)
		time.Sleep(10 * time.Second)
		f.seed("rides", "v")
		f.requireDenied(consumer.Commit(f.ctx, wage, f.next(consumer)), wages)
		info, err := f.root.Group("g").Info(f.ctx)
		require.NoError(t, err)
		require.Len(t, info.Partitions, 2)
		for _, p := range info.Partitions {
			require.Equal(t, p.Topic == "rides", p.Committed == 1, p.Topic)
		}
	})
}

func TestStartLatestDoesNotReplayATopicThatWasHidden(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		f.seed("rides", "old")
		consumer := f.consumer(f.alice, samsa.ConsumerConfig{Topics: []string{"r*"}, Start: samsa.StartLatest})
		f.grant(onTopic(samsa.ACLRead, "rides"))
		require.ErrorIs(t, f.pollError(consumer), context.DeadlineExceeded)
		f.seed("rides", "new")
		require.Equal(t, "new", string(f.next(consumer).Value))
	})
}

func TestTransactorResumesAfterRevocation(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		acls := []samsa.ACL{onTopic(samsa.ACLWrite, "rides"), aclOn(samsa.ResourceTransactionalID, samsa.ACLWrite, "pay")}
		f.grant(acls...)
		transactor, consumer := f.transactor(f.alice, "pay"), f.consumer(f.root, samsa.ConsumerConfig{Topics: []string{"rides"}})
		for _, revoked := range acls {
			f.requireDenied(transactor.Do(f.ctx, func(tx *samsa.Tx) error {
				require.NoError(t, tx.Send(record("rides", "denied")))
				time.Sleep(time.Second)
				if f.revoke(revoked); revoked.Resource != samsa.ResourceTopic {
					return nil // the commit is denied
				}
				return tx.Send(record("rides", "denied"))
			}), revoked)
			f.grant(revoked)
			require.NoError(t, transactor.Do(f.ctx, func(tx *samsa.Tx) error { return tx.Send(record("rides", "allowed")) }))
			require.Equal(t, "allowed", string(f.next(consumer).Value))
		}
	})
}

func TestTableDoesNotTakeAHiddenTopicForADeletedOne(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		read := onTopic(samsa.ACLRead, "wages")
		f.grant(read)
		f.seed("wages", "1")
		table, err := samsa.JSON[int]("wages").OpenTable(f.ctx, f.alice)
		require.NoError(t, err)
		defer table.Close()
		f.revoke(read)
		time.Sleep(5 * time.Second)
		_, _, err = table.Get("1")
		f.requireDenied(err, read)
		f.grant(read)
		time.Sleep(5 * time.Second)
		value, _, err := table.Get("1")
		require.NoError(t, err)
		require.Equal(t, 1, value)
	})
}

func TestHandlersKeepTheirRetriesThroughARevocation(t *testing.T) {
	acls := []samsa.ACL{onTopic(samsa.ACLRead, "rides"), onGroup(samsa.ACLRead, "mail"), prefixed(onTopic(samsa.ACLAll, "mail."))}
	for _, revoked := range acls {
		t.Run(revoked.Name, func(t *testing.T) {
			withACLFixture(t, func(t *testing.T, f *aclFixture) {
				f.grant(acls...)
				handled, due := make(chan string, 100), time.Now().Add(3*time.Minute)
				stop := f.Go(t, func(ctx context.Context) error {
					return handle.Run(ctx, f.alice, handle.Config{Group: "mail", Topics: []string{"rides"}}, func(_ context.Context, rec samsa.Record) error {
						if time.Now().Before(due) {
							return handle.Later(time.Until(due), errors.New("too early"))
						}
						handled <- string(rec.Value)
						return nil
					})
				})
				f.seed("rides", "before")
				time.Sleep(2 * time.Minute)
				f.revoke(revoked)
				f.seed("rides", "meanwhile")
				time.Sleep(2 * time.Minute)
				f.grant(revoked)
				time.Sleep(time.Minute)
				f.WaitIdle(t)
				stop()
				require.Len(t, handled, 2)
				require.ElementsMatch(t, []string{"before", "meanwhile"}, []string{<-handled, <-handled})
			})
		})
	}
}

func TestDenialByAuthorizeEndsHandlersWhileEnforcementIsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var denied atomic.Bool
		f := newACLFixture(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if denied.Load() && r.Operation == samsa.OpRead {
				return errors.New("no longer")
			}
			return nil
		}}})
		result := make(chan error)
		go func() {
			result <- handle.Run(f.ctx, f.root, handle.Config{Group: "mail", Topics: []string{"rides"}}, func(context.Context, samsa.Record) error { return nil })
		}()
		time.Sleep(10 * time.Second)
		require.NoError(t, f.root.EnforceACLs(f.ctx, false))
		denied.Store(true)
		f.seed("rides", "v")
		require.ErrorIs(t, <-result, samsa.ErrDenied)
	})
}
