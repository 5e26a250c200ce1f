package keyhistory

import "github.com/samsalog/samsa/partition"

// ErrMissingKey rejects a record without a key. It matches [partition.MissingKey], whose own text names only compaction.
var ErrMissingKey error = missingKeyError{}

type missingKeyError struct{}

func (missingKeyError) Error() string {
	return "a topic with KeyHistory needs a key in each record: set the record's Key"
}

func (missingKeyError) Unwrap() error { return partition.MissingKey }

// ErrNoHistory rejects a call that needs KeyHistory on a topic without it.
var ErrNoHistory error = &partition.Error{
	Code: partition.InvalidTopic,
	Text: "the call needs a topic that was created with KeyHistory, on Samsa's own brokers",
}

// A Placement describes the keys that belong in one partition of a topic.
type Placement struct {
	Hash       partition.KeyHash
	Partition  partition.PartitionID
	Partitions int
}

// Check implements rule E1. The error is [ErrMissingKey] or [partition.WrongPartition].
func (p Placement) Check(key []byte) error {
	if key == nil {
		return ErrMissingKey
	}
	if home, _ := p.Hash.Partition(key, p.Partitions); home != p.Partition {
		return partition.WrongPartition
	}
	return nil
}
