package scenario

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
)

// longestStall allows for a leader's question about the transaction.
const longestStall = txn.MaxStall + 2*txn.UnjoinedCheckInterval

// sendToEach returns a transaction with a record for partition 0 of each topic.
func sendToEach(names ...string) func(*samsa.Tx) error {
	return func(tx *samsa.Tx) (err error) {
		for _, topic := range names {
			err = errors.Join(err, tx.Send(samsa.Record{Topic: topic}))
		}
		return err
	}
}

func (f *markerFixture) newTransactor(cfg samsa.TransactorConfig) *samsa.Transactor {
	cfg.Timeout, cfg.Producer.Partitioner = time.Hour, samsa.Manual
	transactor, err := f.client.NewTransactor(cfg)
	require.NoError(f, err)
	return transactor
}

// commitWithoutMarker commits a transaction that readers see, and whose marker "far" cannot commit.
func (f *markerFixture) commitWithoutMarker(transactor *samsa.Transactor) {
	require.NoError(f, transactor.Do(f.Context(), func(tx *samsa.Tx) error {
		err := sendToEach("far")(tx)
		time.Sleep(txn.JoinDelay / 10)
		f.cluster.Cut(5, 4)
		return err
	}))
}

func (f *markerFixture) killFarBrokers() {
	require.NoError(f, errors.Join(f.cluster.Kill(5), f.cluster.Kill(4)))
}

func (f *markerFixture) restartFarBrokers() {
	f.cluster.Heal()
	require.NoError(f, errors.Join(f.cluster.Restart(f.Context(), 4), f.cluster.Restart(f.Context(), 5)))
}

// stallsDuring returns the periods of over half a second for which run has blocked the readers of near/0.
func (f *markerFixture) stallsDuring(run func()) (stalls []time.Duration) {
	const interval = 50 * time.Millisecond
	done := make(chan struct{})
	var probing sync.WaitGroup
	probing.Go(func() {
		var blocked time.Duration
		var previous samsa.Offset
		for running := true; running; {
			select {
			case <-done:
				running = false
			case <-time.After(interval):
			}
			info, err := f.client.Topic("near").Partition(0).Info(f.Context())
			assert.NoError(f, err)
			if running && info.Stable < info.HighWatermark && info.Stable == previous {
				blocked += interval
				continue
			}
			if blocked > 500*time.Millisecond {
				stalls = append(stalls, blocked)
			}
			blocked, previous = 0, info.Stable
		}
	})
	defer probing.Wait()
	defer close(done)
	run()
	return stalls
}

func (f *markerFixture) requireOneBriefStallAtMost(run func()) {
	f.Helper()
	stalls := f.stallsDuring(run)
	require.LessOrEqual(f, len(stalls), 1, stalls)
	for _, stall := range stalls {
		require.LessOrEqual(f, stall, longestStall)
	}
}

// attempt calls do a number of times, each with a deadline, and returns the errors.
func (f *markerFixture) attempt(times int, do func(context.Context) error) (failures []error) {
	for range times {
		ctx, cancel := context.WithTimeout(f.Context(), 15*time.Second)
		if err := do(ctx); err != nil {
			failures = append(failures, err)
		}
		cancel()
	}
	return failures
}

