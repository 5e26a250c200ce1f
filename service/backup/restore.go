package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
)

// These are values of [RestoreConfig.Gap].
const (
	DefaultGap samsa.Offset = 1_000_000_000
	NoGap      samsa.Offset = -1

	maxGap samsa.Offset = 1 << 40
)

// RestoreConfig configures [Restore]. The zero value restores everything from the newest complete point,
// and does not write to the archive.
type RestoreConfig struct {
	// Point selects a point by its number, and At selects the newest complete point up to a time. The
	// timestamps of records play no part. At most one of the two may be set.
	Point uint64
	At    time.Time

	// Topics has the names and patterns of the topics to restore, with the groups' commits in them. Their
	// handlers' waiting records come too, and so do dead letters and the receipts of outboxes, unless the
	// cluster has those topics.
	//
	// Empty means all topics.
	Topics []string

	// Rename maps archived names to the names of the restored topics. If the cluster still has the original,
	// the copy causes no work: the original's groups start at its end, and get no waiting records.
	//
	// Dead letters keep the archived name, so a handler must subscribe to it to get those that are
	// requeued.
	Rename map[string]string

	// Gap is the number of offsets that each partition leaves unused, after the highest one that the
	// archive knows. An application's database may be ahead of the archive. Without a gap, it would take
	// new records for lost ones that it has processed, and skip them.
	//
	// Zero means [DefaultGap]. Use [NoGap] only if nothing was written after the point, as in a planned
	// move or an import.
	Gap samsa.Offset

	// NewIDs gives a new ID to each topic whose ID this cluster has used, as after the deletion of that
	// topic. Package sqloffsets stores offsets by topic ID, so change its rows from
	// [RestoredTopic.ArchivedID] to [RestoredTopic.ID] before the consumers start. Otherwise every record
	// takes effect again. The same goes for the tables of package sqlservice.
	//
	// By default, such a restore fails with [ErrTopicIDUsed].
	NewIDs bool

	// Adopt makes this cluster the owner of the archive. [Run] then continues the archive without copying
	// the records again, and the former cluster's Run stops with [ErrForeign]. Unlike [Recover], it also
	// takes the archive from a cluster that is still running.
	//
	// Without Point, At, Topics, Rename and Partial, such a restore also has the records of later partial
	// points, as with [Recover].
	Adopt bool

	// Partial accepts the loss of records, which [Report.Lost] lists. The restore skips damaged objects, and
	// uses a partial point if Point names one or if there is no complete one.
	Partial bool

	// Progress, if set, is called as records are checked and loaded.
	Progress func(Progress)
}

func (cfg RestoreConfig) validate() error {
	if cfg.Point != 0 && !cfg.At.IsZero() {
		return errors.New("RestoreConfig.Point and RestoreConfig.At are both set; choose one")
	}
	if err := validateGap("RestoreConfig.Gap", cfg.Gap, NoGap); err != nil {
		return err
	}
	return validateTopics("RestoreConfig.Topics", cfg.Topics)
}

func validateGap(name string, gap, least samsa.Offset) error {
	if gap < least || gap > maxGap {
		return fmt.Errorf("%s is %d; it may be %d to %d", name, gap, least, maxGap)
	}
	return nil
}

// A Report describes a restore.
type Report struct {
	Point  Point           // its Number is 0 if nothing was restored
	Topics []RestoredTopic // sorted by ArchivedName
	Groups []string        // the groups whose positions were restored, sorted
	Lost   []LostRange     // with RestoreConfig.Partial, or if later partial points have records that were left out
	ACLs   bool            // the ACLs, the super users and their enforcement were restored
}

// A RestoredTopic is a topic in a [Report]. The IDs have the form of [samsa.StoredPartition].TopicID.
type RestoredTopic struct {
	Name, ArchivedName string
	ID, ArchivedID     string
	Records, Bytes     int64
}

// A LostRange is the offsets from From up to, but not including, To, whose records were not restored.
type LostRange struct {
	samsa.TopicPartition
	From, To samsa.Offset
}

// Restore creates the topics of a point in a running cluster, with their records and the groups'
// positions. Clients wait for these topics until all of them are whole. A topic that had the default
// number of replicas gets the default of this cluster.
//
// Restore reads all records before it changes anything. If any are damaged, the error is an
// [*ArchiveError] with the newest point that can be restored. If one of the topics exists, the error
// matches [samsa.ErrTopicExists]. An interrupted restore continues when it is called again with the same
// configuration, and concurrent calls do no harm.
//
// A restore without Topics and Rename, into a cluster that has no topics and has never had ACLs, first restores
// the point's [samsa.Permissions]. It fails if those would lock the client out. With Adopt, the cluster may have ACLs,
// and keeps them too. If the point's were not enforced and the newest point's are, those are restored instead.
//
// If the brokers authorize the client, it needs [samsa.OpOperate] and [samsa.OpDescribe]. With ACLs, it needs
// Alter on the cluster and Describe on every topic.
//
// A restore that leaves the permissions alone warns if its topics are now unprotected. Without Adopt, a
// whole restore into an empty cluster with ACLs fails if only the archive's are enforced.
//
// Partitions that were added after the point come back empty, so that their offsets are not reused,
// except with [NoGap]. Leader epochs are not restored. A restored group with StartLatest still reads
// all of a topic that is younger than the group.
//
// # How it works
//
// A restore goes through the leaders of a running cluster, so it works for any number of brokers. Each of its requests is
// idempotent and needs OpOperate.
//
//  1. The controller creates each topic with its old ID and a mark. The metadata keeps the ID for good, because an absent
//     broker may still have a deleted topic's replicas.
//  2. Leaders append the batches at their old offsets, with the current leader epoch, and cover holes with batches that
//     have no records. They verify checksums, but do not decode the records, which their first leader has validated.
//     Followers replicate as usual.
//  3. Coordinators store the groups' commits, even if a group has members.
//  4. One metadata entry removes the mark from all topics.
//
// While a topic is marked:
//
//   - Producers, readers, ordinary commits and CreateTopic wait. Groups get none of its partitions, and keep consuming
//     their other topics.
//   - Kafka clients do not see it in the list of topics, and get LEADER_NOT_AVAILABLE if they name it.
//   - Its durability is Synced, whatever its setting.
//   - Retention and compaction do not apply. A full in-memory broker applies RetentionBytes, and fails the restore if
//     that is not enough.
//   - AddPartitions is refused. The topic can be altered, reassigned and deleted.
func Restore(ctx context.Context, client *samsa.Client, store Store, cfg RestoreConfig) (Report, error) {
	r, err := routerOf(client, store)
	if err != nil {
		return Report{}, err
	}
	if err := cfg.validate(); err != nil {
		return Report{}, fmt.Errorf("backup: %w", err)
	}
	s, err := survey(ctx, r, store)
	if err != nil {
		return Report{}, wrap("restore from", store, err)
	}
	report, err := s.restore(ctx, cfg)
	return report, wrap("restore from", store, err)
}
