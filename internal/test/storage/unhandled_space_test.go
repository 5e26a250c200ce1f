package storage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

const limitBytes = 16 << 20

// runUnhandledSmall uses one broker with little space, through a dialled client.
func runUnhandledSmall(t *testing.T, cfg samsa.Config, test func(*unhandledFixture)) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		cfg.Addr = "broker"
		cfg.Transport = network
		cfg.Logger = quiet
		broker, err := samsa.Open(t.Context(), cfg)
		require.NoError(t, err)
		t.Cleanup(func() { _ = broker.Close() })
		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{cfg.Addr}, Transport: network, Logger: quiet})
		require.NoError(t, err)
		t.Cleanup(func() { _ = client.Close() })
		test(&unhandledFixture{T: t, client: client})
	})
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// fill sends large records until a send fails, but at most twice the broker's capacity.
func (f *unhandledFixture) fill(topic string) (accepted []int, _ error) {
	producer, err := f.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second})
	require.NoError(f, err)
	defer producer.Close()
	padding := randomBytes(100 << 10)
	for n := range 2 * limitBytes / len(padding) {
		rec := samsa.Record{Topic: topic, Key: []byte("key"), Value: fmt.Append(nil, n), Headers: []samsa.Header{{Key: "padding", Value: padding}}}
		if _, err := producer.Send(f.Context(), rec); err != nil {
			return accepted, err
		}
		accepted = append(accepted, n)
	}
	return accepted, nil
}

func TestFullMemoryRejectsSendsInsteadOfEvictingJobs(t *testing.T) {
	runUnhandledSmall(t, samsa.Config{MemoryLimit: limitBytes}, func(f *unhandledFixture) {
		// The broker has just found that no handler needs its records.
		require.NoError(f, f.client.EnsureTopic(f.Context(), samsa.TopicConfig{Name: "clicks"}))
		_, err := f.fill("clicks")
		require.NoError(f, err)

		f.runBriefly(f.mail(invoices))
		_, err = f.fill("clicks")
		require.NoError(f, err)
		require.Empty(f, f.holds())

		accepted, err := f.fill("invoices")
		require.ErrorContains(f, err, `bytes are kept until group "mail" has handled them`)
		require.Greater(f, len(accepted), 80, "the clicks have made room")
		require.Equal(f, "mail", f.holds()[0].Group)

		f.runBriefly(f.mail(invoices))
		f.requireHandled(accepted...)
		require.Empty(f, f.holds())
		_, err = f.fill("clicks")
		require.NoError(f, err)
	})
}

func TestEvictionNoticesAHandlerThatHasJustStarted(t *testing.T) {
	runUnhandledSmall(t, samsa.Config{MemoryLimit: limitBytes}, func(f *unhandledFixture) {
		for _, name := range []string{"clicks", "invoices"} {
			require.NoError(f, f.client.EnsureTopic(f.Context(), samsa.TopicConfig{Name: name}))
		}
		_, err := f.fill("clicks")
		require.NoError(f, err)

		ctx, cancel := context.WithCancel(f.Context())
		done := make(chan error)
		go func() {
			done <- handle.Run(ctx, f.client, handle.Config{Group: "mail", Topics: []string{"invoices"}}, func(ctx context.Context, _ samsa.Record) error {
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		time.Sleep(500 * time.Millisecond)
		accepted, err := f.fill("invoices")
		require.Error(f, err)
		require.Equal(f, len(accepted), f.stored(invoices))
		cancel()
		<-done
	})
}

func TestSendNamesTheGroupThatFillsTheDisk(t *testing.T) {
	cfg := samsa.Config{FS: log.NewMemFS(), DiskLimit: limitBytes, HeartbeatInterval: 10 * time.Minute, SessionTimeout: time.Hour}
	runUnhandledSmall(t, cfg, func(f *unhandledFixture) {
		f.runBriefly(f.mail(invoices))
		f.send(invoices, make([]int, 10)...)
		time.Sleep(9 * day)
		_, err := f.fill("invoices")
		require.ErrorContains(f, err, `bytes are kept until group "mail" has handled them; let it catch up, run `+"`samsa group delete-offsets`")
	})
}

// The files of many partitions grow by a page at once, which takes all of the memory that is kept free.
func TestFullMemoryStillStoresCommits(t *testing.T) {
	runUnhandledSmall(t, samsa.Config{MemoryLimit: limitBytes}, func(f *unhandledFixture) {
		const partitions = 100
		wide := invoices.With(samsa.TopicConfig{Partitions: partitions})
		f.runBriefly(f.mail(wide))
		producer, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: 5 * time.Second})
		require.NoError(f, err)
		defer producer.Close()
		for _, size := range []int{63 << 10, 2 << 10, 62 << 10, 2 << 10, 62 << 10} {
			for n := range samsa.PartitionID(partitions) {
				producer.SendAsync(f.Context(), samsa.Record{Topic: "invoices", Partition: n, Value: randomBytes(size)}, nil)
			}
			err = producer.Flush(f.Context())
		}
		require.ErrorContains(f, err, `group "mail"`)

		ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
		defer cancel()
		require.NoError(f, f.client.Group("mail").Delete(ctx))
		_, err = f.fill("invoices")
		require.NoError(f, err)
	})
}

func TestHandlerWithStateDrainsFullMemory(t *testing.T) {
	runUnhandledSmall(t, samsa.Config{MemoryLimit: limitBytes}, func(f *unhandledFixture) {
		register := func(app *service.App) {
			service.HandleState(app, "mail", invoices, service.JSONState[int]("sums"), func(ctx context.Context, n int, sum *int) error {
				*sum += n
				return f.handle(ctx, n)
			})
		}
		f.runBriefly(register)
		accepted, err := f.fill("invoices")
		require.Error(f, err)
		f.runBriefly(register)
		f.requireHandled(accepted...)
		require.Empty(f, f.holds())
	})
}
