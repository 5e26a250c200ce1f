package scenario

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
)

func (f *transactionFixture) pollExactly(c *samsa.Consumer, n int) []samsa.Record {
	recs, err := c.Poll(f.ctx, n)
	require.NoError(f.t, err)
	require.Len(f.t, recs, n)
	return recs
}

func TestDoPerPolledRecordIsRefusedWithoutLoss(t *testing.T) {
	for _, second := range []string{"succeeds", "fails", "is canceled", "panics"} {
		for _, restart := range []bool{false, true} {
			withTransactions(t, func(f *transactionFixture) {
				require.NoError(f.t, f.AddPartitions(f.ctx, "in", 2))
				sendToPartition(f.ctx, f.t, f.broker.Client(), "in", 1, "4")
				sendToPartition(f.ctx, f.t, f.broker.Client(), "in", 1, "5")
				c := f.consumer("1", "2", "3")
				tr := f.transactor(samsa.TransactorConfig{Consumer: c})
				require.NoError(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))))
				time.Sleep(time.Second) // both partitions are fetched

				ctx, cancel := context.WithCancel(f.ctx)
				defer cancel()
				var err error
				loop := func() {
					for i, rec := range f.pollExactly(c, 4)[:2] {
						require.NoError(f.t, err)
						err = tr.Do(ctx, sendBoth(string(rec.Value), func() error {
							if i == 1 && second == "panics" {
								panic("boom")
							} else if i == 1 && second == "fails" {
								return samsa.ErrAborted
							}
							return nil
						}))
						if second == "is canceled" {
							cancel()
						}
					}
				}
				if second == "panics" {
					require.Panics(f.t, loop)
				} else {
					loop()
					require.ErrorContains(f.t, err, "range consumer.Records(ctx)", second)
					require.NotErrorIs(f.t, err, samsa.ErrAborted)
				}

				if restart {
					require.NoError(f.t, errors.Join(tr.Close(), c.Close()))
					c = f.consumer()
					tr = f.transactor(samsa.TransactorConfig{Consumer: c})
				}
				ctx, cancel = context.WithTimeout(f.ctx, 10*time.Second)
				defer cancel()
				for rec, err := range c.Records(ctx) {
					require.NoError(f.t, errors.Join(err, tr.Do(f.ctx, sendBoth(string(rec.Value)))))
				}
				require.ElementsMatch(f.t, strings.Fields("1 2 3 4 5"), strings.Fields(f.values("a")), second)
			})
		}
	}
}

func TestDoPerChunkIsRefusedAfterManySmallPolls(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer(slices.Repeat([]string{"x"}, 32)...)
		tr := f.transactor(samsa.TransactorConfig{Consumer: c})
		var err error
		for _, size := range append(slices.Repeat([]int{2}, 12), 8) {
			for range slices.Chunk(f.pollExactly(c, size), 4) {
				require.NoError(f.t, err)
				err = tr.Do(f.ctx, sendBoth("x"))
			}
		}
		require.ErrorContains(f.t, err, "range consumer.Records(ctx)")
		require.EqualValues(f.t, 25, f.committed())
	})
}

