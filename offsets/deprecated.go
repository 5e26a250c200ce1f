package offsets

import "github.com/samsalog/samsa/partition"

// AfterDeletion is how long a commit is kept if its topic no longer exists.
//
// Deprecated: Use [DeletedTopicRetention].
const AfterDeletion = DeletedTopicRetention

// Answer returns a group's commits for the given partitions.
//
// Deprecated: Use [Table.Lookup].
func (t *Table) Answer(group string, ids []partition.ID) []FetchAnswer { return t.Lookup(group, ids) }
