package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// maxFormerClusters limits their list in an archive whose cluster is restored at each start.
const maxFormerClusters = 64

// errOvertaken means that another writer has created the point, or that its cluster has been replaced.
var errOvertaken = errors.New("another writer has created the next point")

// A writer appends the points of one cluster to an archive. It is not safe for concurrent use.
type writer struct {
	repository
	router *cluster.Router
	cfg    Config
	id     uint64

	// Without an explicit Keep, cfg.Keep is the default, and each round of upkeep may choose a longer one.
	// That changes only which points expire, because all periods and delays reach their limits at the default.
	explicitKeep bool
	keepChoice   archive.KeepChoice // that of the last round

	// These are nil for an adoption, which only calls followArchive and append.
	backups *cluster.Backups
	lease   *leaseKeeper

	head     head
	listedAt time.Time      // when head was last compared with a listing; zero forces one
	ownsAs   partition.UUID // the ID with which the cluster was last found to own the archive
	probed   bool
	upToDate time.Time // when this writer last found the archive complete

	paceUntil time.Time // see objectPause
	cutState

	checkedEpochs           map[partition.ID]log.Epoch // the leader epochs in which rule B7 has been checked
	transactional           bool                       // the cluster had transactional IDs at the last cut
	cutFailed               bool                       // a part of the cluster was unavailable at the last cut
	unstable                map[partition.ID]*unstableRange
	upkeep                  findings
	clock                   clockWatch
	warnedAboutMissed       time.Time
	warnedAboutTransactions time.Time
}

// cutState is the state that a writer keeps between two cuts.
type cutState struct {
	nextHold    time.Time               // a periodic point delays no commit before this time
	nextRenewal time.Time               // holds are not renewed before this time
	readable    map[partition.UUID]bool // whether the client may read each topic of receipts
	unmatched   map[string]time.Time    // when to warn about each entry of Config.Topics that matches nothing
}

// periodic reports whether the point in progress is one of Run's loop, for which no caller waits.
func (w *writer) periodic() bool { return !w.paceUntil.IsZero() }

func newWriter(r *cluster.Router, store Store, cfg Config) *writer {
	return &writer{repository: repository{store}, router: r, cfg: cfg, id: rand.Uint64(), unstable: make(map[partition.ID]*unstableRange)}
}

// claimArchive is refresh, and also verifies that no other running instance of the cluster owns the archive.
func (w *writer) claimArchive(ctx context.Context) error {
	if err := w.refresh(ctx); err != nil {
		return err
	}
	waited, err := w.lease.acquire(ctx)
	if err != nil || !waited {
		return err
	}
	return w.refresh(ctx)
}

// refresh brings w.head up to date, and verifies that the archive belongs to the cluster.
func (w *writer) refresh(ctx context.Context) error {
	before := w.head.header
	if err := w.followArchive(ctx); err != nil {
		return err
	}
	h := w.head.header
	if h.Checksum != before.Checksum {
		w.checkedEpochs = nil
	}
	switch id := w.router.Image().Cluster; {
	case w.head.number > 0 && h.Number == 0:
		return fmt.Errorf("%w; no point shows whose archive this is, so use an empty location", w.head.damage)
	case h.Number == 0 || h.Cluster == id:
		w.ownsAs = id
		recordSuccession(w.backups, w.head)
		return nil
	}
	own, err := clusterIDs(ctx, w.router)
	if err == nil && !slices.Contains(own, h.Cluster) {
		err = w.checkInheritance(own)
	}
	if err == nil {
		w.ownsAs = own[0]
	}
	return err
}

func clusterIDs(ctx context.Context, r *cluster.Router) ([]partition.UUID, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return r.Backups().ClusterIDs(ctx)
}

// foreignError is the error for an archive whose owner has none of the cluster's own IDs.
func foreignError(hd head, own []partition.UUID) error {
	h := hd.header
	if hd.ownerIsUnknown() {
		return fmt.Errorf("%w, unless this one has adopted it after point %v: %w; use another location", ErrForeign, pointOf(h), hd.damage)
	}
	if hd.point != nil && slices.ContainsFunc(own, func(id partition.UUID) bool { return slices.Contains(hd.point.FormerClusters, id) }) {
		return fmt.Errorf("%w: it was this cluster's, but object %s, point %v, is of cluster %v, which was restored from it; "+
			"if that was a mistake, keep this cluster's data and use another location, and otherwise shut this cluster down",
			ErrForeign, archive.PointName(h.Number), pointOf(h), h.Cluster)
	}
	return fmt.Errorf("%w: object %s, point %v, is of cluster %v, and this is %v; restore it into an empty cluster, or use another location",
		ErrForeign, archive.PointName(h.Number), pointOf(h), h.Cluster, own[0])
}

