package service

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport"
)

// beforeInfo is a transport that calls a function before the first request for a partition's offsets.
type beforeInfo struct {
	transport.Transport
	transport.Node
	do     func()
	called atomic.Bool
}

func (b *beforeInfo) Join(addr transport.Addr, h transport.Handler) (_ transport.Node, err error) {
	b.Node, err = b.Transport.Join(addr, h)
	return b, err
}

func (b *beforeInfo) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if req.Kind == protocol.PartitionInfo.Kind && !b.called.Swap(true) {
		b.do()
	}
	return b.Node.Call(ctx, to, req)
}

// openOvertaken returns a broker's App, and one that pauses for faster just before it checks that a topic is unused.
func openOvertaken(t *testing.T, faster func(*appFixture)) (first, slow *appFixture) {
	network := transport.NewNetwork()
	first = openFixture(t, Config{Broker: samsa.Config{ID: 1, Addr: "a", Voters: []samsa.Voter{{ID: 1, Addr: "a"}}, Transport: network}})
	hook := &beforeInfo{Transport: network, do: func() { faster(first) }}
	client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: hook})
	require.NoError(t, err)
	t.Cleanup(func() {
		client.Close()
		require.True(t, hook.called.Load())
	})
	return first, openFixture(t, Config{Client: client})
}

func TestSenderAcceptsTheChangesOfAFasterInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		declared := inbox.With(samsa.TopicConfig{Compact: true, Partitions: 7})
		first, slow := openOvertaken(t, func(f *appFixture) {
			faster := openFixture(t, Config{Client: f.Client()})
			for _, v := range []string{"a", "b", "c"} {
				if err := declared.Send(t.Context(), faster.App, v); err != nil {
					t.Error(err)
				}
			}
		})
		require.NoError(t, inbox.Create(t.Context(), first.App))
		require.NoError(t, declared.Create(t.Context(), slow.App))
		require.Empty(t, slow.logged())
	})
}

func TestGroupAcceptsTheAdoptionByAFasterMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		letters := JSON("mail.dead", func(s string) string { return s })
		first, slow := openOvertaken(t, func(f *appFixture) {
			require.NoError(t, f.Client().AlterTopic(t.Context(), samsa.TopicConfig{Name: "mail.dead", Compact: true, MaxBatchBytes: 32 << 20}))
			require.NoError(t, letters.Send(t.Context(), f.App, "a"))
		})
		require.NoError(t, letters.Create(t.Context(), first.App))
		require.NoError(t, inbox.Create(t.Context(), first.App))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		require.NoError(t, handle.RunTyped(ctx, slow.Client(), handle.Config{Group: "mail"}, inbox.Codec, ignoreValue))
	})
}

func TestTopicThatAwaitsItsRestoreIsNotUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := openFixture(t, Config{}), t.Context()
		require.NoError(t, outbox.Create(ctx, f.App)) // waits for the recovery
		router := unexported.Router(f.Client())
		_, err := router.Backups().RestoreTopic(ctx, partition.RestoreTopicRequest{Config: samsa.TopicConfig{Name: "inbox"}, Mark: "restore"})
		require.NoError(t, err)
		require.ErrorIs(t, inbox.With(samsa.TopicConfig{Compact: true}).Create(ctx, f.App), samsa.ErrInvalidTopic)
		stored, _ := router.View.Topic("inbox")
		require.False(t, stored.Config.Compact)
	})
}

func TestHealthIgnoresTheDeclarationOfADeletedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := openFixture(t, Config{}), t.Context()
		require.NoError(t, inbox.With(samsa.TopicConfig{Compact: true}).Create(ctx, f.App))
		require.NoError(t, f.Client().DeleteTopic(ctx, "inbox"))
		for _, p := range health.Check(ctx, health.Config{Client: f.Client()}).Problems {
			require.NotEqual(t, health.NotCompacted, p.Kind)
		}
	})
}
