package page

import (
	"context"
	"net/http"
	"slices"
)

// A route serves the GET requests whose query has its parameter.
type route struct {
	param string
	serve routeHandler
}

type routeHandler func(p *server, ctx context.Context, w http.ResponseWriter, r *http.Request)

// routes returns the routes in order of precedence. The last one serves all other requests. A package
// variable would link the templates into programs that never serve the page.
func routes() []route {
	return []route{
		{"file", (*server).serveFile},
		{"flow", fromSnapshot((*server).flowView)},
		{"value", unlessHidden((*server).serveValue)},
		{"reset", fromSnapshot((*server).resetView)},
		{"group", fromSnapshot((*server).groupView)},
		{"letters", fromCluster((*server).deadLettersView)},
		{"send", fromCluster((*server).sendView)},
		{"tail", unlessHidden(fromCluster((*server).tailView))},
		{"records", unlessHidden(fromCluster((*server).recordsView))},
		{"topic", fromSnapshot((*server).topicView)},
		{"jobs", fromSnapshot((*server).jobsView)},
		{"", fromSnapshot((*server).overviewView)},
	}
}

func findRoute(q query) route {
	all := routes()
	return all[slices.IndexFunc(all, func(r route) bool { return r.param == "" || q.Has(r.param) })]
}

// fromCluster serves a view that sends its own requests to the cluster.
func fromCluster(build func(*server, context.Context, query) (view, error)) routeHandler {
	return func(p *server, ctx context.Context, w http.ResponseWriter, r *http.Request) {
		v, err := build(p, ctx, r.URL.Query())
		p.render(w, r, v, err)
	}
}

// A request asks for a view that page.js keeps up to date.
type request struct {
	query
	isRefresh bool // page.js has sent it, and not a person
}

// fromSnapshot serves a view of the health check that all visitors share.
func fromSnapshot(build func(*server, context.Context, *snapshot, request) (view, error)) routeHandler {
	return func(p *server, ctx context.Context, w http.ResponseWriter, r *http.Request) {
		req := request{withoutOutcome(r.URL.Query()), r.Header.Get(refreshHeader) != ""}
		s, delayed, err := p.snapshots.get(ctx, req.isRefresh)
		if err != nil {
			p.render(w, r, view{}, err)
			return
		}
		v, err := build(p, ctx, s, req)
		if delayed {
			v.Delayed = formatClock(s.Time)
		}
		p.render(w, r, v, err)
	}
}
