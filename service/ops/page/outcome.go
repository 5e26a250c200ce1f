package page

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/jobs"
)

// An outcome says what an action has done. It travels in the address of the view that follows, so that every
// instance can show it. It has only codes and numbers, so a link cannot put text on the page.
type outcome struct {
	Code     string    // selects the message; empty if nothing is known to have been done
	Numbers  [3]int64  // of that message
	KeptIDs  bool      // the ID of a discarded job stays in use
	Repeated bool      // the form had already been submitted
	At       time.Time // of the action, to the second; zero if the address lacks it

	Error     errorClass // empty after a success
	FailureID string     // known only to the instance that has performed the action
}

// An errorClass says whether a failed action may still have had an effect.
type errorClass string

const (
	refused     errorClass = "refused"
	unconfirmed errorClass = "unconfirmed"
)

// An unconfirmedError marks the failure of an action that may have taken effect.
type unconfirmedError struct{ cause error }

const (
	failedText      = "The action has failed."
	unconfirmedText = "The action was not confirmed, and may have taken effect. Check that before you repeat it."
)

func (e unconfirmedError) Error() string { return unconfirmedText + " The cause: " + e.cause.Error() }

func (e unconfirmedError) Unwrap() error { return e.cause }

func classify(err error) errorClass {
	if _, ok := errors.AsType[unconfirmedError](err); ok || errors.Is(err, samsa.ErrOutcomeUnknown) || errors.Is(err, jobs.ErrPauseUnconfirmed) {
		return unconfirmed
	}
	return refused
}

// These are the query parameters of an outcome.
const (
	codeParam     = "outcome"
	numberParam   = "n"
	keptIDsParam  = "kept-ids"
	repeatedParam = "repeated"
	errorParam    = "error"
	failureParam  = "failure"
	timeParam     = "at"
)

// addTo adds the outcome to the query of a view.
func (o outcome) addTo(q query) {
	for param, value := range map[string]string{codeParam: o.Code, errorParam: string(o.Error), failureParam: o.FailureID} {
		if value != "" {
			q.Set(param, value)
		}
	}
	for param, isSet := range map[string]bool{keptIDsParam: o.KeptIDs, repeatedParam: o.Repeated} {
		if isSet {
			q.Set(param, "1")
		}
	}
	if !o.At.IsZero() {
		q.Set(timeParam, strconv.FormatInt(o.At.Unix(), 10))
	}
	if o.Numbers != [3]int64{} {
		for _, n := range o.Numbers {
			q.Add(numberParam, strconv.FormatInt(n, 10))
		}
	}
}

func parseOutcome(q query) outcome {
	o := outcome{
		Code: q.Get(codeParam), KeptIDs: q.Has(keptIDsParam), Repeated: q.Has(repeatedParam),
		Error: errorClass(q.Get(errorParam)), FailureID: q.Get(failureParam),
	}
	if seconds := formNumber(q, timeParam); seconds > 0 {
		o.At = time.Unix(seconds, 0)
	}
	numbers := q[numberParam]
	for i := range min(len(numbers), len(o.Numbers)) {
		o.Numbers[i], _ = strconv.ParseInt(numbers[i], 10, 64) // only an edited address has other text
	}
	return o
}

// withoutOutcome returns a copy of q for a link, which must not show the outcome again.
func withoutOutcome(q query) query {
	q = maps.Clone(q)
	for _, param := range []string{codeParam, numberParam, keptIDsParam, repeatedParam, errorParam, failureParam, timeParam} {
		q.Del(param)
	}
	return q
}

const listMayLag = " The list may take a few seconds to follow."

