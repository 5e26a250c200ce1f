package pace

import "time"

const (
	// Longest is the maximum to which a request's timeout grows.
	Longest = 2 * time.Minute

	// OneBatch is the request size that fetches a single batch, because a broker always returns the
	// first batch in full.
	OneBatch = 1

	// minRequestBytes is the smallest request size other than OneBatch.
	minRequestBytes = 64 << 10
)

// A Pace tracks the size and timeout of the next request to one broker. Create it with [New]. It is
// not safe for concurrent use.
type Pace struct {
	maxRequestBytes     int           // request size on a healthy link
	baseTimeout         time.Duration // request timeout on a healthy link
	nextRequestBytes    int           // size of the next request
	nextRequestTimeout  time.Duration // timeout of the next request
	consecutiveTimeouts int           // number of consecutive timeouts
}

// New returns a Pace that assumes a healthy link, on which requests are for maxBytes and time out
// after timeout.
func New(maxBytes int, timeout time.Duration) Pace {
	return Pace{maxRequestBytes: maxBytes, baseTimeout: timeout, nextRequestBytes: maxBytes, nextRequestTimeout: timeout}
}

// Bytes returns the size of the next request.
func (p *Pace) Bytes() int { return p.nextRequestBytes }

// Limit returns the timeout of the next request, measured from sending it to the end of the
// response.
func (p *Pace) Limit() time.Duration { return p.nextRequestTimeout }

// Slow reports whether the link needs smaller requests or more time than a healthy one.
func (p *Pace) Slow() bool {
	return p.nextRequestBytes < p.maxRequestBytes || p.nextRequestTimeout > p.baseTimeout
}

// TimedOut records that a request timed out. Do not call it for requests that failed for other
// reasons.
func (p *Pace) TimedOut() {
	p.consecutiveTimeouts++
	switch {
	case p.consecutiveTimeouts == 1 && p.nextRequestBytes/2 >= minRequestBytes:
		p.nextRequestBytes /= 2
	case p.nextRequestBytes > OneBatch:
		p.nextRequestBytes = OneBatch
	default:
		// The timeout is capped because the response may simply have been lost, in which case a
		// long timeout only delays the retry.
		p.nextRequestTimeout = max(p.baseTimeout, min(2*p.nextRequestTimeout, Longest))
	}
}

// Arrived records a response with the given number of record bytes, and the time from sending the
// request to the end of the response. A response of less than half the requested size says nothing
// about larger ones, so it leaves the size and timeout unchanged. Any larger response counts as
// full, because responses contain only whole batches.
func (p *Pace) Arrived(bytes int, took time.Duration) {
	p.consecutiveTimeouts = 0
	switch {
	case 2*bytes < p.nextRequestBytes:
	case p.nextRequestTimeout > p.baseTimeout:
		p.nextRequestTimeout = max(p.baseTimeout, min(p.nextRequestTimeout, 4*took))
	case 2*took <= p.nextRequestTimeout:
		p.nextRequestBytes = min(p.maxRequestBytes, 2*max(p.nextRequestBytes, bytes, minRequestBytes/2))
	}
}
