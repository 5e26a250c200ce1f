package remote

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

func TestProcessWorksOnVirtualKafka(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, v *virtualKafka) { testProcess(ctx, t, v.dial()) })
}

// testProcess lets a timer fall due while an earlier record of its key is held up in another input.
func testProcess(ctx context.Context, t *testing.T, client *samsa.Client) {
	one := samsa.TopicConfig{Partitions: 1}
	offers, replies, verdicts := service.JSON[string]("offers", nil).With(one), service.JSON[string]("replies", nil).With(one), service.JSON[string]("verdicts", nil).With(one)
	app, err := service.Open(ctx, service.Config{Client: client, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer app.Close()
	decide := func(ctx context.Context, verdict string) error {
		return errors.Join(verdicts.Send(ctx, app, verdict), handle.DeleteState(ctx))
	}
	p, offered := service.NewProcess(app, "deadlines", service.JSONState[int]("offer-states")), make(chan struct{}, 100)
	service.On(p, offers, func(offer string) string { return offer }, func(ctx context.Context, _ string, _ *int) error {
		offered <- struct{}{}
		return service.SetTimer(ctx, "deadline", 0)
	})
	heldKey := func(offer string) string {
		<-offered
		time.Sleep(5 * time.Second) // no check depends on this
		return offer
	}
	service.On(p, replies, heldKey, func(ctx context.Context, offer string, _ *int) error { return decide(ctx, offer+" has a reply") })
	p.OnTimer("deadline", func(ctx context.Context, offer string, _ *int) error { return decide(ctx, offer+" expired") })

	require.NoError(t, replies.Send(ctx, app, "a"))
	require.NoError(t, errors.Join(offers.Send(ctx, app, "a"), offers.Send(ctx, app, "b"), verdicts.Create(ctx, app)))
	go func() { _ = app.Run(ctx) }()
	var got []string
	for m, err := range verdicts.Codec.Read(client.Topic("verdicts").Partition(0).Records(ctx, 0)) {
		require.NoError(t, err)
		if got = append(got, m.Value); len(got) == 2 {
			break
		}
	}
	require.ElementsMatch(t, []string{"a has a reply", "b expired"}, got)
}
