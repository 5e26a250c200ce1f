package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// A job enters its topic for all groups. So the ID of one that a group has discarded is freed only if that group is
// known to be the topic's only reader. Any other group would handle the job's repeat as a second job.

// readerCheckTimeout leaves a caller the time to send its commands while a coordinator is unavailable.
const readerCheckTimeout = 3 * time.Second

const replaceRemedy = "to send such a job again, use service.Replace; it then reaches all groups of the topic, even those that have handled it"

type keptIDsKey struct{}

// ObserveKeptIDs returns a context with which [Discard] sets kept if it leaves an ID in use.
func ObserveKeptIDs(ctx context.Context) (_ context.Context, kept *atomic.Bool) {
	kept = new(atomic.Bool)
	return context.WithValue(ctx, keptIDsKey{}, kept), kept
}

// Discard notifies the schedulers of delivered records that an operator has discarded for a group, and frees their
// IDs where that is safe. It returns once later jobs are certain to follow that request, and needs no owner.
//
// A job with a claim ends with the given status, if the group is the one that the claim names, or the only reader.
//
// The records have been discarded anyway, so it reports an ID that stays in use as a warning, to the logger of
// [callback.WithLogger] or else the client's.
func Discard(ctx context.Context, client *samsa.Client, group string, status jobtable.Status, recs ...samsa.Record) {
	d := discarder{client: client, router: unexported.Router(client), group: group, status: status}
	d.logger = cmp.Or(callback.Logger(ctx), d.router.Logger)
	err := d.discard(ctx, recs)
	if err != nil {
		d.logger.Warn("ID of a discarded job is still in use", "group", group, "error", err,
			"remedy", replaceRemedy+`; freeing an ID needs the grant "schedule"`)
	}
	if kept, ok := ctx.Value(keptIDsKey{}).(*atomic.Bool); ok && (err != nil || d.keptID) {
		kept.Store(true)
	}
}

type discarder struct {
	client *samsa.Client
	router *cluster.Router
	logger *slog.Logger
	group  string
	status jobtable.Status
	keptID bool
}

// discardedJobs are the records of one topic that have an ID.
type discardedJobs struct {
	names
	recs []samsa.Record
}

func (d *discarder) discard(ctx context.Context, recs []samsa.Record) error {
	all, err := d.findJobs(ctx, recs)
	if err != nil || len(all) == 0 {
		return err
	}
	reasons := d.checkOnlyReader(ctx, all)
	var commands []samsa.Record
	for i, jobs := range all {
		reason := reasons[i]
		var unclaimed []samsa.Record
		for _, rec := range jobs.recs {
			switch claim, ok := jobtable.ClaimOf(rec.Headers); {
			case !ok:
				unclaimed = append(unclaimed, rec)
			case claim.Group == d.group, reason == nil: // the group may have been renamed
				commands = append(commands, jobs.recordOfEnd(endOf(&rec, d.status)))
			}
		}
		if reason != nil && len(unclaimed) > 0 {
			d.keptID = true
			d.logger.Warn("IDs of discarded jobs stay in use until their IDWindow ends", "group", d.group, "topic", jobs.topic,
				"jobs", len(unclaimed), "id", IDOf(unclaimed[0].Headers), "reason", reason, "remedy", replaceRemedy)
		}
		for _, rec := range unclaimed {
			command, err := d.commandFor(jobs.names, rec, reason == nil)
			if err != nil {
				return err
			}
			commands = append(commands, command)
		}
	}
	producer, err := unexported.NewProducerFor(d.client, partition.ForJobEnd)
	if err != nil {
		return err
	}
	defer func() { _ = producer.Close() }() // SendAll has returned all results
	_, err = producer.SendAll(ctx, commands)
	return err
}

// findJobs returns the records that have an ID, for each topic that has a scheduler.
func (d *discarder) findJobs(ctx context.Context, recs []samsa.Record) (all []discardedJobs, _ error) {
	var order []string
	byTopic := make(map[string][]samsa.Record)
	for _, rec := range recs {
		if id := IDOf(rec.Headers); id == "" || len(id) > jobtable.MaxIDBytes {
			continue
		}
		if byTopic[rec.Topic] == nil {
			order = append(order, rec.Topic)
		}
		byTopic[rec.Topic] = append(byTopic[rec.Topic], rec)
	}
	for _, topic := range order {
		n := namesOf(topic)
		used, err := n.isUsed(ctx, d.router)
		if err != nil {
			return nil, err
		}
		if used {
			all = append(all, discardedJobs{n, byTopic[topic]})
		}
	}
	return all, nil
}

// checkOnlyReader returns an error for each topic, unless it is certain that no other group reads it.
func (d *discarder) checkOnlyReader(ctx context.Context, all []discardedJobs) []error {
	ctx, cancel := context.WithTimeout(ctx, readerCheckTimeout)
	defer cancel()
	topics := make([]string, len(all))
	for i, jobs := range all {
		topics[i] = jobs.topic
	}
	readers, err := d.router.Groups().FindOtherReaders(ctx, d.group, topics)
	reasons := make([]error, len(all))
	for i := range reasons {
		switch {
		case err != nil:
			reasons[i] = fmt.Errorf("other groups may read the topic, and cannot be listed: %w", err)
		case readers[i].Code != partition.OK:
			reasons[i] = fmt.Errorf("other groups may read the topic: %w", readers[i].Code)
		case readers[i].Group != "":
			reasons[i] = fmt.Errorf("group %q also reads the topic, and would get a repeat too", readers[i].Group)
		case readers[i].Found:
			reasons[i] = errors.New("another group also reads the topic, and would get a repeat too")
		}
	}
	return reasons
}

func (d *discarder) commandFor(n names, rec samsa.Record, free bool) (samsa.Record, error) {
	delivered, err := dueMillis(rec.Time)
	if err != nil {
		return samsa.Record{}, err
	}
	c := jobtable.Command{Op: jobtable.Cancel, ID: cluster.NewUUID().String(), Discarded: IDOf(rec.Headers), Due: delivered}
	if free {
		c.Forget = c.Discarded
	}
	return n.recordOf(d.router, c)
}

// warnOfDiscardedRepeats reports jobs that were dropped as repeats of discarded ones.
func warnOfDiscardedRepeats(logger *slog.Logger, ids ...string) {
	if len(ids) > 0 {
		logger.Warn("repeat of a discarded job dropped, because other groups may have handled it", "jobs", len(ids), "id", ids[0], "remedy", replaceRemedy)
	}
}