func TestCorrectLoopsMayCallDoWithoutReading(t *testing.T) {
	for name, loop := range map[string]func(*transactionFixture, *samsa.Consumer, *samsa.Transactor){
		"summaries after a batch": func(f *transactionFixture, c *samsa.Consumer, tr *samsa.Transactor) {
			write := func(then ...func() error) error { return tr.Do(f.ctx, sendBoth("x", then...)) }
			f.pollExactly(c, 24)
			require.NoError(f.t, write())
			for range 2 {
				require.ErrorIs(f.t, write(changeMind), errChangedMind)
				require.NoError(f.t, write())
			}
		},
		"flush with nothing to do": func(f *transactionFixture, c *samsa.Consumer, tr *samsa.Transactor) {
			out := slices.Repeat([]samsa.Record{{Topic: "a"}}, len(f.pollExactly(c, 24)))
			for range 2 {
				require.NoError(f.t, tr.Do(f.ctx, func(tx *samsa.Tx) error { return tx.Send(out...) }))
				out = nil
			}
		},
		"flush of several polls": func(f *transactionFixture, c *samsa.Consumer, tr *samsa.Transactor) {
			f.pollExactly(c, 12)
			f.pollExactly(c, 12)
			for range 2 {
				require.NoError(f.t, tr.Do(f.ctx, sendBoth("x")))
			}
		},
		"established loop that skips a poll": func(f *transactionFixture, c *samsa.Consumer, tr *samsa.Transactor) {
			for i := range 14 {
				if i < 12 {
					f.pollExactly(c, 2)
				}
				require.NoError(f.t, tr.Do(f.ctx, sendBoth("x")))
			}
		},
		"poll inside Do": func(f *transactionFixture, c *samsa.Consumer, tr *samsa.Transactor) {
			for range 3 {
				require.NoError(f.t, tr.Do(f.ctx, sendBoth("x", func() error { f.pollExactly(c, 8); return nil })))
			}
		},
		"seek to each record": func(f *transactionFixture, c *samsa.Consumer, tr *samsa.Transactor) {
			for _, rec := range f.pollExactly(c, 24) {
				require.NoError(f.t, c.Seek(samsa.TopicPartition{Topic: "in"}, rec.Offset+1))
				require.NoError(f.t, tr.Do(f.ctx, sendBoth("x")))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTransactions(t, func(f *transactionFixture) {
				c := f.consumer(slices.Repeat([]string{"x"}, 24)...)
				loop(f, c, f.transactor(samsa.TransactorConfig{Consumer: c}))
				require.EqualValues(f.t, 24, f.committed())
			})
		})
	}
}

func TestRecordThatAlwaysTimesOutEndsInAPermanentError(t *testing.T) {
	for _, usePoll := range []bool{true, false} {
		withTransactions(t, func(f *transactionFixture) {
			require.NoError(f.t, f.AddPartitions(f.ctx, "in", 2))
			c := f.consumer("1", "slow", "3")
			tr := f.transactor(samsa.TransactorConfig{Consumer: c})
			calls, alone := 0, 0
			var err error
			process := func(recs ...samsa.Record) (goOn bool) {
				calls++
				for range 3 { // the other partition always has quick records
					sendToPartition(f.ctx, f.t, f.broker.Client(), "in", 1, "quick")
				}
				err = tr.Do(f.ctx, sendBoth("x", func() error {
					time.Sleep(time.Second)
					if slices.ContainsFunc(recs, func(r samsa.Record) bool { return string(r.Value) == "slow" }) {
						time.Sleep(11 * time.Second)
						if len(recs) == 1 {
							alone++
						}
					}
					return nil
				}))
				return calls < 50 && (err == nil || errors.Is(err, samsa.ErrAborted))
			}
			for goOn := usePoll; goOn; {
				recs, err := c.Poll(f.ctx, 8)
				require.NoError(f.t, err)
				goOn = process(recs...)
			}
			if !usePoll {
				for rec := range c.Records(f.ctx) {
					if !process(rec) {
						break
					}
				}
			}
			require.ErrorContains(f.t, err, "record in in/0 at offset 1 has taken longer than TransactorConfig.Timeout (10s) 5 times")
			require.Equal(f.t, 5, alone)
			at, err := c.Committed(f.ctx, samsa.TopicPartition{Topic: "in"})
			require.NoError(f.t, err)
			require.EqualValues(f.t, 1, at[0].Offset)
		})
	}
}

func TestTimeoutsDuringAnOutageStayTransient(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer("1")
		tr := f.transactor(samsa.TransactorConfig{Consumer: c})
		heal := f.lose(protocol.Produce.Kind, true)
		for range 6 {
			require.ErrorIs(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))), samsa.ErrAborted)
			f.poll(c)
			require.ErrorIs(f.t, tr.Do(f.ctx, func(tx *samsa.Tx) error { return tx.Send(samsa.Record{Topic: "a"}) }), samsa.ErrAborted)
		}
		heal()
		require.NoError(f.t, tr.Do(f.ctx, sendBoth(f.poll(c))))
		require.Equal(f.t, "1", f.values("a"))
	})
}
