// Package loglimit limits repeated log messages: the first one passes, and then one per interval.
package loglimit

import (
	"maps"
	"sync"
	"time"
)

// A Limiter limits one message. The zero value is ready to use. It is safe for concurrent use.
type Limiter struct {
	mu         sync.Mutex // guards the fields below
	next       time.Time
	suppressed int
}

// Allow reports whether to log the message.
func (l *Limiter) Allow(interval time.Duration) bool {
	_, ok := l.Count(interval)
	return ok
}

// Count is like [Limiter.Allow], and also returns how many messages were suppressed since the last one.
func (l *Limiter) Count(interval time.Duration) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.next) {
		l.suppressed++
		return 0, false
	}
	l.next = now.Add(interval)
	suppressed, l.suppressed = l.suppressed, 0
	return suppressed, true
}

// Reset lets the next message pass, because it is about a new problem.
func (l *Limiter) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next, l.suppressed = time.Time{}, 0
}

// maxKeys bounds the memory of a [ByKey]. With more than half as many keys in one interval, a message may be repeated sooner.
const maxKeys = 4096

// A ByKey limits one message for each key. The zero value is ready to use. It is safe for concurrent use.
type ByKey[K comparable] struct {
	mu   sync.Mutex // guards next
	next map[K]time.Time
}

// Allow reports whether to log the message for a key.
func (l *ByKey[K]) Allow(key K, interval time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.next[key]) {
		return false
	}
	if l.next == nil {
		l.next = make(map[K]time.Time)
	}
	if len(l.next) >= maxKeys {
		maps.DeleteFunc(l.next, func(_ K, next time.Time) bool { return !now.Before(next) })
		if len(l.next) > maxKeys/2 { // otherwise each call could scan all keys
			clear(l.next)
		}
	}
	l.next[key] = now.Add(interval)
	return true
}