func TestTransactionsOfAGeneratedIDContinueWhileAMarkerIsMissing(t *testing.T) {
	for name, c := range map[string]struct {
		outage      func(*markerFixture)
		maxFailures int
	}{
		"the metadata does not show it yet": {func(*markerFixture) {}, 1},
		"the partition is below MinISR":     {func(*markerFixture) { time.Sleep(time.Minute) }, 0},
		"the partition is offline":          {func(f *markerFixture) { f.killFarBrokers(); time.Sleep(10 * time.Second) }, 0},
	} {
		for _, perRequest := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", a transactor per request: ", perRequest), func(t *testing.T) {
				withMarkerFixture(t, 2, func(f *markerFixture) {
					transactor := f.newTransactor(samsa.TransactorConfig{})
					f.commitWithoutMarker(transactor)
					c.outage(f)
					var failures []error
					f.requireOneBriefStallAtMost(func() {
						failures = f.attempt(5, func(ctx context.Context) error {
							if perRequest {
								require.NoError(f, transactor.Close())
								transactor = f.newTransactor(samsa.TransactorConfig{})
							}
							return transactor.Do(ctx, sendToEach("near"))
						})
					})
					require.LessOrEqual(f, len(failures), c.maxFailures, failures)
					for _, err := range failures {
						require.ErrorIs(f, err, samsa.ErrAborted)
						require.ErrorContains(f, err, "an unavailable partition has held up the previous transaction")
					}
					require.Len(f, f.offsets("near", 0), 5-len(failures))

					if f.cluster.Broker(4) == nil {
						f.restartFarBrokers()
					}
					f.cluster.Heal()
					time.Sleep(time.Minute)
					require.Equal(f, []samsa.Offset{0}, f.offsets("far", 0))
					unfinished, err := f.client.Transactions(f.Context())
					require.NoError(f, err)
					require.Empty(f, unfinished)
				})
			})
		}
	}
}

func TestTransactionsOfANamedIDWaitForAMissingMarkerBeforeTheyWrite(t *testing.T) {
	withMarkerFixture(t, 2, func(f *markerFixture) {
		transactor := f.newTransactor(samsa.TransactorConfig{ID: "billing"})
		f.commitWithoutMarker(transactor)
		require.Len(f, f.attempt(3, func(ctx context.Context) error { return transactor.Do(ctx, sendToEach("near")) }), 3)
		require.Zero(f, f.info("near", 0).End)
		f.cluster.Heal()
		require.NoError(f, transactor.Do(f.Context(), sendToEach("near")))
	})
}

func TestTransactionBehindAMissingMarkerIsListedAndCanBeAborted(t *testing.T) {
	for _, byOperator := range []bool{false, true} {
		withMarkerFixture(t, 2, func(f *markerFixture) {
			transactor := f.newTransactor(samsa.TransactorConfig{})
			f.commitWithoutMarker(transactor)
			var err error
			stalls := f.stallsDuring(func() {
				err = transactor.Do(f.Context(), func(tx *samsa.Tx) error {
					require.NoError(f, sendToEach("near")(tx))
					if !byOperator {
						time.Sleep(txn.JoinDelay / 10)
						return errChangedMind
					}
					time.Sleep(2*txn.UnjoinedCheckInterval + txn.JoinDelay)
					listed, err := f.client.Transactions(f.Context())
					require.NoError(f, err)
					require.Len(f, listed, 1)
					require.Equal(f, "open", listed[0].Status)
					require.Equal(f, []samsa.TopicPartition{{Topic: "near"}}, listed[0].Partitions)
					require.NoError(f, f.client.AbortTransaction(f.Context(), listed[0].ID))
					return nil
				})
				time.Sleep(longestStall)
			})
			require.ErrorIs(f, err, map[bool]error{false: errChangedMind, true: samsa.ErrAborted}[byOperator])
			require.Len(f, stalls, 1)
			require.Less(f, stalls[0], txn.MaxStall)
			require.Empty(f, f.offsets("near", 0))
		})
	}
}

func TestRetriesOfATransactionForAnUnavailablePartitionStallOtherReadersOnce(t *testing.T) {
	for name, c := range map[string]struct {
		id     string
		outage func(*markerFixture)
	}{
		"offline":           {"", (*markerFixture).killFarBrokers},
		"offline, named ID": {"billing", (*markerFixture).killFarBrokers},
		"below MinISR":      {"", func(f *markerFixture) { require.NoError(f, f.cluster.Kill(5)) }},
	} {
		t.Run(name, func(t *testing.T) {
			withMarkerFixture(t, 2, func(f *markerFixture) {
				c.outage(f)
				time.Sleep(10 * time.Second)
				f.requireOneBriefStallAtMost(func() {
					require.Len(f, f.attempt(4, func(ctx context.Context) error {
						transactor := f.newTransactor(samsa.TransactorConfig{ID: c.id})
						defer transactor.Close()
						return transactor.Do(ctx, sendToEach("near", "far"))
					}), 4)
				})
				require.EqualValues(f, 8, f.info("near", 0).End, "a record and a marker per attempt")
				require.Empty(f, f.offsets("near", 0))
			})
		})
	}
}

