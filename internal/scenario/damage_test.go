package scenario

import (
	"context"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// When a record of the only replica is corrupt, every way of reading it returns ErrCorrupt.
func TestReadOfDamagedSoleReplicaReturnsErrCorrupt(t *testing.T) {
	const segment = "00000000000000000000.log"
	for what, damage := range map[string]func(*logtest.Disk) error{
		"flipped bit": func(disk *logtest.Disk) error {
			return disk.FlipBit(filepath.Join("samsa", "t-0", segment), 100, 2)
		},
		"unreadable sector": func(disk *logtest.Disk) error {
			disk.Inject(logtest.Fault{Op: logtest.Read, Name: segment, Every: 1, Err: &fs.PathError{Op: "read", Path: segment, Err: syscall.EIO}})
			return nil
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Start(t, 1)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				client := c.Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", SegmentBytes: 2 << 10}))
				producer, err := client.NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				for range 100 {
					_, err := producer.Send(ctx, samsa.Record{Topic: "t", Value: make([]byte, 50)})
					require.NoError(t, err)
				}
				require.NoError(t, c.Kill(1)) // to empty the broker's cache
				require.NoError(t, c.Restart(ctx, 1))
				require.NoError(t, c.Broker(1).Ready(ctx))
				require.NoError(t, damage(c.Disk(1)))

				p := client.Topic("t").Partition(0)
				for way, read := range map[string]func() error{
					"Partition.Records": func() error {
						for _, err := range p.Records(ctx, 0) {
							if err != nil {
								return err
							}
						}
						return ctx.Err()
					},
					"a reader": func() error {
						return pollUntilError(ctx, t, client, samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "t"}}})
					},
					"a group": func() error {
						return pollUntilError(ctx, t, client, samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
					},
					"OffsetAt": func() error { _, err := p.OffsetAt(ctx, time.Now().Add(-time.Hour)); return err },
				} {
					err := read()
					require.ErrorIs(t, err, samsa.ErrCorrupt, way)
					require.ErrorContains(t, err, "t/0", way)
				}
				info, err := p.Info(ctx)
				require.NoError(t, err)
				require.Contains(t, info.Damage[1], segment)
			})
		})
	}
}

// pollUntilError polls a new consumer until it fails, and returns the error.
func pollUntilError(ctx context.Context, t *testing.T, client *samsa.Client, cfg samsa.ConsumerConfig) error {
	consumer, err := client.NewConsumer(cfg)
	require.NoError(t, err)
	defer func() { require.NoError(t, consumer.Close()) }()
	for {
		if _, err := consumer.Poll(ctx, 10); err != nil {
			return err
		}
	}
}
