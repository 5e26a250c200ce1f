package handle

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/control"
)

// controlRefusalDelay is the delay after the client was not allowed to use the control topic.
const controlRefusalDelay = time.Minute

// run follows the group's pause, and its control topic whenever that exists, until ctx is done.
func (c *jobController) run(ctx context.Context) {
	view, name := unexported.Router(c.client).View, topics.ControlTopic(c.cfg.Group)
	for ctx.Err() == nil {
		topic, exists := view.Topic(name)
		followCtx, stop := context.WithCancel(ctx)
		var follower sync.WaitGroup
		if exists {
			follower.Go(func() { c.follow(followCtx, name) })
		}
		for ctx.Err() == nil {
			_, changed := view.Changed()
			c.followPause()
			if current, _ := view.Topic(name); current.ID != topic.ID {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		stop()
		follower.Wait()
	}
}

// follow serves the requests in the control topic until ctx is done.
func (c *jobController) follow(ctx context.Context, topic string) {
	var next samsa.Offset
	for ctx.Err() == nil {
		delay := time.Second
		if err := c.serve(ctx, topic, &next); errors.Is(err, samsa.ErrDenied) {
			delay = controlRefusalDelay
			if c.failureLog.Allow(waitLogWarningInterval) {
				c.cfg.Logger.Warn("control topic not usable; jobs cannot be canceled or run early", "group", c.cfg.Group, "topic", topic, "error", err,
					"remedy", "allow the handlers to read and write this topic")
			}
		}
		sleep.For(ctx, delay)
	}
}

// serve responds to this member's requests from the offset next on, which it advances.
func (c *jobController) serve(ctx context.Context, topic string, next *samsa.Offset) error {
	part := c.client.Topic(topic).Partition(0)
	start, end, err := part.Bounds(ctx)
	if err != nil {
		return err
	}
	for rec, err := range part.Records(ctx, min(max(*next, start), end.Offset)) {
		if err != nil {
			return err
		}
		*next = rec.Offset + 1
		if req := control.Parse(rec.Value); req.Member == unexported.Consumer(c.consumer).MemberID() {
			if err := c.respond(ctx, topic, req); err != nil {
				return err
			}
		}
	}
	return nil
}

// respond executes a message if it is a request, and stores the response.
func (c *jobController) respond(ctx context.Context, topic string, req control.Message) error {
	c.setResponding(true)
	defer c.setResponding(false)
	resp := control.Message{Exchange: req.Exchange, Member: req.Member}
	switch req.Kind {
	case control.Hello:
		resp.Kind, resp.Uptime = control.Uptime, time.Since(c.started)
	case control.Cancel, control.RunNow:
		resp.Kind, resp.Outcome = control.Result, c.execute(ctx, req)
	case control.ConfirmPause:
		resp.Kind, resp.Outcome = control.Result, c.confirmPause(ctx)
	default:
		return nil
	}
	_, err := c.producer.Send(ctx, resp.Record(topic))
	return err
}

func (c *jobController) setResponding(responding bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.responding = responding
	c.mu.notify()
}

// awaitResponse precedes the end of run in a stop. The request may have canceled the last running job.
func (c *jobController) awaitResponse() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.await(controlRetryTime, func() bool { return !c.responding })
}
