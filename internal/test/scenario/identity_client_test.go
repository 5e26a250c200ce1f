package scenario

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestAdminRequestDoesNotReachAnotherCluster(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		own, other := n.startSite("own", 3, 1, 2, 3), n.startSite("other", 3, 1, 2, 3)
		client := own.dial(own.addr(1), own.addr(2), own.addr(3))
		controller := own.addr(client.Cluster().Controller)
		n.point(controller, other.addr(other.client(1).Cluster().Controller))
		ctx, cancel := context.WithTimeout(n.ctx, 500*time.Millisecond)
		defer cancel()
		require.Error(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "invoices"}))

		require.False(t, other.hasTopic(1, "invoices"))
		require.Contains(t, own.logs.String(), "reached_cluster="+other.client(1).Cluster().ID)
		n.update(func() { require.True(t, n.redialed[controller]) })
		n.point(controller, controller)
		require.NoError(t, client.CreateTopic(n.ctx, samsa.TopicConfig{Name: "invoices"}))
	})
}

func TestClientNeverMovesToUnrelatedCluster(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		other, own := n.startSite("other", 1, 1), n.startSite("own", 1, 1)
		client := own.dial(own.addr(1))
		for outage := range 2 {
			n.point(own.addr(1), other.addr(1))
			require.Error(t, own.send(client, "refused", 50*time.Second))
			require.Equal(t, outage, strings.Count(own.logs.String(), "level=ERROR"))

			time.Sleep(10 * time.Minute)
			require.Equal(t, outage+1, strings.Count(own.logs.String(), `level=ERROR msg="cluster unreachable`))
			require.ErrorContains(t, own.send(client, "refused", 10*time.Second), "leads to another cluster, "+other.client(1).Cluster().ID)

			n.point(own.addr(1), own.addr(1))
			time.Sleep(3 * time.Second)
			own.mustSend(client, "returned")
		}
		other.requireValues(1, "other")
		own.requireValues(1, "own", "returned", "returned")
	})
}

// The own cluster is stopped meanwhile, so its coordinator still has the group's member when it returns.
func TestProducerConsumersAndTransactorContinueAfterClientReturns(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		own := n.startSite("own", 1, 1)
		client := own.dial(own.addr(1))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		transactor, err := client.NewTransactor(samsa.TransactorConfig{ID: "till"})
		require.NoError(t, err)
		var received [2]lockedBuffer
		topics := []string{"orders"}
		for i, cfg := range []samsa.ConsumerConfig{{Group: "kitchen", Topics: topics}, {AllPartitions: true, Topics: topics}} {
			consumer, err := client.NewConsumer(cfg)
			require.NoError(t, err)
			go func() {
				for rec, err := range consumer.Records(n.ctx) {
					if err == nil {
						fmt.Fprintf(&received[i], "<%s>", rec.Value)
					}
				}
			}()
		}
		exercise := func(phase string) {
			plain := samsa.Record{Topic: "orders", Value: []byte(phase)}
			transactional := samsa.Record{Topic: "orders", Value: []byte(phase + " in transaction")}
			waitUntil(n.ctx, t, "a send", func() bool {
				_, err := producer.Send(n.ctx, plain)
				return err == nil
			})
			waitUntil(n.ctx, t, "a commit", func() bool {
				return transactor.Do(n.ctx, func(tx *samsa.Tx) error { return tx.Send(transactional) }) == nil
			})
			time.Sleep(20 * time.Second)
			for i := range received {
				require.Contains(t, received[i].String(), fmt.Sprintf("<%s><%s>", plain.Value, transactional.Value), "consumer %d", i)
			}
		}

		exercise("before")
		own.stop(1)
		time.Sleep(time.Second)
		replacement := n.startSite("new", 1, 1)
		n.point(own.addr(1), replacement.addr(1))
		time.Sleep(10 * time.Second)
		exercise("replaced")
		replacement.stop(1)
		n.point(own.addr(1), own.addr(1))
		time.Sleep(time.Minute)
		own.start(1)
		time.Sleep(3 * time.Second)
		exercise("returned")
		own.requireValues(1, "own", "before", "before in transaction", "returned", "returned in transaction")
		require.NoError(t, client.Close())
	})
}