func TestTransactionIsAbortedEarlyOnlyIfItBlocksOtherReaders(t *testing.T) {
	for _, blocksOthers := range []bool{false, true} {
		withMarkerFixture(t, 2, func(f *markerFixture) {
			f.killFarBrokers()
			time.Sleep(10 * time.Second)
			var restarting sync.WaitGroup
			restarting.Go(func() {
				time.Sleep(5 * txn.MaxStall)
				f.restartFarBrokers()
			})
			defer restarting.Wait()
			if !blocksOthers {
				require.NoError(f, f.transactor.Do(f.Context(), sendToEach("far")))
				return
			}
			err := f.transactor.Do(f.Context(), sendToEach("near", "far"))
			require.ErrorIs(f, err, samsa.ErrAborted)
			require.ErrorContains(f, err, "far/0 was unavailable")
			require.NoError(f, f.transactor.Do(f.Context(), sendToEach("near", "far")))
			require.Len(f, f.offsets("near", 0), 1)
			require.Len(f, f.offsets("far", 0), 1)
		})
	}
}

func TestHandlerWithOutputForAnOfflinePartitionStallsOtherReadersOnce(t *testing.T) {
	withMarkerFixture(t, 2, func(f *markerFixture) {
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "in", Replicas: 1}))
		require.NoError(f, f.client.Reassign(f.Context(), "in", 0, []samsa.BrokerID{1}))
		time.Sleep(5 * time.Second)
		f.killFarBrokers()
		time.Sleep(10 * time.Second)
		sendToPartition(f.Context(), f.T, f.client, "in", 0, "x")
		defer f.cluster.Go(f.T, func(ctx context.Context) error {
			return handle.Run(ctx, f.client, handle.Config{Group: "g", Topics: []string{"in"}}, func(ctx context.Context, _ samsa.Record) error {
				for _, key := range []string{"a", "b", "c", "d"} { // for both partitions
					if err := handle.Send(ctx, samsa.Record{Topic: "near", Key: []byte(key)}); err != nil {
						return err
					}
				}
				return handle.Send(ctx, samsa.Record{Topic: "far"})
			})
		})()
		f.requireOneBriefStallAtMost(func() { time.Sleep(3 * time.Minute) })
		require.Positive(f, f.info("near", 0).End)

		f.restartFarBrokers()
		require.NoError(f, f.cluster.WaitLagZero(f.Context(), "g"))
		require.Len(f, append(f.offsets("near", 0), f.offsets("near", 1)...), 4)
		require.Len(f, f.offsets("far", 0), 1)
	})
}

// moveCoordinatorFar moves a partition of the offsets topic to broker 3 and the brokers of "far".
func (f *markerFixture) moveCoordinatorFar(p samsa.PartitionID) {
	require.NoError(f, f.client.Reassign(f.Context(), topics.Offsets, p, []samsa.BrokerID{4, 5, 3}))
	time.Sleep(10 * time.Second)
}

// killFarCoordinators takes those partitions offline, and keeps the metadata quorum available.
func (f *markerFixture) killFarCoordinators() {
	require.NoError(f, errors.Join(f.client.RemoveVoter(f.Context(), 4), f.client.RemoveVoter(f.Context(), 5)))
	f.killFarBrokers()
	require.NoError(f, f.cluster.Kill(3))
}

// nameOutside returns a transactional ID whose coordinator is not in partition p.
func nameOutside(p samsa.PartitionID) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("id-", i); group.PartitionOf(name, topics.OffsetsPartitions) != p {
			return name
		}
	}
}

