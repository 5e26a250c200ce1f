package recovery

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/quorum"
)

// Preview returns the plan that [Run] would carry out. It changes nothing.
func Preview(ctx context.Context, cfg Config) (Plan, error) {
	return withRecovery(ctx, cfg, func(*recovery) error { return nil })
}

// Run carries out a recovery, and returns its plan.
func Run(ctx context.Context, cfg Config) (Plan, error) {
	return withRecovery(ctx, cfg, (*recovery).execute)
}

// A recovery holds the locked directories and the decisions about them.
type recovery struct {
	cfg       Config
	dirs      []*directory
	successor quorum.Succession // its Cluster is zero until execute, unless the cluster exists
	founder   *directory        // nil if the directories only rejoin an existing successor
	learners  []quorum.Member
	plan      Plan
	leaders   map[partition.ID]partition.BrokerID
}

// withRecovery locks the directories, plans the recovery, and calls do before it unlocks them.
func withRecovery(ctx context.Context, cfg Config, do func(*recovery) error) (plan Plan, err error) {
	if len(cfg.Dirs) == 0 {
		return Plan{}, errors.New("no directory is given; give the data directory of a surviving voter")
	}
	if cfg.FS == nil {
		cfg.FS = log.OS()
	}
	r := &recovery{cfg: cfg}
	defer func() {
		for _, d := range r.dirs {
			err = errors.Join(err, d.unlock())
		}
	}()
	for _, path := range cfg.Dirs {
		d, err := openDirectory(cfg.FS, path)
		if err != nil {
			return Plan{}, err
		}
		r.dirs = append(r.dirs, d)
		if ctx.Err() != nil {
			return Plan{}, context.Cause(ctx)
		}
	}
	for _, step := range []func() error{r.checkDirectories, r.chooseSuccessor, r.rewriteMetadata} {
		if err := step(); err != nil {
			return Plan{}, err
		}
	}
	if err := do(r); err != nil {
		return Plan{}, err
	}
	return r.describe(), nil
}

// checkDirectories requires different brokers of one cluster.
func (r *recovery) checkDirectories() error {
	for _, d := range r.dirs {
		// If the cluster that d has rejoined is the one being recovered, d is just one of its observers.
		if c := d.joined.Cluster; c != (partition.UUID{}) && slices.ContainsFunc(r.dirs, func(o *directory) bool { return o.stored.IsMember && o.stored.Cluster == c }) {
			d.stored, d.table, d.joined = quorum.Stored{Cluster: c, Origin: d.joined}, partition.NewTable(), quorum.Succession{}
		}
	}
	for i, a := range r.dirs {
		for _, b := range r.dirs[:i] {
			switch none := (partition.UUID{}); {
			case a.stored.Cluster != none && b.stored.Cluster != none && a.stored.Cluster != b.stored.Cluster:
				return fmt.Errorf("%s belongs to cluster %s, and %s to cluster %s; give directories of one cluster", b.path, b.stored.Cluster, a.path, a.stored.Cluster)
			case a.Broker == b.Broker:
				return fmt.Errorf("%s and %s both belong to broker %d; plan with each alone, and keep the more complete one", b.path, a.path, a.Broker)
			}
		}
	}
	return nil
}

// chooseSuccessor decides which cluster the directories move to, and which of them founds it. If
// any of them knows of a successor already, they all move to that one, so that no rival is founded.
func (r *recovery) chooseSuccessor() error {
	best := slices.MaxFunc(r.dirs, compareMetadata)
	var known quorum.Succession
	for _, d := range r.dirs {
		s := d.joined
		if s.Cluster == (partition.UUID{}) {
			s = d.stored.Successor
		}
		switch {
		case s.Cluster == partition.UUID{} || s.Cluster == known.Cluster || slices.Contains(known.Predecessors, s.Cluster):
		case known.Cluster == partition.UUID{} || slices.Contains(s.Predecessors, known.Cluster):
			known = s
		default:
			return fmt.Errorf("the directories were recovered separately, as clusters %s and %s; keep one, and start the other's brokers with empty directories", known.Cluster, s.Cluster)
		}
	}
	first := slices.IndexFunc(r.dirs, func(d *directory) bool {
		return d.joined.Cluster == known.Cluster && d.joined.Founder.Directory == d.Directory
	})
	switch {
	case first >= 0 && compareMetadata(best, r.dirs[first]) > 0:
		d := r.dirs[first]
		return fmt.Errorf("%s has more complete metadata than %s, which has already founded a cluster; to start over, replace %s and %s-state in %s with the copies in %s",
			best.path, d.path, QuorumDir, QuorumDir, d.path, d.backupPath(known))
	case first >= 0:
		r.founder, r.successor = r.dirs[first], known
	case known.Cluster != partition.UUID{} && !r.cfg.SuccessorLost:
		r.successor = known
	case !best.hasMetadata():
		return fmt.Errorf("%s has no metadata, because broker %d was not a voter, or its directory was emptied; give a surviving voter's directory; "+
			"if the cluster has been recovered already, just start this broker", best.path, best.Broker)
	default:
		predecessors := append(slices.Clone(best.stored.Origin.Predecessors), best.stored.Cluster)
		if known.Cluster != (partition.UUID{}) {
			predecessors = append(slices.Clone(known.Predecessors), known.Cluster)
		}
		r.founder, r.successor = best, quorum.Succession{Founder: best.member(), Predecessors: predecessors}
	}
	return nil
}

// compareMetadata returns a positive number if a has the more complete metadata.
func compareMetadata(a, b *directory) int {
	return cmp.Or(cmp.Compare(min(a.table.Offset(), 1), min(b.table.Offset(), 1)),
		cmp.Compare(a.stored.LastTerm, b.stored.LastTerm), cmp.Compare(a.stored.LastIndex, b.stored.LastIndex))
}

