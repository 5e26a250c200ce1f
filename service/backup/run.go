package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

const (
	defaultInterval  = 10 * time.Second
	defaultKeep      = archive.DefaultKeep
	lastPointTimeout = 10 * time.Second
)

// Config configures [Run] and [Once]. The zero value backs up all topics and groups.
type Config struct {
	// Interval is the time between two points. The loss of the cluster loses the records of one interval
	// and one upload.
	//
	// Zero means 10 s.
	Interval time.Duration

	// Keep is how far back a restore can go. The newest complete point is kept however old it is. A record
	// that the cluster has deleted leaves the archive within about twice this time.
	//
	// -1 means forever. [Run] stores any Keep but zero in the archive, and [Once] never does.
	//
	// Zero means the stored Keep or 7 days, whichever is longer. If none is stored, and the points show that
	// an earlier writer kept them for longer than about 8 days, the writer prunes nothing, and warns.
	//
	// Pruning ignores a jump of the clock for a day, or for Keep if that is shorter. A starting writer
	// suspects a jump if the archive has had no point for Keep (at least a day, at most a week). A clock
	// that is ahead by less prunes that much earlier.
	Keep time.Duration

	// Topics has names and patterns, as in [samsa.ConsumerConfig]. The backup includes the groups' commits
	// in these topics, and the topics in which their handlers keep waiting records and dead letters.
	//
	// Empty means all topics.
	//
	// A selection also includes the topics' jobs, and the receipts of every outbox that the client may
	// read. Name a state together with its input. An entry that matches no topic gets a warning.
	Topics []string

	// Logger receives failures. Nil means the client's logger.
	Logger *slog.Logger

	// Progress, if set, is called as the records for a point are copied.
	Progress func(Progress)
}

func routerOf(client *samsa.Client, store Store) (*cluster.Router, error) {
	if client == nil || store == nil {
		return nil, errors.New("backup: the client and the store must not be nil")
	}
	return unexported.Router(client), nil
}

// openWriter validates cfg and applies its defaults.
func openWriter(client *samsa.Client, store Store, cfg Config) (*writer, error) {
	r, err := routerOf(client, store)
	switch {
	case err != nil:
		return nil, err
	case cfg.Interval != 0 && cfg.Interval < time.Millisecond:
		return nil, fmt.Errorf("backup: Config.Interval is %v; it may be 1ms or more", cfg.Interval)
	case cfg.Keep == -1:
		cfg.Keep = archive.Forever
	case cfg.Keep != 0 && cfg.Keep < time.Second:
		return nil, fmt.Errorf("backup: Config.Keep is %v; it may be 1s or more, or -1 for ever", cfg.Keep)
	}
	if err := validateTopics("backup: Config.Topics", cfg.Topics); err != nil {
		return nil, err
	}
	explicitKeep := cfg.Keep != 0
	cfg.Interval, cfg.Keep, cfg.Logger = cmp.Or(cfg.Interval, defaultInterval), cmp.Or(cfg.Keep, defaultKeep), cmp.Or(cfg.Logger, r.Logger)
	w, internals := newWriter(r, store, cfg), unexported.Client(client)
	w.explicitKeep = explicitKeep
	w.backups, w.lease = internals.Backups, newLeaseKeeper(internals, store, cfg)
	if internals.Home.Broker != 0 {
		w.id = archive.EmbeddedWriter(internals.Home.Incarnation, w.id)
	}
	return w, nil
}

// Once brings an archive up to date, prunes it, and returns its newest point. If nothing has changed, it
// creates no point, except to date the end of a long pause, after which pruning waits for up to a day.
// If a partition is unavailable, it stores the rest as a partial point, and fails.
// Like [Run], it may first have to wait for a writer that has crashed. It logs its deletions at level Info.
//
// Only a running [Run] defends an archive. Between calls of Once, [Recover] in an empty cluster takes
// it over.
func Once(ctx context.Context, client *samsa.Client, store Store, cfg Config) (Point, error) {
	w, err := openWriter(client, store, cfg)
	if err != nil {
		return Point{}, err
	}
	if err = w.refresh(ctx); err != nil {
		return Point{}, wrap("write to", store, err)
	}
	if _, err = w.lease.acquire(ctx); err != nil && !mayNeedPruning(err) {
		return Point{}, wrap("write to", store, err)
	}
	u := w.newUpkeep(w.head.header.Time)
	u.err = u.run(ctx)
	w.takeFindings(u)
	if d := u.deleted; d != (deletions{}) {
		w.cfg.Logger.Info("deleted expired points and data", "archive", store.String(), "keep", formatKeep(u.keep),
			"points", d.points, "data_bytes", d.dataBytes, "oldest_point", pointOf(u.oldest).String())
	}
	completeAt, err := w.update(ctx, math.MaxInt64)
	if err != nil {
		return Point{}, wrap("write to", store, err)
	}
	_ = w.router.Backups().Report(ctx, protocol.BackupReport{Archive: store.String(), Age: time.Since(completeAt), Complete: true, Point: w.head.number})
	return pointOf(w.head.header), nil
}

// update makes a point whatever other writers do.
func (w *writer) update(ctx context.Context, rewriteBudget int64) (completeAt time.Time, err error) {
	for err = errOvertaken; errors.Is(err, errOvertaken); {
		if err = w.claimArchive(ctx); err == nil {
			completeAt, err = w.makePoint(ctx, rewriteBudget)
		}
	}
	return completeAt, err
}

