package watermill

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestPublishEndsWithTheContextOfAQueuedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t, "orders")
		publisher, err := NewPublisher(c.Client(), PublisherConfig{})
		require.NoError(t, err)
		defer publisher.Close()
		c.Delay(0, 1, 10*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		msg := message.NewMessage("1", nil)
		msg.SetContext(ctx)
		began := time.Now()
		err = publisher.Publish("orders", msg)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
		require.Equal(t, time.Second, time.Since(began))
	})
}
