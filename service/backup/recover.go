package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

const (
	// startupCheckTimeout limits how long the store can delay the start of a cluster that has its data.
	startupCheckTimeout = 10 * time.Second
	recoverAttempts     = 3
	progressLogInterval = 10 * time.Second
)

// Recover restores the cluster if it has lost its data. Call it at each start, before the application
// creates topics, in any number of processes. If client is a broker's own, that broker makes other
// clients wait to create topics and ACLs in an empty cluster until Recover returns.
//
//   - If the cluster has no topics, Recover restores the newest complete point, with the records of later
//     partial points, and adopts the archive. If that fails, so does Recover: the application must not start
//     empty. It fails with [ErrIncomplete] if only an operator can choose between those points.
//   - It fails with [ErrForeign] if the archive's cluster is still calling [Run]. Unless that has stopped
//     cleanly, Recover waits up to 30 s to find out. It waits up to 90 s if that cluster may be restarting.
//   - If such a restore was interrupted, Recover finishes it.
//   - If the cluster was recovered from one archive, a call with the same client for another archive of the
//     lost cluster restores the topics that only this one has. Run then continues both at once. The call
//     waits for that cluster as above, unless an earlier one has done so.
//   - Otherwise Recover changes nothing. It fails with [ErrForeign] if the archive is another cluster's,
//     and with [samsa.ErrOldDirectory] if the archive has records that the cluster has lost. If the store
//     is unavailable, it only logs a warning.
//
// If there is no archive, as at a first start, Recover logs a warning. It fails with [ErrUnsuitableStore]
// if the store cannot hold one.
//
// A running owner is detected within about 10 s. The wait of 90 s applies if the owner has stopped or
// crashed within an hour of another cluster's attempt. An interval below 10 s shortens these times. A
// running backup removes a crashed instance from the lease once that instance's embedded broker is fenced.
//
// # Partial points
//
// Positions, waiting records and dead letters stay those of the complete point, so groups repeat their
// later work. The records of partial points cannot be added if, since the complete point, a transaction
// has committed records, a log was copied anew, a group has made its first commit in a partition with
// older records, or records were deleted that a group would have to read again.
//
// In that case, Recover omits up to a minute of partial points, and lists their offsets in
// [Report.Lost]. It fails if they span more than that, and in any case if they span more than an hour.
// [RestoreConfig.Adopt] has no such limits.
//
// # Several archives
//
// Call Recover for each archive, the most current one first, and then [Run] for each, all with the same
// client. If a later archive was ahead of the first, a warning names the last point with those records.
// A separate process continues its archive only if it keeps running through the recovery. Otherwise it
// fails with [ErrForeign], and needs a new location.
func Recover(ctx context.Context, client *samsa.Client, store Store) (report Report, err error) {
	if _, err := routerOf(client, store); err != nil {
		return report, err
	}
	for range recoverAttempts {
		// A concurrent call may win with another point, or finish first.
		if report, err = recoverOnce(ctx, unexported.Client(client), store); !errors.Is(err, samsa.ErrTopicExists) && !errors.Is(err, ErrTopicIDUsed) && !errors.Is(err, partition.NotRestoring) {
			break
		}
	}
	if err == nil {
		unexported.Client(client).Backups.Expect(store.String())
		offerRepairs(client, store, Config{})
	}
	return report, wrap("recover from", store, err)
}

func recoverOnce(ctx context.Context, client cluster.ClientInternals, store Store) (Report, error) {
	r := client.Router
	releaseTopicCreation := func() {}
	if client.HoldTopicCreation != nil {
		releaseTopicCreation = sync.OnceFunc(client.HoldTopicCreation())
	}
	defer releaseTopicCreation()
	s, err := surveyCluster(ctx, r, store)
	if err != nil {
		return Report{}, err
	}
	if s.isInUse() {
		releaseTopicCreation()
		return s.recoverRunningCluster(ctx, client)
	}
	if err := s.surveyArchive(ctx); err != nil {
		return Report{}, err
	}
	if s.head.number > 0 && !s.ownsArchive() {
		if s, err = s.awaitOwner(ctx, client); err != nil {
			return Report{}, err
		}
	}
	report, err := s.recoverEmptyCluster(ctx)
	if err == nil && s.head.number > 0 && !slices.ContainsFunc(s.unfinished(), func(m mark) bool { return !m.adopt }) {
		recordSuccession(client.Backups, s.head)
		if !s.ownsArchive() {
			client.Backups.AddReplaced(s.head.header.Cluster)
		}
	}
	return report, err
}

