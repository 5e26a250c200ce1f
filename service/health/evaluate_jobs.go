package health

import (
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/textfmt"
)

// evaluateJobs reports jobs that are due and not delivered. A scheduler without members is healthy until
// it has work.
func (s *snapshot) evaluateJobs(j jobScheduler) {
	topic, g, summary := j.topic, j.group, j.summary
	var waited time.Duration
	if summary.Pending > 0 { // an owner that keeps committing is working through a backlog
		waited = s.Time.Sub(time.UnixMilli(max(summary.FirstDue, summary.Time)))
	}
	for _, b := range s.backlogs[g.Name] {
		if s.isStalled(b) {
			waited = max(waited, b.age)
		}
	}
	p := Problem{Kind: OverdueJobs, Topic: topic}
	switch {
	case j.err != nil:
		p.Kind, p.Message = Unchecked, fmt.Sprintf("The jobs of topic %s could not be checked: %v.", topic, j.err)
		p.Remedy = "Fix the other problems, and check again."
	case waited >= s.stallAfter && len(g.Members) == 0:
		p.Message = fmt.Sprintf("Jobs of topic %s have waited for %s, and no process delivers them.", topic, formatDuration(waited))
		p.Remedy = "Start the service. If it is running, look for the cause in its log."
		if s.underACLs {
			p.Remedy += fmt.Sprintf(" To let another App deliver them, run `samsa acl grant PRINCIPAL schedule %s`.", shellWord(topic))
		}
	case summary.Pending > 0 && summary.Paused != "":
		p.Message = fmt.Sprintf("Jobs cannot be delivered to topic %s: %q.", topic, summary.Paused)
		p.Remedy = s.remedyUnlessDiskFull("Fix that error.") + " The jobs are kept."
	case waited >= s.stallAfter:
		p.Message = fmt.Sprintf("Jobs of topic %s have waited for %s, and their scheduler makes no progress.", topic, formatDuration(waited))
		p.Remedy = s.remedyUnlessDiskFull(fmt.Sprintf("Find its process with `samsa group show %s`, and check the log and the clock there.", shellWord(g.Name)))
	case summary.Failed > 0:
		p.Message = fmt.Sprintf("Topic %s rejects %s, because its settings have changed.", topic, textfmt.Plural(int(summary.Failed), "job"))
		p.Remedy = "Undo the change with `samsa topic alter`, or cancel those jobs. They are retried at least hourly."
	default:
		return
	}
	s.add(p)
}