func (w *writer) newUpkeep(since time.Time) *upkeep {
	now := time.Now()
	w.clock.check(now, w.wallTime(now), archive.JumpDelay(w.cfg.Keep))
	return &upkeep{
		repository: w.repository, router: w.router, logger: w.cfg.Logger, writerID: w.id,
		keep: w.cfg.Keep, explicitKeep: w.explicitKeep, keepChoice: w.keepChoice,
		since: since, now: now, clock: w.clock,
	}
}

func (w *writer) takeFindings(u *upkeep) {
	w.keepChoice = u.keepChoice
	if u.err != nil {
		w.cfg.Logger.Warn("backup not pruned or checked", "archive", w.store.String(), "error", u.err)
	}
	if u.pruningDelayed && !w.upkeep.pruningDelayed {
		w.cfg.Logger.Warn("backup pruning delayed after a long stop or clock jump", "archive", w.store.String(), "delay", archive.JumpDelay(w.cfg.Keep))
	}
	if w.upkeep = u.findings; u.damage != nil {
		w.warnAboutDamage(u.damage)
	}
}

// Run keeps an archive up to date until ctx ends. It then makes a last point, for at most 10 s, and
// returns nil if that succeeds. Closing the client waits for that point. [samsa.Broker.Shutdown] makes one
// after the client's consumers and producers have finished, whether or not ctx has ended.
//
// While Run is running, neither [Recover] in another cluster nor a cluster that was started from a copy of
// this one's directories can take the archive. After a crash, Run may wait for three intervals, and at most
// 30 s, to see that it is not such a copy itself.
//
// Run retries when the store or the cluster fails. It logs that, and reports the age of the backup to the
// brokers, from which package health and the metrics take it. It returns early only if the client is
// closed, or with [ErrForeign], [ErrUnsuitableStore] or [samsa.ErrUnsupported].
//
// If the only replica of a partition is damaged, and the archive has all damaged offsets, Run repairs it.
//
// Every process of a service may call Run with the same store. One of them writes, and another takes over
// after three intervals. If the brokers authorize the client, it needs [samsa.OpRead] and
// [samsa.OpDescribe], and [samsa.OpOperate] for the report, for repairs and to delay the commits of transactions.
// With ACLs, it needs Read on its topics, Alter on the cluster, and Describe on every topic and group. If it is
// denied reading any topic, it fails unless its ACLs name the dead letters, retries and inboxes that it must copy.
//
// # Stopping
//
// A last point that meets a change of leaders or coordinators is repeated up to three times. If it fails,
// Run logs a warning, and returns the error.
//
// Closing the client before ctx has ended stops Run without a last point, with a warning. Flush the
// producers of a dialled client before ending ctx. Just after a crash, the last point may time out
// while it waits for the archive's lease. A broker's own backup on Linux skips that wait, unless the
// machine has rebooted.
//
// # Transactions
//
// While Run reads the groups' positions and the partitions' ends, the coordinators delay commits, but
// neither records nor aborts. That usually takes milliseconds, and 2 to 4 s with fsyncs of 400 ms or
// links of 80 ms. The delay ends after 8 s at most, or 1 s after the backup has died, and commits then
// pass for at least as long. To reduce the delays, raise Interval or run closer to the brokers.
//
// If a transaction commits anyway, Run tries once more, and then stores a partial point. Nothing is
// delayed while a partition is offline, or in a cluster without transactional IDs. Kafka cannot delay
// commits, so its transactions are whole only in the backup of a stopped application.
//
// # Repairs
//
// Run checks hourly that the archive's objects exist, reads each at least weekly, and copies damaged
// records from the cluster again.
//
// It repairs a damaged sole replica within an interval, or when it stops. The partition stays in
// service, and keeps its offsets and the state of its producers and transactions. Compacted keys do not
// return. [samsa.OpenTable] attempts the same repair if its client has called [Recover] or Run.
//
// The archive must have the same topic ID, the damage may span up to 72 MiB per segment, and the disk
// needs space for a copy of one segment. Otherwise a warning gives the reason. A missing segment is not
// repaired. Neither is a log that the broker cannot open, as after a crash with damage in its last 4
// MiB, in records less than a day old.
//
// A repair can use the wrong records only if the broker has started from an old copy of its directory, and its copy of
// the archive's last record is damaged too. Otherwise that record and its leader epoch must match the log.
func Run(ctx context.Context, client *samsa.Client, store Store, cfg Config) error {
	w, err := openWriter(client, store, cfg)
	if err != nil {
		return err
	}
	s := &schedule{writer: w, completeAt: time.Now(), maxAge: max(minMaxAge, (standbyIntervals+2)*w.cfg.Interval)}
	w.lease.claim.Writer = w.id
	r := newRunner(ctx, s)
	w.backups.Add(r)
	offerRepairs(client, store, cfg)
	return wrap("write to", store, r.runWithLease())
}

// Forget makes the brokers forget an archive that is no longer written, so that it does not count as a
// stale backup. name is the result of its [Store.String], as package health shows it.
func Forget(ctx context.Context, client *samsa.Client, name string) error {
	if client == nil {
		return errors.New("backup: the client must not be nil")
	}
	unexported.Client(client).Backups.Remove(name)
	if err := unexported.Router(client).Backups().Report(ctx, protocol.BackupReport{Archive: name, Forget: true}); err != nil {
		return fmt.Errorf("backup: forget %s: %w", name, err)
	}
	return nil
}
