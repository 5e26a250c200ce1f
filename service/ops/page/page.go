package page

import (
	"context"
	"errors"
	"html/template"
	"net/http"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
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
	// action. If it returns an error, the action is not performed and the error is shown with
	// status 403.
	//
	// Nil makes the UI read-only.
	Allow func(r *http.Request, a Action) error

	// EnableSend adds a form that sends a record to a topic. Allow must also permit each
	// [SendRecord] action. It is a separate setting because consumers cannot distinguish such a
	// record from the application's own.
	EnableSend bool
}

// New returns an HTTP handler that serves the UI. The handler ignores the request path and does not
// need to be closed.
func New(cfg Config) http.Handler {
	return &server{Config: cfg, templates: parseTemplates(), snapshots: snapshotCache{client: cfg.Client}}
}

type server struct {
	Config
	templates *template.Template
	snapshots snapshotCache
}

// A view is the input of a page template.
type view struct {
	TemplateName string // name of the template
	Title        string
	Topic        string // the topic whose tabs are shown, if any
	AutoRefresh  bool   // page.js reloads the view every 2 s
	Delayed      string // the time of the data, if the cluster is too slow to provide current data
	AllowChanges bool   // show the forms that change the cluster
	AllowSend    bool   // link to the form that sends a record
	Data         any
}

// These timeouts limit how long a request waits for the cluster.
const (
	requestTimeout     = 8 * time.Second
	deadLettersTimeout = 30 * time.Second // longer, because each request reads all dead letters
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
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	switch {
	case r.Method == http.MethodPost:
		p.serveAction(ctx, w, r)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD, POST")
		http.Error(w, "use GET, HEAD or POST", http.StatusMethodNotAllowed)
	case q.Has("file"):
		serveFile(w, r, q.Get("file"))
	case q.Has("value"):
		p.serveValue(ctx, w, q)
	default:
		v, err := p.buildView(ctx, q, r.Header.Get(refreshHeader) != "")
		p.render(w, v, err)
	}
}

// buildView returns the view that the query selects. isRefresh is true if page.js sent the request.
func (p *server) buildView(ctx context.Context, q query, isRefresh bool) (view, error) {
	switch {
	case q.Has("group"): // takes precedence over the parameters below
	case q.Has("letters"):
		return p.deadLettersView(ctx, q.Get("letters"))
	case q.Has("send"):
		return p.sendView(ctx, q.Get("topic"))
	case q.Has("tail"):
		return p.tailView(ctx, q)
	case q.Has("records"):
		return p.recordsView(ctx, q)
	}
	s, delayed, err := p.snapshots.get(ctx, isRefresh)
	if err != nil {
		return view{}, err
	}
	var v view
	switch {
	case q.Has("group"):
		v, err = p.groupView(ctx, s, q.Get("group"))
	case q.Has("topic"):
		v, err = p.topicView(ctx, s, q.Get("topic"))
	default:
		v = p.overviewView(s, q)
	}
	if delayed {
		v.Delayed = formatClock(s.Time)
	}
	return v, err
}

// httpStatus returns the HTTP status code for err.
func httpStatus(err error) int {
	var invalid inputError
	var forbidden forbiddenError
	switch {
	case err == nil:
		return http.StatusOK
	case errors.As(err, &forbidden), errors.Is(err, samsa.ErrDenied):
		return http.StatusForbidden
	case errors.Is(err, samsa.ErrGroupNotEmpty), errors.Is(err, samsa.ErrIneligible), errors.Is(err, samsa.ErrNoOpenTransaction):
		return http.StatusConflict
	case errors.Is(err, samsa.ErrUnknownTopic), errors.Is(err, samsa.ErrUnknownPartition), errors.Is(err, samsa.ErrUnknownGroup), errors.Is(err, samsa.ErrUnknownMember), errors.Is(err, samsa.ErrOutOfRange):
		return http.StatusNotFound
	case errors.As(err, &invalid), errors.Is(err, samsa.ErrTooLarge), errors.Is(err, samsa.ErrMissingKey), errors.Is(err, samsa.ErrInvalidTopic):
		return http.StatusBadRequest
	}
	return http.StatusServiceUnavailable
}

// An inputError reports invalid input. Its text is shown to the visitor.
type inputError string

// Error implements error.
func (e inputError) Error() string { return string(e) }