// followArchive reads the points that other writers have added. Listing is costly, so it usually probes
// for the next point instead. Pruning deletes in ascending order: if that point is missing and the known
// one still exists afterwards, it has not been created yet.
func (w *writer) followArchive(ctx context.Context) error {
	if w.head.point != nil && w.head.damage == nil && time.Since(w.listedAt.Round(0)).Abs() < archive.Period(w.cfg.Keep) {
		err := w.readNextPoints(ctx)
		if isMissing(err) {
			var h archive.Header
			if h, err = w.header(ctx, w.head.number); err == nil && h.Checksum == w.head.header.Checksum {
				return nil
			}
		}
		if err != nil && asDamage(err) == nil {
			return err
		}
		w.listedAt = time.Time{}
	}
	hd, err := w.listHead(ctx)
	if err != nil {
		return err
	}
	if hd.damage != nil && (w.head.damage == nil || w.head.damage.Object != hd.damage.Object) {
		w.warnAboutDamage(hd.damage)
	}
	if hd.number < w.head.number {
		w.warnAboutDamage(damaged(archive.PointName(w.head.number), errMissing))
	}
	w.head, w.listedAt = hd, time.Now()
	return nil
}

// listHead reads the end of the archive. It starts over if pruning has deleted the points that it listed.
func (r repository) listHead(ctx context.Context) (hd head, err error) {
	for oldest := uint64(0); ; {
		numbers, err := r.pointNumbers(ctx, 0)
		if err != nil || len(numbers) == 0 {
			return head{}, err
		}
		if numbers[0] == oldest && numbers[len(numbers)-1] == hd.number {
			return hd, nil
		}
		oldest = numbers[0]
		if hd, err = r.loadHead(ctx, numbers); err != nil || hd.damage == nil || !isMissing(hd.damage) {
			return hd, err
		}
	}
}

// readNextPoints advances w.head until it fails, which it normally does at a missing point.
func (w *writer) readNextPoints(ctx context.Context) error {
	for {
		stored, err := w.readPoint(ctx, w.head.number+1)
		if err != nil {
			return err
		}
		p, _, err := stored.decode(w.head.point)
		if err != nil {
			return err
		}
		w.head = head{number: p.Number, header: p.Header, point: p}
	}
}

func (w *writer) warnAboutDamage(damage *ArchiveError) {
	w.cfg.Logger.Error("backup damaged; the next point will be whole again", "archive", w.store.String(), "error", damage,
		"remedy", "check the store, and run samsa backup verify, because earlier points may be unusable")
}

// confirmOwner verifies that the result of claimArchive still holds for p. During the copy, the lease may have
// passed on, or a dialled client may have switched to a new cluster, which is still empty.
func (w *writer) confirmOwner(ctx context.Context, p *archive.Point) error {
	if w.head.number > 0 && p.Cluster != w.ownsAs || p.Cluster != w.router.Image().Cluster {
		return errOvertaken
	}
	w.ownsAs = p.Cluster
	_, err := w.lease.acquire(ctx)
	return err
}

// append stores p as the successor of w.head, which it becomes.
func (w *writer) append(ctx context.Context, p *archive.Point, full bool) error {
	if !w.probed {
		if err := w.probe(ctx); err != nil {
			return err
		}
		w.probed = true
	}
	if w.lease != nil {
		if err := w.confirmOwner(ctx, p); err != nil {
			return err
		}
	}
	last := w.head.header
	last.Number = w.head.number
	p.Archive, p.Writer = cmp.Or(last.Archive, cluster.NewUUID()), w.id
	p.FormerClusters = cmp.Or(w.head.point, &archive.Point{}).FormerClusters
	if last.Cluster != p.Cluster && last.Number > 0 {
		all := append(slices.Clone(p.FormerClusters), last.Cluster)
		p.FormerClusters = all[max(len(all)-maxFormerClusters, 0):]
		p.Adoption = p.Adoption || inherits(w.backups, w.head)
	}
	p.Follow(last, full)
	if p.Partial && p.LastComplete != 0 {
		p.Behind = min(p.Time.Sub(last.Time)+last.Behind, p.Time.Sub(w.wallTime(w.upToDate)))
	}
	data, err := p.Encode(w.head.point)
	if err != nil {
		return fmt.Errorf("point %d: %w", p.Number, err)
	}
	if err = w.create(ctx, archive.PointName(p.Number), data); errors.Is(err, fs.ErrExist) {
		var h archive.Header
		if h, err = w.header(ctx, p.Number); err == nil && h.Checksum != p.Checksum {
			err = errOvertaken
		}
	}
	if err == nil {
		w.head = head{number: p.Number, header: p.Header, point: p}
	}
	return err
}