// awaitOwner fails if the archive's owner is running. Otherwise it returns the site as it is by then.
func (s *site) awaitOwner(ctx context.Context, client cluster.ClientInternals) (*site, error) {
	lease := newLeaseKeeper(client, s.store, Config{Logger: s.router.Logger})
	waited, err := lease.acquire(ctx)
	if err != nil {
		return nil, err
	}
	if waited {
		client.Backups.SetUnresponsive(s.head.header.Cluster)
		before := s
		if s, err = survey(ctx, s.router, s.store); err != nil {
			return nil, err
		}
		switch {
		case s.isInUse():
			return nil, fmt.Errorf("%w: another process has created or restored topics", samsa.ErrTopicExists)
		case !s.ownsArchive() && s.head.header.Cluster != before.head.header.Cluster:
			return nil, fmt.Errorf("another cluster has restored it meanwhile: %w", foreignError(s.head, s.clusterIDs))
		}
	}
	s.beforeAdoption = func(ctx context.Context) error { // the owner may return during the restore
		_, err := lease.acquire(ctx)
		return err
	}
	return s, nil
}

// isInUse reports whether the cluster has topics, and is not being recovered.
func (s *site) isInUse() bool {
	inUse := slices.ContainsFunc(s.image.Topics, func(t partition.Topic) bool { return !topics.IsInternal(t.Config.Name) && s.marks[t.ID] == "" })
	return inUse && !slices.ContainsFunc(slices.Collect(maps.Values(s.marks)), isRecovery)
}

func (s *site) recoverEmptyCluster(ctx context.Context) (Report, error) {
	if all := s.unfinished(); len(all) == 1 && all[0].selection == 0 {
		m := all[0]
		return s.restore(ctx, RestoreConfig{Point: m.point, Gap: m.gap, Adopt: m.adopt, Partial: m.partial, Progress: s.progressLogger()})
	}
	for _, text := range s.marks {
		return Report{}, fmt.Errorf("%w: the cluster has an unfinished restore (%s); run it again, or start with empty directories", ErrIncomplete, text)
	}
	if s.head.number == 0 {
		if err := s.checkArchiveIsEmpty(ctx); err != nil {
			return Report{}, err
		}
		return Report{}, s.checkNewArchive(ctx)
	}
	if s.ownsArchive() {
		if err := s.checkForLostRecords(ctx); err != nil || len(s.router.Backups().RestoreMarks()) == 0 {
			return Report{}, err
		}
		return Report{}, fmt.Errorf("%w: another process has begun a restore", samsa.ErrTopicExists)
	}
	return s.restoreNewest(ctx)
}

// checkArchiveIsEmpty fails if an archive without points has the records of earlier ones, as a copy that
// was cut short does.
func (s *site) checkArchiveIsEmpty(ctx context.Context) error {
	sizes, err := s.objectSizes(ctx)
	if err != nil {
		return err
	}
	for id := range sizes {
		if id.Point == 1 { // its writer may have died before the first point
			continue
		}
		if numbers, err := s.pointNumbers(ctx, 0); err != nil || len(numbers) > 0 { // another process has just begun
			return err
		}
		return damaged(archive.PointDir+"/", fmt.Errorf("it is empty, although %s exists; complete the copy of the archive, or use another location", id.Name()))
	}
	return nil
}

// checkNewArchive fails if the store can never hold an archive. Nobody may receive that error from Run.
func (s *site) checkNewArchive(ctx context.Context) error {
	storeCtx, cancel := context.WithTimeout(ctx, startupCheckTimeout)
	defer cancel()
	err := abandonAfter(storeCtx, 0, func() error { return s.probe(storeCtx) })
	if errors.Is(err, ErrUnsuitableStore) {
		return err
	}
	logger := s.router.Logger
	if err != nil {
		logger = logger.With("error", err)
	}
	logger.Warn("no archive found; nothing was restored", "archive", s.store.String(),
		"remedy", "unless this is the first start, stop the service, check the archive's path and mount, and move aside any data directory that started empty")
	return ctx.Err()
}

