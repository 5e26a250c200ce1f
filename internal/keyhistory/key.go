package keyhistory

import "github.com/samsalog/samsa/partition"

// ErrMissingKey rejects a record without a key. It matches [partition.MissingKey], whose own text names only compaction.
var ErrMissingKey error = missingKeyError{}

type missingKeyError struct{}

func (missingKeyError) Error() string {
	return "a topic with KeyHistory needs a key in each record: set the record's Key"
}

func (missingKeyError) Unwrap() error { return partition.MissingKey }

// CheckKey implements rule H1 for a record in partition p of a topic. The error is [ErrMissingKey] or
// [partition.WrongPartition].
func CheckKey(key []byte, hash partition.KeyHash, p partition.PartitionID, partitions int) error {
	if key == nil {
		return ErrMissingKey
	}
	if home, _ := hash.Partition(key, partitions); home != p {
		return partition.WrongPartition
	}
	return nil
}
