package backlog

// A Budget bounds the memory of all indexes of one member.
type Budget struct {
	MaxJobs      int // limit of ordered and due jobs, which take about 90 bytes each
	MaxScheduled int // limit of the other scheduled jobs in memory, which take 24 bytes each
	Partitions   int // number of partitions that share MaxScheduled

	reserveExhausted bool

	jobs, scheduled int // in use
	refused         int // the jobs that have a Shortage
}

// NewBudget returns a budget of about 100 MiB for ordered and due jobs, and 32 MiB for scheduled ones.
func NewBudget() *Budget { return &Budget{MaxJobs: 1_200_000, MaxScheduled: 1_400_000} }

// Used returns the number of jobs that the indexes hold.
func (b *Budget) Used() int { return b.jobs + b.scheduled }

// Excess returns the number of jobs beyond MaxJobs.
func Excess(b *Budget) int { return max(b.jobs-b.MaxJobs, 0) }

// SetReserveExhausted sets whether MaxJobs holds even while jobs have a [Shortage].
func SetReserveExhausted(b *Budget, exhausted bool) { b.reserveExhausted = exhausted }

func (b *Budget) fairShare() int { return max(b.MaxScheduled/max(b.Partitions, 1), 4) }

// scheduledLimit returns how many scheduled jobs the index may hold: its fair share, or else what the
// others leave. They do not give anything back, so all together can reach twice MaxScheduled.
func (x *Index) scheduledLimit() int {
	return max(x.budget.fairShare(), x.budget.MaxScheduled-x.budget.scheduled+x.schedule.charged)
}

func (x *Index) charge(scheduled int) {
	x.budget.scheduled += scheduled - x.schedule.charged
	x.schedule.charged = scheduled
}

// chargeSchedule updates the budget, unless a scan has reserved its part.
func (x *Index) chargeSchedule() {
	if !x.schedule.scanning {
		x.charge(len(x.schedule.heap))
	}
}

// HalfFull reports whether ordered and due jobs have used half of their budget.
func (x *Index) HalfFull() bool { return x.budget.jobs >= x.budget.MaxJobs/2 }

// Full reports whether the index may get no more ordered or due jobs. Every partition may have a
// thousandth of the budget, so that one cannot stop all others. While jobs wait at a limit, all may also use the
// reserve.
func (x *Index) Full() bool {
	if x.budget.refused > 0 && !x.budget.reserveExhausted {
		return false
	}
	return x.budget.jobs >= x.budget.MaxJobs && x.jobs > x.budget.MaxJobs/1000
}