// rewriteMetadata turns the founder's table into that of the new cluster, in memory.
func (r *recovery) rewriteMetadata() error {
	f := r.founder
	if f == nil {
		return nil
	}
	generations := len(r.successor.Predecessors) - len(f.stored.Origin.Predecessors)
	states := make(map[partition.ID]partition.State)
	r.leaders = make(map[partition.ID]partition.BrokerID)
	for _, topic := range f.table.Topics() {
		for n, old := range topic.Partitions {
			id := partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}
			state, p := recoverPartition(*old, topic.EverCompacted(), r.survivors(id), r.cfg.Rejoining, generations)
			if err := state.Validate(); err != nil {
				return fmt.Errorf("%s/%d: %w", topic.Config.Name, n, err)
			}
			p.Topic, p.Partition = topic.Config.Name, id.Partition
			states[id], r.leaders[id], r.plan.Partitions = state, p.Leader, append(r.plan.Partitions, p)
		}
	}
	brokers := f.table.Brokers()
	for _, id := range r.cfg.Rejoining {
		if _, ok := f.table.Broker(id); !ok {
			return fmt.Errorf("broker %d is to rejoin, but the metadata in %s does not list it", id, f.path)
		}
	}
	for i := range brokers {
		b := &brokers[i]
		b.Fenced, b.Stopping, b.Full, b.Addr = true, true, false, ""
		if d := r.directoryOf(b.ID); d != nil { // its replicas have been examined, even if it is new or an old copy
			b.Directory, b.Incarnation = d.Directory, partition.UUID{}
		}
	}
	for _, m := range f.stored.Members {
		if m.ID != f.Broker && !slices.Contains(r.plan.FormerVoters, m.ID) {
			r.learners, r.plan.FormerVoters = append(r.learners, quorum.Member{ID: m.ID, Directory: m.Directory}), append(r.plan.FormerVoters, m.ID)
		}
	}
	slices.Sort(r.plan.FormerVoters)
	f.table.Recover(f.stored.LastIndex+log.Offset(generations)*metadataOffsetGap, brokers, states)
	return nil
}

// survivors returns each directory's replica of a partition, the founder's first.
func (r *recovery) survivors(id partition.ID) []survivor {
	var all []survivor
	for _, d := range r.dirs {
		b, _ := r.founder.table.Broker(d.Broker)
		s := survivor{broker: d.Broker, registered: b.Directory == d.Directory && !d.OldCopy}
		if replica, ok := d.Replicas[id]; ok {
			s.replica = &replica
		}
		if d == r.founder {
			all = slices.Insert(all, 0, s)
		} else {
			all = append(all, s)
		}
	}
	return all
}

func (r *recovery) directoryOf(id partition.BrokerID) *directory {
	if i := slices.IndexFunc(r.dirs, func(d *directory) bool { return d.Broker == id }); i >= 0 {
		return r.dirs[i]
	}
	return nil
}

// execute writes the changes. The founder comes first, so that after a crash no directory belongs to
// a cluster without one. An observer's quorum files need no change, because it follows the
// successor by itself.
func (r *recovery) execute() error {
	if r.successor.Cluster == (partition.UUID{}) {
		rand.Read(r.successor.Cluster[:]) // never fails
	}
	if f := r.founder; f != nil {
		err := r.move(f, func(dir string) error {
			return quorum.Found(f.fsys, dir, r.successor, r.learners, f.table.Offset(), f.stored.Term+1, f.table.Snapshot())
		})
		if err != nil {
			return err
		}
	}
	for _, d := range r.dirs {
		if d != r.founder && d.stored.IsMember {
			if err := r.move(d, func(dir string) error { return quorum.Rejoin(d.fsys, dir, r.successor, d.member()) }); err != nil {
				return err
			}
		}
		if err := r.prepareReplicas(d); err != nil {
			return fmt.Errorf("%s: %w; repeat the recovery", d.path, err)
		}
	}
	return nil
}

// move backs up a directory's quorum files, and then calls rewrite with their path.
func (r *recovery) move(d *directory, rewrite func(dir string) error) error {
	err := d.backUpMetadata(r.successor)
	if err == nil {
		err = rewrite(filepath.Join(d.path, QuorumDir))
	}
	if err != nil {
		return fmt.Errorf("%s: %w; repeat the recovery", d.path, err)
	}
	return nil
}

// prepareReplicas removes the marks that would keep a directory's chosen replicas from leading.
func (r *recovery) prepareReplicas(d *directory) error {
	for id, replica := range d.Replicas {
		if replica.Behind && r.leaders[id] == d.Broker {
			replica.Behind = false
			if err := datadir.WriteLabel(d.fsys, replica.Path, replica.Label); err != nil {
				return err
			}
		}
	}
	if d.OldCopy && r.founder != nil {
		return d.files.ClearOldCopyMarker()
	}
	return nil
}

// describe completes the plan.
func (r *recovery) describe() Plan {
	plan := r.plan
	var table *partition.Table
	if r.founder != nil {
		plan.Founder, table = r.founder.Broker, r.founder.table
	}
	if r.successor.Cluster != (partition.UUID{}) {
		plan.NewCluster = r.successor.Cluster.String()
	}
	for _, d := range r.dirs {
		entry := d.describe(table)
		if d.stored.IsMember {
			entry.Backup = d.backupPath(r.successor)
		}
		if d.stored.Cluster != (partition.UUID{}) {
			plan.OldCluster = d.stored.Cluster.String()
		}
		plan.Directories = append(plan.Directories, entry)
	}
	return plan
}
