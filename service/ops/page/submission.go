package page

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
)

const (
	// tokenField is the hidden field that identifies one rendering of a form.
	tokenField = "token"

	maxUsedTokens   = 10_000
	maxFailureBytes = 16 << 20
	minFailureBytes = 1 << 10 // charged for each failure, in addition to its texts
)

// A submission is the first use of a token.
type submission struct {
	digest  [sha256.Size]byte // of the form
	done    chan struct{}     // closed once outcome is set
	outcome outcome
}

// A failure has the parts of an outcome that must stay out of the address.
type failure struct {
	message string
	status  int
	input   string // the encoded form
}

// submissions remembers the latest forms that were posted to this instance. It is safe for concurrent use.
type submissions struct {
	byToken  boundedMap[[sha256.Size]byte, *submission]
	failures boundedMap[string, failure]
}

func newSubmissions() *submissions {
	s := new(submissions)
	s.byToken.limit = maxUsedTokens
	s.failures.limit = maxFailureBytes
	return s
}

// once calls act unless the form's token has been used. A repetition waits for the outcome of the first
// submission. Unknown tokens are accepted, because another instance may have rendered the form.
func (s *submissions) once(form query, act func() outcome) outcome {
	token := form.Get(tokenField)
	if token == "" {
		return act()
	}
	own := &submission{digest: sha256.Sum256([]byte(form.Encode())), done: make(chan struct{}), outcome: outcome{Error: unconfirmed}}
	first := s.byToken.add(sha256.Sum256([]byte(token)), own, 1)
	switch {
	case first == own:
		defer close(own.done) // also if Allow panics
		own.outcome = act()
		return own.outcome
	case first.digest != own.digest:
		return s.fail(form, outcome{}, inputError("This form was already submitted with other input, so nothing was done now. To act on this input too, submit it again."))
	}
	<-first.done
	repeated := first.outcome
	repeated.Repeated = true
	return repeated
}

// fail adds err to an outcome, and remembers its text and the visitor's input.
func (s *submissions) fail(form query, o outcome, err error) outcome {
	f := failure{message: err.Error(), status: httpStatus(err), input: form.Encode()}
	o.Error = classify(err)
	o.FailureID = rand.Text()
	s.failures.add(o.FailureID, f, minFailureBytes+len(f.message)+len(f.input))
	return o
}

// A boundedMap evicts its oldest entries while their total cost exceeds the limit, but always keeps the
// newest. It is safe for concurrent use.
type boundedMap[K comparable, V any] struct {
	limit int

	mu      sync.Mutex // guards the fields below
	entries map[K]boundedEntry[V]
	order   []K
	cost    int
}

type boundedEntry[V any] struct {
	value V
	cost  int
}

func (m *boundedMap[K, V]) get(key K) (value V, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e, ok := m.entries[key]
	return e.value, ok
}

// add stores a value unless the key has one, and returns the value of the key.
func (m *boundedMap[K, V]) add(key K, value V, cost int) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e, ok := m.entries[key]; ok {
		return e.value
	}
	if m.entries == nil {
		m.entries = make(map[K]boundedEntry[V])
	}
	m.entries[key] = boundedEntry[V]{value, cost}
	m.order = append(m.order, key)
	m.cost += cost
	for m.cost > m.limit && len(m.order) > 1 {
		m.cost -= m.entries[m.order[0]].cost
		delete(m.entries, m.order[0])
		m.order = m.order[1:]
	}
	return value
}