// progressLogger returns a progress function that explains a long start in the log.
func (s *site) progressLogger() func(Progress) {
	loggedAt := time.Now()
	return func(p Progress) {
		if time.Since(loggedAt) >= progressLogInterval {
			loggedAt = time.Now()
			s.router.Logger.Info("restoring the backup", "archive", s.store.String(), "phase", p.Phase, "bytes", p.Bytes, "total_bytes", p.TotalBytes)
		}
	}
}

// isRecovery reports whether a mark is that of a restore of everything that adopts the archive.
func isRecovery(text string) bool {
	m, ok := parseMark(text)
	return ok && m.selection == 0 && m.adopt
}

func (s *site) recoverRunningCluster(ctx context.Context, client cluster.ClientInternals) (Report, error) {
	storeCtx, cancel := context.WithTimeout(ctx, startupCheckTimeout)
	defer cancel()
	if err := abandonAfter(storeCtx, 0, func() error { return s.surveyArchive(storeCtx) }); err != nil {
		s.router.Logger.Warn("cluster not compared with its backup", "archive", s.store.String(), "error", err)
		return Report{}, ctx.Err()
	}
	switch {
	case s.head.number == 0:
		return Report{}, s.checkNewArchive(ctx)
	case s.head.header.Number == 0:
		return Report{}, nil
	case !s.ownsArchive() && s.head.ownerIsUnknown():
		s.router.Logger.Warn("cluster not compared with its backup", "archive", s.store.String(), "error", s.head.damage)
		return Report{}, nil
	case !s.ownsArchive() && inherits(client.Backups, s.head):
		return s.recoverInherited(ctx, client)
	case !s.ownsArchive():
		return Report{}, foreignError(s.head, s.clusterIDs)
	}
	recordSuccession(client.Backups, s.head)
	return Report{}, s.checkForLostRecords(ctx)
}

// checkForLostRecords fails if a log ends before its archive, although the cluster has promised to keep
// those records and knows of no loss.
func (s *site) checkForLostRecords(ctx context.Context) error {
	p := cmp.Or(s.head.point, &archive.Point{}).Clone()
	if p.Cluster != s.clusterIDs[0] {
		return nil // an operator has since accepted the losses of a recovery from a lost quorum
	}
	keepTopics(p, func(t *archive.Topic) bool { return t.Config.Durability == samsa.Synced })
	ends, _ := readEnds(ctx, s.router, cutOrder(p), false) // an unavailable partition must not prevent the start
	if err := s.router.Sync(ctx); err != nil {
		return err
	}
	_ = dropDeposedLeaders(s.router, p, ends)
	for _, t := range p.Topics {
		for i, part := range t.Partitions {
			id := partitionID(&t, i)
			st, _ := s.router.View.State(id)
			if end, ok := ends[id]; ok && end.high < part.End && st.LossyEpoch <= part.Tail.Epoch {
				return partitionError(&t, i, fmt.Errorf("%w: its log ends at offset %d, and point %v has %d; "+
					"move the data directories aside and start again, which restores the archive; "+
					"but if a copy of this cluster has written those records, keep the data and use another location", samsa.ErrOldDirectory, end.high, pointOf(p.Header), part.End))
			}
		}
	}
	return nil
}

// Skip leaves gap offsets unused at the end of every partition. Zero means [DefaultGap].
//
// Call it after starting a cluster from an old copy of its directories, before the application sends
// anything. Otherwise new records get the offsets of lost ones; see [RestoreConfig.Gap].
func Skip(ctx context.Context, client *samsa.Client, gap samsa.Offset) error {
	if client == nil {
		return errors.New("backup: the client must not be nil")
	}
	r := unexported.Router(client)
	if err := cmp.Or(validateGap("the gap", gap, 0), r.Sync(ctx)); err != nil {
		return fmt.Errorf("backup: skip offsets: %w", err)
	}
	if _, err := readACLs(ctx, r, acl.Topic); err != nil {
		return fmt.Errorf("backup: skip offsets: %w", err)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(metadataParallelism)
	for _, t := range describeCluster(r, time.Now(), nil, nil).Topics {
		for i := range t.Partitions {
			g.Go(func() error {
				id, _, end, err := r.Bounds(ctx, t.Config.Name, partition.PartitionID(i))
				if err == nil {
					_, err = r.Backups().Load(ctx, partition.LoadRequest{ID: id, End: end + cmp.Or(gap, DefaultGap)}, nil)
				}
				if err != nil {
					return fmt.Errorf("backup: skip offsets: %w", err)
				}
				return nil
			})
		}
	}
	return g.Wait()
}