// fixedMessages has the messages without numbers, by code.
var fixedMessages = map[string]badge{
	string(DeleteGroup):      {"The group and its offsets are deleted.", toneGood},
	string(EvictMember):      {"The member is evicted, and its partitions go to the others.", toneGood},
	string(PauseGroup):       {"The group was paused.", toneGood},
	string(ResumeGroup):      {"The group was resumed.", toneGood},
	string(AbortTransaction): {"The transaction is aborted.", toneGood},
	string(RunCron):          {"A run was requested. It starts as soon as no other one is in progress.", toneGood},

	"unknown-job":            {"Nothing has changed: the job has already finished, or been canceled or sent back." + listMayLag, toneWarn},
	"run-job":                {"The job is due now. It runs as soon as its key and a worker are free." + listMayLag, toneGood},
	"run-job-late":           {"Too late: the job is already running." + listMayLag, toneWarn},
	"run-job-shared":         {"The job is due now, for all groups of its topic." + listMayLag, toneGood},
	"run-job-shared-late":    {"Too late: the job had already entered its topic." + listMayLag, toneWarn},
	"cancel-job":             {"The job was canceled in time." + listMayLag, toneGood},
	"cancel-job-late":        {"Too late: the job had already started. It will not be retried, but may have had effects." + listMayLag, toneWarn},
	"cancel-job-shared":      {"The job was canceled in time, for all groups of its topic." + listMayLag, toneGood},
	"cancel-job-shared-late": {"Too late: the job had already entered its topic. If it is still listed, you can cancel it for this group." + listMayLag, toneWarn},
}

// message describes the completed part of the action. It is empty for an unknown code.
func (o outcome) message() badge {
	n := o.Numbers
	switch o.Code {
	case string(SendBack):
		return deadLettersMessage("Sent back", n[0], n[1])
	case string(Drop):
		return deadLettersMessage("Dropped", n[0], n[1])
	case string(SendRecord):
		return badge{fmt.Sprintf("The record is stored in partition %d, at offset %d.", n[0], n[1]), toneGood}
	case string(MoveLeader):
		return badge{fmt.Sprintf("Broker %d now leads partition %d.", n[1], n[0]), toneGood}
	case string(ResetGroup):
		return badge{fmt.Sprintf("The group is reset in %s. %s", plural(n[0], "partition"), describeReset(n[1], n[2], false)), toneGood}
	case boundedResetCode:
		return badge{fmt.Sprintf("The group is reset in %s. %s", plural(n[0], "partition"), describeReset(n[1], n[2], true)), toneGood}
	}
	return fixedMessages[o.Code]
}

func deadLettersMessage(verb string, done, gone int64) badge {
	const reason = "already gone: dropped or sent back elsewhere."
	text := fmt.Sprintf("%s %s.", verb, plural(done, "dead letter"))
	switch {
	case gone == 0:
		return badge{text, toneGood}
	case done == 0:
		text = "Nothing has changed."
	}
	if gone == 1 {
		return badge{text + " 1 dead letter was " + reason, toneWarn}
	}
	return badge{text + " " + plural(gone, "dead letter") + " were " + reason, toneWarn}
}

// An outcomeView is an outcome prepared for display.
type outcomeView struct {
	outcome
	Message      badge
	AwaitsResume bool // the action has made jobs due in a group that is paused now
	Failure      string
	Input        query // the fields of the form that has failed, if this instance remembers them
	status       int   // of that failure, or 0
}

// viewOutcome returns the outcome in the address of r. A refresh has none, because it does not update it.
func (p *server) viewOutcome(r *http.Request) (v outcomeView) {
	if r.Method == http.MethodPost || r.Header.Get(refreshHeader) != "" {
		return v
	}
	v.outcome = parseOutcome(r.URL.Query())
	v.Message = v.message()
	if slices.Contains([]string{string(RunJob), "run-job-shared", string(RunCron), string(SendBack)}, v.Code) {
		q := r.URL.Query()
		v.AwaitsResume = topics.IsPaused(unexported.Router(p.Client).View, cmp.Or(q.Get("jobs"), q.Get("letters"), q.Get("group")))
	}
	const elsewhere = " Its cause and your input are unknown here, because another instance of this page has handled it, or this one has forgotten it."
	switch f, ok := p.submissions.failures.get(v.FailureID); {
	case ok:
		v.Failure = f.message
		if v.Error == refused {
			v.Failure = failedText + " " + f.message
		}
		v.status = f.status
		v.Input, _ = url.ParseQuery(f.input) // it is the result of Encode
	case v.Error == refused:
		v.Failure = failedText + elsewhere
	case v.Error == unconfirmed:
		v.Failure = unconfirmedText + elsewhere
	}
	return v
}

// Failed reports whether the view has the input of a failed action of the given kind.
func (v outcomeView) Failed(kind Kind) bool { return v.Input.Get("action") == string(kind) }
