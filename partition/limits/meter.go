package limits

import (
	"sync"

	"github.com/samsalog/samsa/partition"
)

// A Meter adds up the usage of all coordinators of one broker. It is safe for concurrent use. A nil Meter
// has no limits.
type Meter struct {
	full      Amounts
	onRefusal func(k Kind, limit int64)

	mu     sync.Mutex
	limits Amounts // the broker's share of full
	used   Amounts
}

// NewMeter returns a meter for the result of [Resolve]. It calls onRefusal for each refused request.
func NewMeter(limits Amounts, onRefusal func(k Kind, limit int64)) *Meter {
	return &Meter{full: limits, limits: limits, onRefusal: onRefusal}
}

// SetShare scales the limits for a broker that leads only some of its replicas of the offsets topic, because
// a failover can give it the coordinators of all. The share is at least a third, so that one large group fits.
func (m *Meter) SetShare(led, hosted int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limits = m.full
	for k := Groups; k <= Transactions; k++ {
		if full := m.full[k]; full != Unlimited && hosted > 0 {
			m.limits[k] = max(full*int64(led)/int64(hosted), (full+2)/3)
		}
	}
}

// UnderPressure reports whether dispensable state of a kind should expire early. That starts well below
// the usage at which health warns.
func (m *Meter) UnderPressure(k Kind) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return 3*m.used[k] >= 2*m.limits[k]
}

// Reached reports whether the limit of a kind refuses ordinary requests.
func (m *Meter) Reached(k Kind) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used[k] >= m.limits[k]
}

// Statuses returns the usage of each limit, given that of Partitions.
func (m *Meter) Statuses(partitions int64) []Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := []Status{newStatus(Partitions, partitions, m.limits[Partitions])}
	for k := Groups; k <= Transactions; k++ {
		all = append(all, newStatus(k, m.used[k], m.limits[k]))
	}
	return all
}

// reserve adds the positive amounts of growth to the usage and to held, or returns the first exceeded limit.
func (m *Meter) reserve(held *Amounts, growth Amounts, p Priority) (exceeded Kind, limit int64, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if growth[CommitBytes] > m.limits[CommitBytes] {
		return CommitBytes, m.limits[CommitBytes], false
	}
	for k := range CommitBytes {
		if growth[k] > 0 && m.used[k]+growth[k] > p.ceiling(m.limits[k]) {
			return k, m.limits[k], false
		}
	}
	for k := range CommitBytes {
		m.used[k] += max(growth[k], 0)
		held[k] += max(growth[k], 0)
	}
	return 0, 0, true
}

// An Account is the usage of one group or transactional ID. The zero Account has no limits. It is not safe
// for concurrent use.
type Account struct {
	meter *Meter
	held  Amounts
}

// NewAccount returns an empty account.
func (m *Meter) NewAccount() Account { return Account{meter: m} }

// Reserve admits a request that adds growth, or returns the code of the limit that it would exceed. The
// reservation lasts until the next Set, so concurrent requests cannot exceed a limit together.
func (a *Account) Reserve(growth Amounts, p Priority) partition.Code {
	if a.meter == nil {
		return partition.OK
	}
	k, limit, ok := a.meter.reserve(&a.held, growth, p)
	if ok {
		return partition.OK
	}
	a.meter.onRefusal(k, limit)
	return kinds[k].code
}

// Dominates reports whether the account holds over half of a limit, and so is the likely cause if that is reached.
func (a *Account) Dominates(k Kind) bool {
	if a.meter == nil {
		return false
	}
	a.meter.mu.Lock()
	defer a.meter.mu.Unlock()
	return a.held[k] > a.meter.limits[k]/2
}

// Set records the actual usage, whatever the limits.
func (a *Account) Set(usage Amounts) {
	if a.meter == nil || usage == a.held {
		return
	}
	a.meter.mu.Lock()
	defer a.meter.mu.Unlock()
	for k := range usage {
		a.meter.used[k] += usage[k] - a.held[k]
	}
	a.held = usage
}

// Close releases the usage, and detaches the account from its meter.
func (a *Account) Close() {
	a.Set(Amounts{})
	a.meter = nil
}
