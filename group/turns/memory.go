package turns

// maxReserves is the number of reserves that light partitions of very different lags may use at once.
const maxReserves = 4

// A Memory counts the bytes that a reader's partitions hold. The zero value is ready to use.
type Memory struct {
	total   int
	byClass [maxLagBits + 2]int
}

// A Claim is the part of one [Memory] that a partition holds. The zero value holds nothing.
type Claim struct{ class, bytes int }

// Total returns the sum of all claims.
func (m *Memory) Total() int { return m.total }

// Set replaces the claim of a partition.
func (m *Memory) Set(c *Claim, lag *Lag, bytes int) {
	m.total += bytes - c.bytes
	m.byClass[c.class] -= c.bytes
	*c = Claim{classOf(lag.peak), bytes}
	m.byClass[c.class] += bytes
}

// HasReserve reports whether a partition may get more memory although the total has reached limit. A light
// partition shares reserve bytes with all whose lag is not far above its own. So medium backlogs take
// neither the reserve from a live partition, nor all memory from the large backlogs.
func (m *Memory) HasReserve(lag *Lag, limit, reserve int) bool {
	if !lag.IsLight() || (m.total-limit)/maxReserves >= reserve {
		return false
	}
	last := classOf(lag.peak)
	if last+1 < classOf(lag.average.total/lag.average.partitions) { // otherwise the next class has backlogs
		last++
	}
	for _, held := range m.byClass[:last+1] {
		reserve -= held
	}
	return reserve > 0
}
