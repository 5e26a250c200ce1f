package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
)

const resizeHint = "samsa resize shows the progress, and samsa resize -cancel stops it"

// resizeOptions holds the flags that "resize" and "broker drain" share.
type resizeOptions struct {
	samsa.ResizeConfig
	planOnly, noWait bool
	warned           map[string]bool // the warnings and obstacles that have been printed
}

// A resizeFunc starts a resize, or joins the one in progress, and waits for its end.
type resizeFunc func(context.Context, samsa.ResizeConfig) error

func (o *resizeOptions) defineFlags(f *flagSet) {
	f.Func("rate", "`bytes` per second that each broker may copy, such as 50MB; -1 lifts the limit of a running resize (default no limit)", func(text string) (err error) {
		o.BytesPerSecond, err = cli.ParseRate(text)
		return err
	})
	f.BoolVar(&o.planOnly, "plan", false, "show the plan, and change nothing")
	f.BoolVar(&o.noWait, "no-wait", false, "start the change, and do not wait for its end")
	o.warned = make(map[string]bool)
}

func resizeCluster(f *flagSet) func(*invocation) error {
	var o resizeOptions
	o.defineFlags(f)
	f.BoolVar(&o.RaiseReplicas, "raise-replicas", false, "also add replicas to topics that were created with fewer than the default")
	cancel := f.Bool("cancel", false, "cancel the resize or drain in progress")
	return func(c *invocation) (err error) {
		if o.Brokers, err = parseBrokerIDs(c.args...); err != nil {
			return err
		}
		switch {
		case *cancel && (o.Brokers != nil || o.planOnly || o.BytesPerSecond != 0 || o.RaiseReplicas):
			return cli.UsageError("-cancel takes neither brokers nor the flags of a plan")
		case *cancel:
			return c.cancelResize()
		case o.Brokers == nil && (o.planOnly || o.RaiseReplicas):
			return cli.UsageError("which brokers? List all that are to form the cluster, as in samsa resize 1,2,3")
		case o.Brokers == nil:
			return o.resume(c)
		}
		plan, err := c.client.PlanResize(c.ctx, o.ResizeConfig)
		if err != nil {
			return err
		}
		return o.execute(c, plan, "resize the cluster to "+nameBrokers(plan.Brokers), c.client.Resize)
	}
}

func drainBroker(f *flagSet) func(*invocation) error {
	var o resizeOptions
	o.defineFlags(f)
	return func(c *invocation) error {
		id, err := parseOptionalBrokerID(c.args...)
		if err != nil {
			return err
		}
		plan, err := c.client.PlanDrain(c.ctx, id, o.ResizeConfig)
		if err != nil {
			return err
		}
		return o.execute(c, plan, fmt.Sprintf("drain broker %d", id), func(ctx context.Context, cfg samsa.ResizeConfig) error { return c.client.Drain(ctx, id, cfg) })
	}
}

// execute shows a plan, asks for confirmation, and carries it out.
func (o *resizeOptions) execute(c *invocation, plan samsa.ResizePlan, question string, resize resizeFunc) error {
	if err := c.PrintJSONOrTable(plan, func(row func(...any)) { writeResizePlan(plan, o.BytesPerSecond, row) }); err != nil {
		return err
	}
	o.warnOnce(c, plan.Warnings)
	if o.planOnly {
		return nil
	}
	if err := c.confirm("%s", question); err != nil {
		return err
	}
	return o.await(c, resize)
}

func writeResizePlan(plan samsa.ResizePlan, bytesPerSecond int64, row func(...any)) {
	change := func(before, after int) string {
		if before == after {
			return fmt.Sprint(after)
		}
		return fmt.Sprintf("%d -> %d", before, after)
	}
	if len(plan.Topics) > 0 {
		row("TOPIC", "REPLICAS", "MIN ISR", "PARTITIONS", "COPY")
		for _, t := range plan.Topics {
			row(t.Name, change(t.ReplicasBefore, t.ReplicasAfter), change(t.MinISRBefore, t.MinISRAfter), t.Partitions, textfmt.Size(t.Bytes))
		}
		row()
	}
	row("brokers", joinBrokerIDs(plan.Brokers)+formatBrokerChange("draining", plan.Leaving))
	row("voters", joinBrokerIDs(plan.Voters)+formatBrokerChange("adding", plan.AddVoters)+formatBrokerChange("removing", plan.RemoveVoters))
	row("partitions to change", plan.Partitions)
	size := textfmt.Size(plan.Bytes)
	if bytesPerSecond > 0 {
		size += fmt.Sprintf(", at up to %s/s for each broker", textfmt.Size(bytesPerSecond))
	}
	row("to copy", size)
}

func formatBrokerChange(verb string, ids []samsa.BrokerID) string {
	if len(ids) == 0 {
		return ""
	}
	return fmt.Sprintf(" (%s %s)", verb, joinBrokerIDs(ids))
}

