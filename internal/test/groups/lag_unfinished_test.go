package groups

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func TestOffsetsOfUnfinishedRecordsAreNotDeleted(t *testing.T) {
	for name, attempt := range map[string]func(context.Context) error{
		"retry":       func(context.Context) error { return errors.New("failed") },
		"short delay": func(context.Context) error { return handle.Later(20*time.Second, errors.New("not yet")) },
		"interrupted": func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLagFixture(t, func(f *lagFixture) {
				f.create("orders", 1)
				f.create("rides", 1)
				f.create("news", 1)
				f.fill("orders")
				f.background(func(ctx context.Context) {
					cfg := handle.Config{Group: "mail", Topics: []string{"orders", "news"}}
					assert.NoError(f, handle.Run(ctx, f.client, cfg, func(ctx context.Context, _ samsa.Record) error { return attempt(ctx) }))
				})()
				stop := f.handle("rides", nil)
				err := f.group.Commit(f.Context(), deletion("orders"))
				require.ErrorIs(f, err, samsa.ErrGroupNotEmpty)
				require.ErrorContains(f, err, `topic "orders" has waiting records; let a handler of the topic finish them, or stop the group`)
				require.NoError(f, f.group.Commit(f.Context(), deletion("news")), "it has no such record")
				stop()

				time.Sleep(time.Minute)
				f.handle("orders", nil)()
				f.handle("rides", nil)
				f.fill("orders")
				require.NoError(f, f.group.Commit(f.Context(), deletion("orders")), "an unread record does not wait")
			})
		})
	}
}

func TestUnreadableCommitOfHandlerPreventsDeletionOfItsOffset(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		for topic, metadata := range map[string]string{"orders": "h1AYDQlf+8", "news": "h1.example.com", "mails": "h264"} {
			f.create(topic, 1)
			require.NoError(f, f.group.Commit(f.Context(), samsa.Position{Topic: topic, Metadata: metadata}))
		}
		f.create("rides", 1)
		stop := f.handle("rides", nil)
		err := f.group.Commit(f.Context(), deletion("orders"))
		require.ErrorIs(f, err, samsa.ErrGroupNotEmpty)
		require.ErrorContains(f, err, "orders/0 may have waiting records, because the metadata of its handler's commit is unreadable; "+
			"stop the group, and then delete the offsets")
		require.NoError(f, f.group.Commit(f.Context(), deletion("news"), deletion("mails")), "the metadata of other programs")

		stop()
		require.NoError(f, f.group.Commit(f.Context(), deletion("orders")))
	})
}
