package kafka

import "strings"

// maxLoggedWarnings bounds the memory of shouldWarn.
const maxLoggedWarnings = 1000

// shouldWarn returns true the first time that it is called with these arguments, which identify a
// warning and its subject. After maxLoggedWarnings distinct warnings, it always returns false.
func (l *Listener) shouldWarn(subject ...string) bool {
	key := strings.Join(subject, "\x00")
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loggedWarnings[key] || len(l.loggedWarnings) >= maxLoggedWarnings {
		return false
	}
	l.loggedWarnings[key] = true
	return true
}
