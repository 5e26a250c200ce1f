// Package limits (engine internals) bounds the state that clients can make a broker or a service keep in memory. It has the
// defaults, the weight of each object, and the rule for admission. It does no I/O and reads no clock.
//
// Only a request that adds state is ever refused. State that arrives by replay, replication, failover or
// a restore is counted unconditionally, so usage may exceed a limit.
//
// A group that already has committed offsets may exceed MaxMembers and MaxOffsets by an eighth, or by 4 if that is more.
// A broker's own client may exceed the limits on groups, members, offsets and transactional IDs by a quarter, or by 8 if
// that is more. The topics that Samsa creates for handlers have the same margin above MaxPartitions.
package limits

import (
	"math"

	"github.com/samsalog/samsa/partition"
)

// A Kind is a limited resource.
type Kind int

// The kinds.
const (
	Partitions Kind = iota
	Groups
	Members
	Offsets
	TransactionalIDs // that applications have named

	// Transactions is the state that soon expires by itself: generated IDs, participants and the serials of
	// markers. It is separate so that named IDs, which last a week, cannot crowd out the work of others.
	Transactions

	CommitBytes // of one request, so it has no usage
	kindCount
)

// Amounts has a limit or a usage for each Kind.
type Amounts [kindCount]int64

// Unlimited is the limit that stands for none. It leaves space for arithmetic.
const Unlimited = math.MaxInt64 >> 16

// kinds describes each Kind. With all defaults reached at once, the live heap is about 60% of the memory.
var kinds = [kindCount]struct {
	name, field, flag string
	code              partition.Code
	unitBytes         int64 // an object counts once more for each unitBytes of variable data
	memoryPerUnit     int64 // the default is the available memory divided by this
	maxDefault        int64
}{
	Partitions:       {"partitions", "MaxPartitions", "max-partitions", partition.TooManyPartitions, 8 << 10, 24 << 10, 500_000},
	Groups:           {"groups", "MaxGroups", "max-groups", partition.TooManyGroups, 2 << 10, 64 << 10, Unlimited},
	Members:          {"members", "MaxMembers", "max-members", partition.TooManyMembers, 4 << 10, 128 << 10, Unlimited},
	Offsets:          {"offsets", "MaxOffsets", "max-offsets", partition.TooManyOffsets, 128, 4 << 10, Unlimited},
	TransactionalIDs: {"transactional_ids", "MaxTransactionalIDs", "max-transactional-ids", partition.TooManyTransactions, 1 << 10, 64 << 10, Unlimited},
	Transactions:     {"transactions", "MaxTransactionalIDs", "max-transactional-ids", partition.TooManyTransactions, 1 << 10, 32 << 10, Unlimited},
	CommitBytes:      {"commit_bytes", "MaxCommitBytes", "max-commit-bytes", partition.CommitTooLarge, 1, 32, partition.LargestBatch},
}

// String returns the stable name that statuses and metrics use.
func (k Kind) String() string { return kinds[k].name }

// Setting names the field and the flag that set the limit.
func (k Kind) Setting() string { return "Config." + kinds[k].field + " (-" + kinds[k].flag + ")" }

// Weight returns how many objects the given bytes of variable data count as, in addition to their owner.
func (k Kind) Weight(bytes int) int64 { return int64(bytes) / kinds[k].unitBytes }

// Resolve returns the limits of a process with the given bytes of memory. In configured, zero selects the
// default, and a negative value means no limit. The setting for TransactionalIDs can only raise Transactions.
func Resolve(configured Amounts, memory int64) (limits Amounts) {
	for k, n := range configured {
		limits[k] = resolve(n, min(max(memory, minMemory)/kinds[k].memoryPerUnit, kinds[k].maxDefault))
	}
	limits[Transactions] = max(limits[Transactions], limits[TransactionalIDs])
	return limits
}

func resolve(configured, byDefault int64) int64 {
	switch {
	case configured < 0:
		return Unlimited
	case configured == 0:
		return byDefault
	}
	return min(configured, Unlimited)
}

// minMemory is assumed if less is reported. GOMEMLIMIT is a soft limit, and may be far below actual use.
const minMemory = 64 << 20

// A Priority says how far a request may exceed a limit. Each step adds an eighth, so that a client that
// has filled a limit does not stop the applications that were there before.
type Priority int64

// The priorities.
const (
	Ordinary    Priority = iota
	Established          // existing groups and members
	Host                 // the brokers' own clients, and the topics that Samsa creates for handlers
)

// minReserve keeps the reserve of a very low limit useful.
const minReserve = 4

func (p Priority) ceiling(limit int64) int64 { return limit + int64(p)*max(limit/8, minReserve) }

// A Status is a broker's usage of one limit.
type Status struct {
	Name      string // see Kind.String
	Used, Max int64  // Max is -1 for no limit
}

func newStatus(k Kind, used, limit int64) Status {
	if limit == Unlimited {
		limit = -1
	}
	return Status{k.String(), used, limit}
}
