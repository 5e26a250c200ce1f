package offsets

import "time"

// DeletedTopicRetention is how long a commit is kept, counted from its timestamp, if its topic no
// longer exists. It is not dropped immediately because a coordinator with stale metadata may simply
// not know the topic yet.
const DeletedTopicRetention = 7 * 24 * time.Hour

// Expired returns the sorted keys of the commits that have expired at now, and the earliest expiry
// time among the remaining commits, or zero if none will expire. The expiry function returns a
// commit's expiry time, or zero if the commit never expires.
func (t *Table) Expired(now time.Time, expiry func(Key, Commit) time.Time) (due []Key, next time.Time) {
	for _, k := range t.Keys() {
		at := expiry(k, t.commits[k])
		switch {
		case at.IsZero():
		case !now.Before(at):
			due = append(due, k)
		case next.IsZero() || at.Before(next):
			next = at
		}
	}
	return due, next
}
