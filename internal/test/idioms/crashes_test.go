package idioms

import (
	"context"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

// crashTime is shortly before a commit, at an interval of a second or of 10 s. So a mere shift of
// the commits cannot add many repeats.
const crashTime = 8900 * time.Millisecond

var crashingConsumers = []program{
	{
		main: resumeALoopAfterACrash, since: "0.8.0", inputs: orders, checks: checks(committed),
		conditions: []condition{trickle.withCrash(), onePartition.withCrash()},
	},
	{
		main: resumeHandlersAfterACrash, since: "0.8.0", inputs: orders, checks: checks(committed),
		conditions: []condition{trickle.withCrash()},
	},
}

func resumeALoopAfterACrash(r *run) error {
	return r.crashAndRestart(func(ctx context.Context, client *samsa.Client) error {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders})
		if err != nil {
			return err
		}
		defer consumer.Close()
		for rec, err := range consumer.Records(ctx) {
			if err != nil {
				return err
			}
			r.process(rec)
		}
		return nil
	})
}

func resumeHandlersAfterACrash(r *run) error {
	return r.crashAndRestart(func(ctx context.Context, client *samsa.Client) error {
		cfg := handle.Config{Group: group, Topics: orders, Logger: quiet}
		return handle.Run(ctx, client, cfg, func(_ context.Context, rec samsa.Record) error {
			r.process(rec)
			return nil
		})
	})
}

// crashAndRestart runs an instance until crashTime, and then a second one until all records are
// finished. The first one can neither commit nor leave its group.
func (r *run) crashAndRestart(instance func(context.Context, *samsa.Client) error) error {
	link := &rememberingTransport{Transport: r.cluster}
	client := r.cluster.dial(link)
	ctx, kill := context.WithCancel(r.ctx)
	r.background.Go(func() { _ = instance(ctx, client) })
	time.Sleep(crashTime)
	link.node.Close()
	kill()
	return instance(r.untilDone, r.client)
}

// A rememberingTransport exposes the node of one client, so that its connections can be closed.
type rememberingTransport struct {
	transport.Transport
	node transport.Node
}

// Join implements [transport.Transport].
func (t *rememberingTransport) Join(addr transport.Addr, handler transport.Handler) (_ transport.Node, err error) {
	t.node, err = t.Transport.Join(addr, handler)
	return t.node, err
}