func TestTransactionsForAGroupWithoutCoordinatorStallOtherReadersOnce(t *testing.T) {
	p := group.PartitionOf("g", topics.OffsetsPartitions)
	for _, id := range []string{"", nameOutside(p)} {
		withMarkerFixture(t, 2, func(f *markerFixture) {
			f.moveCoordinatorFar(p)
			sendToPartition(f.Context(), f.T, f.client, "near", 1, "x")
			consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"near"}, Manual: true, SessionTimeout: 5 * time.Minute})
			require.NoError(f, err)
			defer consumer.Close()
			_, err = consumer.Poll(f.Context(), 1)
			require.NoError(f, err)
			transactor := f.newTransactor(samsa.TransactorConfig{ID: id, Consumer: consumer, ManualOffsets: true})
			require.NoError(f, transactor.Init(f.Context()))
			f.killFarCoordinators()
			time.Sleep(10 * time.Second)
			f.requireOneBriefStallAtMost(func() {
				for _, err := range f.attempt(3, func(ctx context.Context) error {
					return transactor.Do(ctx, func(tx *samsa.Tx) error {
						return errors.Join(tx.CommitAt(samsa.Position{Topic: "near", Partition: 1, Offset: 1}), sendToEach("near")(tx))
					})
				}) {
					require.ErrorIs(f, err, context.DeadlineExceeded)
				}
			})
			require.Empty(f, f.offsets("near", 0))
			require.NoError(f, f.cluster.Restart(f.Context(), 3))
			f.restartFarBrokers()
		})
	}
}

func TestOfflineCoordinatorsDoNotStopGeneratedIDsOrTheirListing(t *testing.T) {
	withMarkerFixture(t, 2, func(f *markerFixture) {
		for p := range samsa.PartitionID(topics.OffsetsPartitions - 1) {
			f.moveCoordinatorFar(p)
		}
		var transactors []*samsa.Transactor
		for i := range 8 {
			transactors = append(transactors, f.newTransactor(samsa.TransactorConfig{}))
			if i%2 == 0 {
				require.NoError(f, transactors[i].Init(f.Context()))
			}
		}
		f.killFarCoordinators()
		time.Sleep(10 * time.Second)
		for _, transactor := range transactors {
			require.Empty(f, f.attempt(1, func(ctx context.Context) error { return transactor.Do(ctx, sendToEach("near")) }))
		}

		require.ErrorIs(f, transactors[0].Do(f.Context(), func(tx *samsa.Tx) error {
			require.NoError(f, errors.Join(sendToEach("near")(tx), tx.Flush()))
			ctx, cancel := context.WithTimeout(f.Context(), time.Second)
			defer cancel()
			listed, err := f.client.Transactions(ctx)
			require.ErrorIs(f, err, context.DeadlineExceeded)
			require.ErrorContains(f, err, "the list is incomplete: coordinator of __consumer_offsets/0")
			require.Len(f, listed, 1)

			ctx, cancel = context.WithTimeout(f.Context(), time.Second)
			defer cancel()
			require.ErrorContains(f, f.client.AbortTransaction(ctx, "billing"), "its coordinator is unavailable")
			return f.client.AbortTransaction(f.Context(), listed[0].ID)
		}), samsa.ErrAborted)
		require.Len(f, f.offsets("near", 0), len(transactors))
	})
}

func TestVerySlowPartitionAbortsOneTransactionAtMost(t *testing.T) {
	withMarkerFixture(t, 2, func(f *markerFixture) {
		f.cluster.Disk(5).Delay(3 * time.Second)
		var failures []error
		for range 5 {
			for _, topic := range []string{"far", "near"} {
				if err := f.transactor.Do(f.Context(), sendToEach(topic)); err != nil {
					failures = append(failures, err)
				}
			}
		}
		require.LessOrEqual(f, len(failures), 1, failures)
	})
}
