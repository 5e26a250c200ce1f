package diagnostics

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/base/textfmt"
)

const (
	// CronConflictAfter is how long instances may define a job differently, as they do in a rolling deploy.
	CronConflictAfter = time.Hour

	// CronConflictRemedy says what to do about the result of [CronConflict].
	CronConflictRemedy = "give each service's job its own name, such as \"billing-cleanup\", without FormerGroup; if these are two versions of one service, finish the deploy"

	labelPrefix, labelSeparator = "cron ", " since "

	// maxLabelPartBytes keeps a label within the 249 bytes of a client name.
	maxLabelPartBytes = 100
)

// CronLabel returns the client name with which an instance joins its job's group. pkg is the import path of the
// package that has registered the job, which distinguishes services whose schedules are equal.
func CronLabel(schedule, pkg string, started time.Time) string {
	return fmt.Sprintf("%s'%s' in %s%s%s", labelPrefix, shorten(schedule), shorten(pkg), labelSeparator, started.UTC().Format(time.RFC3339))
}

// CronSchedule returns the schedule in a [CronLabel], or "" for another client name. A very long one is incomplete,
// and no longer valid.
func CronSchedule(client string) string {
	label, isLabel := strings.CutPrefix(client, labelPrefix+"'")
	if schedule, _, found := strings.Cut(label, "' in "); isLabel && found {
		return schedule
	}
	return ""
}

// shorten replaces the end of a long text with a checksum.
func shorten(text string) string {
	if len(text) <= maxLabelPartBytes {
		return text
	}
	return fmt.Sprintf("%s~%08x", textfmt.Truncate(text, maxLabelPartBytes-9), crc32.ChecksumIEEE([]byte(text)))
}

// CronConflict returns the sorted definitions of a job if several have been running for CronConflictAfter, and
// otherwise nil. clients has the client names of the group's members. Those that are no labels do not count.
func CronConflict(clients []string, now time.Time) (definitions []string) {
	for _, client := range clients {
		label, isLabel := strings.CutPrefix(client, labelPrefix)
		definition, since, _ := strings.Cut(label, labelSeparator)
		if started, err := time.Parse(time.RFC3339, since); isLabel && err == nil && now.Sub(started) >= CronConflictAfter {
			definitions = append(definitions, definition)
		}
	}
	slices.Sort(definitions)
	if definitions = slices.Compact(definitions); len(definitions) < 2 {
		return nil
	}
	return definitions
}
