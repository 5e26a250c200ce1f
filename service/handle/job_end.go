package handle

import (
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// If a job's ID is in use until this group has ended it, the member reports that end to the topic's scheduler. The
// report is output of the attempt, so it takes effect exactly when the commit says that the job is finished.

// prepareReport postpones an attempt whose end the member could not report. For any other, it returns ok == false.
func (w *workers) prepareReport(s *partitionState, it *window.Item) (res attemptResult, ok bool) {
	if !w.reporter.Needs(&it.Record) {
		return res, false
	}
	err := w.reporter.Prepare(s.ctx, unexported.Router(w.client))
	if err == nil {
		err = w.grants().Explain(w.outputCommitter.awaitTransactor(s.ctx))
	}
	switch {
	case err == nil:
		return res, false
	case denial.Is(err):
		w.outbox.pauseForDenial(err)
	}
	return resultOf(Later(deniedRecordDelay, err)), true
}

// reportEnd precedes the window's record of a finished job. The caller must hold the monitor.
func (w *workers) reportEnd(s *partitionState, it *window.Item, status jobtable.Status) {
	if !w.reporter.Needs(&it.Record) || !w.outputCommitter.hasTransactor() {
		return
	}
	report, ok := w.reporter.Report(unexported.Router(w.client), &it.Record, status)
	if ok && w.outbox.accept(noOutput, attempt{partition: s}) {
		w.outbox.addReport(report)
	}
}
