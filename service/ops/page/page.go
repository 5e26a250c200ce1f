package page

import (
	"context"
	"errors"
	"html/template"
	"net/http"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// Config configures the handler that [New] returns. Client is required.
type Config struct {
	// Client is used for all access to the cluster. Obtain it from [samsa.Broker.Client] or
	// [samsa.Dial].
	Client *samsa.Client

	// Broker is the broker embedded in this process. The UI marks it in the table of brokers.
	//
	// Nil marks none.
	Broker *samsa.Broker

	// Handlers supplies the statistics of this process's handlers, including the partitions that
	// they have paused. Use the same Stats as in [handle.Config].
	//
	// Nil omits the statistics.
	Handlers *handle.Stats

	// Allow authorizes changes to the cluster. It is called with the visitor's request before each
	// action. If it returns an error, the action is not performed, and the view that follows
	// shows the error with status 403.
	//
	// Nil makes the UI read-only.
	Allow func(r *http.Request, a Action) error

	// EnableSend adds a form that sends a record to a topic. Allow must also permit each
	// [SendRecord] action. It is a separate setting because consumers cannot distinguish such a
	// record from the application's own.
	//
	// An empty key field means no key, and line breaks in the value are stored as LF.
	EnableSend bool

	// EnableJobActions adds buttons that run or cancel a job. Allow must also permit each [RunJob], [RunCron] and
	// [CancelJob] action. It is a separate setting because they can discard unfinished work, even that of
	// other groups, which an Allow function that ignores the Kind may not intend.
	//
	// Running a job ends its wait, but keeps the order of its key. Canceling a running job prevents
	// retries, and ends the context of a handler with a Timeout; it is reported as too late, because the
	// call may have had effects. A job that has entered its topic needs a running handler for either
	// action, unless it is dead.
	EnableJobActions bool

	// ShowRecords lets every visitor search the records that Client can read, and see their contents:
	// keys, values, headers, job IDs and the errors of handlers, which often quote them. Set it only
	// behind your own login.
	//
	// False shows only names, counts, offsets and times. Allow works either way.
	ShowRecords bool

	// EnablePause adds buttons that pause and resume a group's handlers; see [jobs.Pause]. Allow must also
	// permit each [PauseGroup] and [ResumeGroup] action. It is a separate setting because a pause stops a
	// service until someone resumes it, which an Allow function that ignores the Kind may not intend.
	EnablePause bool
}

// New returns an HTTP handler that serves the UI. The handler ignores the request path and does not
// need to be closed.
//
// The UI loads nothing from the internet. Its views refresh by JavaScript, and also work without it.
//
// The handler rejects cross-origin form submissions. Its own forms work behind a reverse proxy. Only
// over plain HTTP without JavaScript must the proxy pass on the browser's host and port, in Host,
// X-Forwarded-Host or Forwarded.
func New(cfg Config) http.Handler {
	p := &server{Config: cfg, templates: parseTemplates(), snapshots: snapshotCache{client: cfg.Client, showRecords: cfg.ShowRecords}}
	p.jobCounts = newQueryCache(maxCachedJobCounts, p.queryJobCounts)
	p.jobLists = newQueryCache(maxCachedJobLists, p.queryJobList)
	p.letters = newLetterIndexes(cfg.Client)
	p.submissions = newSubmissions()
	return p
}

type server struct {
	Config
	templates   *template.Template
	snapshots   snapshotCache
	jobCounts   *queryCache[string, jobs.Counts] // by group
	jobLists    *queryCache[jobQuery, jobList]
	letters     *letterIndexes
	submissions *submissions
}

// A view is the input of a page template.
type view struct {
	TemplateName    string // name of the template
	Title           string
	Topic           string // the topic whose tabs are shown, if any
	Group           string // the group of handlers whose tabs are shown, if any
	AutoRefresh     bool   // page.js reloads the view every 2 s
	Delayed         string // the time of the data, if the cluster is too slow to provide current data
	AllowChanges    bool   // show the forms that change the cluster
	AllowSend       bool   // link to the form that sends a record
	AllowJobActions bool   // show the forms that run or cancel a job
	AllowPause      bool   // show the forms that pause or resume a group
	ShowRecords     bool
	Outcome         outcomeView // of the visitor's action, if any
	Data            any
}

// These timeouts limit how long a request waits for the cluster.
const (
	requestTimeout     = 8 * time.Second
	deadLettersTimeout = 30 * time.Second // longer, because the first request reads all dead letters
	jobActionTimeout   = 30 * time.Second // a handler may have to search its wait topic
)

// refreshHeader marks the requests with which page.js keeps a view up to date.
const refreshHeader = "Samsa-Refresh"

func (p *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.Client == nil {
		http.Error(w, "page: Config has no Client; set it", http.StatusInternalServerError)
		return
	}
	q := r.URL.Query()
	timeout := requestTimeout
	if q.Has("letters") {
		timeout = deadLettersTimeout
	} else if q.Has("jobs") && r.Method == http.MethodPost {
		timeout = jobActionTimeout
	}
	ctx := cluster.WithoutRecoveryWait(r.Context())
	if r.Method == http.MethodPost { // a browser abandons the request at a second click, which then gets its outcome
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch {
	case r.Method == http.MethodPost:
		p.serveAction(ctx, w, r)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD, POST")
		http.Error(w, "use GET, HEAD or POST", http.StatusMethodNotAllowed)
	default:
		findRoute(q).serve(p, ctx, w, r)
	}
}

// httpStatus returns the HTTP status code for err.
func httpStatus(err error) int {
	var invalid inputError
	var forbidden forbiddenError
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, jobs.ErrPauseUnconfirmed):
		return http.StatusAccepted
	case errors.As(err, &forbidden), errors.Is(err, samsa.ErrDenied):
		return http.StatusForbidden
	case errors.Is(err, samsa.ErrGroupNotEmpty), errors.Is(err, samsa.ErrIneligible), errors.Is(err, samsa.ErrNoOpenTransaction), errors.Is(err, jobs.ErrNoHandler):
		return http.StatusConflict
	case errors.Is(err, samsa.ErrUnknownTopic), errors.Is(err, samsa.ErrUnknownPartition), errors.Is(err, samsa.ErrUnknownGroup), errors.Is(err, samsa.ErrUnknownMember), errors.Is(err, samsa.ErrOutOfRange), errors.Is(err, jobs.ErrNotCron):
		return http.StatusNotFound
	case errors.As(err, &invalid), errors.Is(err, samsa.ErrTooLarge), errors.Is(err, samsa.ErrMissingKey), errors.Is(err, partition.WrongPartition),
		errors.Is(err, samsa.ErrInvalidTopic), errors.Is(err, jobs.ErrInvalid):
		return http.StatusBadRequest
	}
	return http.StatusServiceUnavailable
}

// An inputError reports invalid input. Its text is shown to the visitor.
type inputError string

// Error implements error.
func (e inputError) Error() string { return string(e) }
