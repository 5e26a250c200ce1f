package scenario

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/samsatest"
)

// withGappedTopic runs test with a topic "orders" that has "a" and "b", a gap, "c", and another gap.
// The records were sent a minute apart, starting at the given time.
func withGappedTopic(t *testing.T, compact bool, test func(t *testing.T, c *samsatest.Cluster, send func(string) samsa.Record, start time.Time)) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 1)
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Compact: compact}))
		producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		start := time.Now().Add(-time.Hour)
		at := start
		send := func(v string) samsa.Record {
			rec, err := producer.Send(t.Context(), samsa.Record{Topic: "orders", Key: []byte(v), Value: []byte(`"` + v + `"`), Time: at})
			require.NoError(t, err)
			at = at.Add(time.Minute)
			return rec
		}
		send("a")
		send("b")
		gaptest.Append(t, c.Client(), "orders")
		send("c")
		gaptest.Append(t, c.Client(), "orders")
		test(t, c, send, start)
	})
}

const gappedEnd = 3 + 2*gaptest.Size

// fixedOffset is a database in which every partition has the same offset.
type fixedOffset samsa.Offset

func (o fixedOffset) Next(context.Context, string, []samsa.StoredPartition) ([]samsa.Offset, error) {
	return []samsa.Offset{samsa.Offset(o)}, nil
}

func (fixedOffset) Begin(context.Context, string, samsa.StoredPartition, samsa.Offset) (samsa.Offset, error) {
	return 0, errors.New("the partition has an offset")
}

func TestConsumersReadAcrossGaps(t *testing.T) {
	withGappedTopic(t, false, func(t *testing.T, c *samsatest.Cluster, send func(string) samsa.Record, start time.Time) {
		client, ctx := c.Client(), t.Context()
		require.NoError(t, client.Group("committed").Commit(ctx, samsa.Position{Topic: "orders", Offset: 7, Epoch: -1}))
		cases := []struct {
			cfg  samsa.ConsumerConfig
			want string
			got  string
		}{
			{cfg: samsa.ConsumerConfig{Group: "earliest"}, want: "abcd"},
			{cfg: samsa.ConsumerConfig{Group: "manual", Manual: true}, want: "abcd"},
			{cfg: samsa.ConsumerConfig{Group: "latest", Start: samsa.StartLatest}, want: "d"},
			{cfg: samsa.ConsumerConfig{Group: "before-gap", Start: samsa.StartAt(start.Add(time.Minute))}, want: "bcd"},
			{cfg: samsa.ConsumerConfig{Group: "after-gap", Start: samsa.StartAt(start.Add(90 * time.Second))}, want: "cd"},
			{cfg: samsa.ConsumerConfig{Group: "after-all", Start: samsa.StartAt(start.Add(150 * time.Second))}, want: "d"},
			{cfg: samsa.ConsumerConfig{Group: "committed"}, want: "cd"},
			{cfg: samsa.ConsumerConfig{Group: "external", ExternalOffsets: fixedOffset(7)}, want: "cd"},
			{cfg: samsa.ConsumerConfig{Group: "external-at-end", ExternalOffsets: fixedOffset(gaptest.Size + 7)}, want: "d"},
			{cfg: samsa.ConsumerConfig{AllPartitions: true}, want: "abcd"},
		}
		var stops []func()
		for i := range cases {
			tc := &cases[i]
			tc.cfg.Topics = []string{"orders"}
			consumer, err := client.NewConsumer(tc.cfg)
			require.NoError(t, err)
			stops = append(stops, c.Go(t, func(ctx context.Context) error {
				for rec, err := range consumer.Records(ctx) {
					if err == nil && tc.cfg.Manual {
						err = consumer.Commit(ctx, rec)
					}
					if err != nil {
						return err
					}
					tc.got += string(rec.Key)
				}
				return nil
			}))
		}
		c.WaitIdle(t)
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for _, tc := range cases[:len(cases)-1] {
			require.NoError(t, c.WaitLagZero(ctx, tc.cfg.Group))
		}
		require.EqualValues(t, gappedEnd, send("d").Offset)
		c.WaitIdle(t)
		for i, stop := range stops {
			stop()
			require.Equal(t, cases[i].want, cases[i].got, cases[i].cfg.Group)
		}
		require.Len(t, c.Collect(t, "orders", 4), 4)
	})
}

func TestGroupLagLeavesOutGaps(t *testing.T) {
	withGappedTopic(t, false, func(t *testing.T, c *samsatest.Cluster, _ func(string) samsa.Record, _ time.Time) {
		const size = gaptest.Size
		g := c.Client().Group("mail")
		for _, tc := range []struct{ committed, lag, gap samsa.Offset }{
			{0, 3, 2 * size}, {1, 2, 2 * size}, {2, 1, size}, {7, 1, size}, {size + 1, 1, size}, {size + 2, 1, size}, {size + 3, 0, 0}, {gappedEnd, 0, 0},
		} {
			require.NoError(t, g.Commit(t.Context(), samsa.Position{Topic: "orders", Offset: tc.committed, Epoch: -1}))
			info, err := g.Info(t.Context())
			require.NoError(t, err)
			require.Equal(t, []samsa.Offset{tc.lag, tc.gap}, []samsa.Offset{info.Partitions[0].Lag, info.Partitions[0].Gap}, "at %d", tc.committed)
		}
	})
}

func TestTableReadsAcrossGaps(t *testing.T) {
	withGappedTopic(t, true, func(t *testing.T, c *samsatest.Cluster, send func(string) samsa.Record, _ time.Time) {
		table, err := samsa.JSON[string]("orders").OpenTable(t.Context(), c.Client())
		require.NoError(t, err)
		defer table.Close()
		gaptest.Append(t, c.Client(), "orders")
		require.NoError(t, table.Sync(t.Context()))
		require.NoError(t, c.Kill(1))
		require.NoError(t, c.Restart(t.Context(), 1))
		require.NoError(t, table.Wait(t.Context(), send("d")))
		c.RunCleanup(t, "orders", 48*time.Hour)
		c.WaitIdle(t)
		var values string
		for e, err := range table.All() {
			require.NoError(t, err)
			values += e.Value
		}
		require.Equal(t, "abcd", values)
	})
}

// The application's database may name an end that was lost with the records before it.
func TestSendIfReportsConflictForAnEndInsideAGap(t *testing.T) {
	withGappedTopic(t, false, func(t *testing.T, c *samsatest.Cluster, _ func(string) samsa.Record, _ time.Time) {
		producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, end, err := c.Client().Topic("orders").Partition(0).Bounds(t.Context())
		require.NoError(t, err)
		for _, offset := range []samsa.Offset{gaptest.Size + 3, gaptest.Size + 7} {
			_, err := producer.SendIf(t.Context(), samsa.PartitionEnd{Topic: "orders", Offset: offset}, []samsa.Record{{}})
			conflict, ok := errors.AsType[*samsa.ConflictError](err)
			require.True(t, ok, "%v", err)
			require.Equal(t, end, conflict.End)
		}
		sent, err := producer.SendIf(t.Context(), end, []samsa.Record{{}})
		require.NoError(t, err)
		require.EqualValues(t, gappedEnd, sent[0].Offset)
	})
}