func TestErrorNamesUnrelatedClusterAtAnyAddress(t *testing.T) {
	for _, misdirected := range []string{"seed", "broker"} {
		t.Run(misdirected, func(t *testing.T) {
			withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
				other, own := n.startSite("other", 1, 1), n.startSite("own", 1, 1)
				n.point("seed", own.addr(1))
				client := own.dial("seed")
				own.stop(1)
				if misdirected == "seed" {
					n.point("seed", other.addr(1))
				} else {
					n.point(own.addr(1), other.addr(1))
				}
				require.ErrorContains(t, own.send(client, "refused", 3*time.Minute), "leads to another cluster, "+other.client(1).Cluster().ID)
				other.requireValues(1, "other")
			})
		})
	}
}

func TestClientFollowsReplacementAtOnceAndStaysWithRestore(t *testing.T) {
	replacements := map[string]func(own *site) *site{
		"founded later": func(own *site) *site {
			own.stop(1)
			time.Sleep(time.Second)
			return own.startSite("new", 1, 1)
		},
		"restored into an older cluster": func(own *site) *site {
			replacement, store := own.newSite("new", 1), storetest.Memory()
			replacement.start(1)
			_, err := backup.Once(own.ctx, own.client(1), store, backup.Config{})
			require.NoError(own.t, err)
			time.Sleep(time.Minute)
			own.stop(1)
			_, err = backup.Restore(own.ctx, replacement.client(1), store, backup.RestoreConfig{})
			require.NoError(own.t, err)
			return replacement
		},
	}
	for name, replace := range replacements {
		t.Run(name, func(t *testing.T) {
			withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
				own := n.startSite("own", 1, 1)
				client := own.dial(own.addr(1))
				replacement := replace(own)
				n.point(own.addr(1), replacement.addr(1))
				time.Sleep(time.Second)
				require.Equal(t, replacement.client(1).Cluster().ID, client.Cluster().ID)
				own.mustSend(client, "replaced")
				require.NotContains(t, own.logs.String(), `msg="cluster unreachable`)

				replacement.stop(1)
				n.point(own.addr(1), own.addr(1))
				own.start(1)
				require.Error(t, own.send(client, "refused", 50*time.Second))
				time.Sleep(15 * time.Second)
				if name == "founded later" {
					own.mustSend(client, "returned")
					own.requireValues(1, "own", "returned")
					return
				}
				require.Error(t, own.send(client, "refused", 3*time.Minute))
				own.requireValues(1, "own")
			})
		})
	}
}

func TestClientReturnsAfterBrokerHasRunWithoutItsVolume(t *testing.T) {
	withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
		own := n.startSite("own", 1, 1)
		client := own.dial(own.addr(1))
		producer := ordersProducer(t, client, samsa.ProducerConfig{})
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "kitchen", Topics: []string{"orders"}})
		require.NoError(t, err)
		sendAndReceive := func(value string) {
			record := samsa.Record{Topic: "orders", Value: []byte(value)}
			_, err := producer.Send(n.ctx, record)
			if errors.Is(err, samsa.ErrUnknownTopic) { // the other cluster's topic has another ID
				_, err = producer.Send(n.ctx, record)
			}
			require.NoError(t, err)
			for received := ""; received != value; {
				recs, err := consumer.Poll(n.ctx, 1)
				require.NoError(t, err)
				received = string(recs[0].Value)
			}
		}
		sendAndReceive("before")
		own.stop(1)

		time.Sleep(time.Second)
		volume := own.disks[1]
		delete(own.disks, 1)
		own.start(1)
		time.Sleep(time.Second)
		require.NoError(t, client.EnsureTopic(n.ctx, samsa.TopicConfig{Name: "orders", Partitions: 1}))
		sendAndReceive("misplaced")
		own.stop(1)

		own.disks[1] = volume
		own.start(1)
		time.Sleep(65 * time.Second)
		sendAndReceive("after")
		own.requireValues(1, "own", "before", "after")
		require.NotContains(t, own.logs.String(), `msg="cluster unreachable`)
		require.NoError(t, client.Close())
	})
}
