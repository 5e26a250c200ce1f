package handlercommit

import (
	"regexp"
	"strings"

	"github.com/samsalog/samsa/log"
)

// handlerStart matches the beginning of all that a handler writes: a prefix, and then base64 text or line breaks
// of which the commit's time alone takes eight. Names such as "h264" or "h1.example.com" do not match.
var handlerStart = regexp.MustCompile(`^h[12][A-Za-z0-9+/\r\n]{8}`)

// HasPrefix reports whether metadata begins like that of a handler.
func HasPrefix(metadata string) bool {
	return strings.HasPrefix(metadata, plainPrefix) || strings.HasPrefix(metadata, jobsOmittedPrefix)
}

// HasReadAhead reports whether a handler has read beyond its committed offset. It needs only the first
// number of the metadata, so the rest may be malformed.
func HasReadAhead(metadata string) bool {
	parts, _ := split(metadata)
	return len(parts.numbers) > 0 && parts.numbers[0] != 0
}

// FirstNeededOffset returns the first offset of a partition that the author of a commit still needs.
// A handler's commit stays behind the jobs that have a copy in its wait topic, but those count only if
// that topic has been lost. waitTopicID is its present ID, or zero.
func FirstNeededOffset(metadata string, committed log.Offset, waitTopicID [16]byte) log.Offset {
	return FirstNeededOffsetFunc(metadata, committed, func(fingerprint uint32) bool { return fingerprint == Fingerprint(waitTopicID) })
}

// FirstNeededOffsetFunc is like [FirstNeededOffset], for a caller that may not know the wait topic's ID.
// waitTopicExists gets the [Fingerprint] of the topic that has the jobs.
func FirstNeededOffsetFunc(metadata string, committed log.Offset, waitTopicExists func(fingerprint uint32) bool) log.Offset {
	s, ok := Parse(metadata, committed)
	if !ok || s.Checkpoint == nil || !waitTopicExists(s.Checkpoint.Log) {
		return committed
	}
	return s.WithoutJobs().FirstUnfinishedOffset()
}

// CountUnfinished returns the number of records that a handler has read and not finished, with the jobs
// in its wait log. It is 0 for the metadata of any other program. ok is false if the number is unknown,
// because the metadata is a handler's, but is malformed.
func CountUnfinished(metadata string, from log.Offset) (count int, ok bool) {
	s, ok := Parse(metadata, from)
	if !ok {
		return 0, !handlerStart.MatchString(metadata)
	}
	if c := s.Checkpoint; c != nil {
		return len(s.WithoutJobs().Unfinished) + c.Waiting + c.Scheduled, true
	}
	if parts, _ := split(metadata); parts.checkpoint != "" { // Parse has omitted it
		return 0, false
	}
	return len(s.Unfinished), true
}