// resume waits for the resize in progress, and applies a new -rate to it.
func (o *resizeOptions) resume(c *invocation) error {
	status, err := c.client.ResizeStatus(c.ctx)
	switch {
	case err != nil:
		return err
	case !status.Running && o.BytesPerSecond != 0:
		return errors.New("no resize is in progress; to start one, list its brokers, as in samsa resize 1,2,3")
	case !status.Running:
		return c.PrintResult(status, "no resize is in progress; to start one, list its brokers, as in samsa resize 1,2,3")
	case status.Cancelling:
		return c.PrintResult(status, "%s", formatResizeProgress(status))
	}
	o.Brokers = status.Brokers
	return o.await(c, c.client.Resize)
}

// await calls resize and shows its progress. It gives up, and leaves the resize running, after an
// interrupt or when there has been no progress for too long.
func (o *resizeOptions) await(c *invocation, resize resizeFunc) error {
	ctx, stop := context.WithCancel(c.interruptCtx)
	defer stop()
	watchdog := time.AfterFunc(c.timeout, stop)
	defer watchdog.Stop()
	var last samsa.ResizeProgress
	var advancedAt time.Time // zero until the cluster has accepted the resize
	cfg := o.ResizeConfig
	cfg.OnProgress = func(p samsa.ResizeProgress) {
		if advancedAt.IsZero() || hasResizeAdvanced(last, p) {
			advancedAt = time.Now()
		}
		last = p
		watchdog.Reset(resizeStallLimit(p, c.timeout) - time.Since(advancedAt))
		o.warnOnce(c, p.Waiting)
		if o.noWait {
			stop()
		} else if p.Running {
			c.ReportProgress("%s", formatResizeProgress(p))
		}
	}
	err := resize(ctx, cfg)
	switch {
	case err == nil:
		return c.PrintResult(last, "the resize is complete%s", formatDrained(c.client.Cluster(), last.Drained))
	case ctx.Err() == nil:
		return err
	case advancedAt.IsZero():
		return fmt.Errorf("%w\n%w", err, cli.ErrOutcomeUnknown)
	case o.noWait:
		return c.PrintResult(last, "%s; %s", formatResizeProgress(last), resizeHint)
	}
	return c.unfinished("the resize", time.Since(advancedAt), resizeHint)
}

func hasResizeAdvanced(before, now samsa.ResizeProgress) bool {
	return now.BytesLeft < before.BytesLeft || now.PartitionsLeft < before.PartitionsLeft ||
		len(now.AddVoters)+len(now.RemoveVoters) < len(before.AddVoters)+len(before.RemoveVoters)
}

// resizeStallLimit returns how long to wait for the next sign of progress. -timeout applies only if the
// cluster reports an obstacle. Otherwise it may be busy with steps that the progress does not count, such as
// elections. A rate limit adds the pause that follows a large fetch.
func resizeStallLimit(p samsa.ResizeProgress, timeout time.Duration) time.Duration {
	const (
		limitWithoutObstacle = 5 * time.Minute
		largeFetchBytes      = 16 << 20
	)
	if len(p.Waiting) == 0 {
		timeout = max(timeout, limitWithoutObstacle)
	}
	if p.BytesPerSecond > 0 && p.BytesLeft > 0 {
		timeout += time.Duration(min(p.BytesLeft, largeFetchBytes)) * time.Second / time.Duration(p.BytesPerSecond)
	}
	return timeout
}

func (o *resizeOptions) warnOnce(c *invocation, warnings []string) {
	for _, text := range warnings {
		if !o.warned[text] {
			o.warned[text] = true
			c.Warn("%s", cli.ReferToCommands(text))
		}
	}
}

// formatResizeProgress describes a resize that is running.
func formatResizeProgress(p samsa.ResizeProgress) string {
	if p.Cancelling {
		return "the resize is cancelled, and its unfinished moves are being reverted"
	}
	left := []string{textfmt.Plural(p.PartitionsLeft, "partition"), textfmt.Size(p.BytesLeft)}
	if n := len(p.AddVoters) + len(p.RemoveVoters); n > 0 {
		left = append(left, textfmt.Plural(n, "vote"))
	}
	text := fmt.Sprintf("resizing to %s; left: %s", nameBrokers(p.Brokers), strings.Join(left, ", "))
	if p.Bytes > p.BytesLeft {
		text += fmt.Sprintf(" (%d%% copied)", (p.Bytes-p.BytesLeft)*100/p.Bytes)
	}
	return text
}

// formatDrained returns the clause that names the drained brokers that are still running, or "".
func formatDrained(cluster samsa.ClusterInfo, drained []samsa.BrokerID) string {
	var running []samsa.BrokerID
	for _, id := range drained {
		if isBrokerLive(cluster, id) {
			running = append(running, id)
		}
	}
	if len(running) == 0 {
		return ""
	}
	return "; drained, and safe to stop: " + joinBrokerIDs(running)
}

func (c *invocation) cancelResize() error {
	status, err := c.client.ResizeStatus(c.ctx)
	if err != nil {
		return err
	}
	if !status.Running {
		c.PrintInfo("no resize is in progress")
		return nil
	}
	if err := c.confirm("cancel the resize to %s. Partitions that have moved stay where they are. Go on", nameBrokers(status.Brokers)); err != nil {
		return err
	}
	if err := c.wrapChangeError(c.client.CancelResize(c.ctx)); err != nil {
		return err
	}
	c.PrintInfo("the resize is cancelled")
	return nil
}
