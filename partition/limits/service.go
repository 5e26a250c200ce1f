package limits

import "github.com/samsalog/samsa/partition"

// A ServiceLimit bounds an index that an application keeps in memory, whether or not it has a broker.
type ServiceLimit struct {
	Name          string // stable, for statuses and metrics
	Setting       string
	memoryPerUnit int64
}

// The limits of services. At its default, each index takes up to a quarter of the memory.
var (
	JobIDs    = ServiceLimit{"job_ids", "service.Config.MaxJobIDs (or SAMSA_MAX_JOB_IDS in its Env)", 512}
	StateKeys = ServiceLimit{"state_keys", "Config.MaxStateKeys (or SAMSA_MAX_STATE_KEYS in an App's Env)", 4 * StateKeyBytes}
)

// StateKeyBytes is the memory that counts as one key of a state.
const StateKeyBytes = 64

// Resolve is like the function [Resolve], for one limit.
func (l ServiceLimit) Resolve(configured int, memory int64) int64 {
	return resolve(int64(configured), max(memory, minMemory)/l.memoryPerUnit)
}

// ConsumerBufferBytes is the full size of a consumer's fetch buffer. Its other limits on memory are
// multiples of that buffer's size.
const ConsumerBufferBytes = 8 << 20

// IsNear reports whether a usage deserves a warning. A limit that is not positive means none.
func IsNear(used, limit int64) bool { return limit > 0 && 100*used >= 80*limit }

// Scale returns the size of a buffer or cache that has its full size if each of its sharers has a GiB of
// memory. It is at least a 64th of that.
func Scale(full int, memory, sharers int64) int {
	const fullSizeMemory = 1 << 30
	if memory >= sharers*fullSizeMemory {
		return full
	}
	return int(int64(full) * max(max(memory, minMemory)/sharers, fullSizeMemory/64) / fullSizeMemory)
}

// Exceeded is an error that matches [partition.LimitExceeded], whose own text blames the broker.
type Exceeded string

func (e Exceeded) Error() string { return string(e) }

// Is implements the matching.
func (Exceeded) Is(target error) bool { return target == partition.LimitExceeded }
