package callback

import "context"

// A Commit is the offset that a member of a group has committed for a partition, or the zero value
// if there is none.
type Commit struct {
	Offset   int64
	Metadata string

	// WithoutEpoch is the offset of a commit that was made without metadata and epoch. That is a
	// reset, or the commit of some Kafka clients. The other fields are then zero.
	WithoutEpoch int64
}

type commitsKey struct{}

// WithCommits passes the commits of the partitions to a method of ExternalOffsets, in their order.
func WithCommits(ctx context.Context, commits []Commit) context.Context {
	return context.WithValue(ctx, commitsKey{}, commits)
}

// Commits returns the commits of [WithCommits], or nil.
func Commits(ctx context.Context) []Commit {
	commits, _ := ctx.Value(commitsKey{}).([]Commit)
	return commits
}
