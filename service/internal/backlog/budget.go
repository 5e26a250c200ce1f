package backlog

// A Budget bounds the memory of all indexes of one member.
type Budget struct {
	MaxJobs      int // limit of ordered and due jobs, which take about 90 bytes each
	MaxScheduled int // limit of the other scheduled jobs in memory, which take 24 bytes each
	Partitions   int // number of partitions that share MaxScheduled equally

	jobs int
}

// NewBudget returns a budget of about 100 MiB for ordered and due jobs, and 32 MiB for scheduled ones.
func NewBudget() *Budget { return &Budget{MaxJobs: 1_200_000, MaxScheduled: 1_400_000} }

func (b *Budget) scheduledLimit() int {
	return max(b.MaxScheduled/min(max(b.Partitions, 1), 100), 4)
}

// Full reports whether the index may get no more ordered or due jobs. Every partition may have a
// thousandth of the budget, so that one cannot stop all others.
func (x *Index) Full() bool {
	return x.budget.jobs >= x.budget.MaxJobs && x.jobs > x.budget.MaxJobs/1000
}
