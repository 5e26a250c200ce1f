package page

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"embed"
	"html/template"
	"net/http"
	"path"
	"slices"
	"time"
)

//go:embed files
var embeddedFiles embed.FS

// contentSecurityPolicy allows the browser to load only this handler's own files. Scripts and
// styles in a record cannot take effect even if a template fails to escape them.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func parseTemplates() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"abbreviate":             abbreviate,
		"escapeLine":             escapeLine,
		"formatBrokerIDs":        formatBrokerIDs,
		"formatAge":              formatAge,
		"formatCount":            formatCount,
		"subtract":               func(a, b int) int { return a - b },
		"plural":                 plural[int],
		"contains":               slices.Contains[[]string],
		"newToken":               rand.Text,
		"formatBytes":            formatBytes,
		"formatMinute":           formatMinute,
		"formatOffset":           formatOffset,
		"formatRate":             formatRate,
		"formatDeadLetterReason": formatDeadLetterReason,
		"formatRetention":        formatRetention,
		"formatSecond":           formatSecond,
		"formatTime":             formatTime,
		"newMemberDisplayName":   newMemberDisplayName,
		"timeZoneName":           timeZoneName,
	}).ParseFS(embeddedFiles, "files/*.html"))
}

// render writes v with the status code for err. If err is non-nil and v is empty, it writes the
// error view instead; a non-empty view must display the error itself. Every view shows the outcome in
// the address of r, and has the status code of its failure.
func (p *server) render(w http.ResponseWriter, r *http.Request, v view, err error) {
	code := httpStatus(err)
	v.AllowChanges, v.AllowSend, v.AllowJobActions, v.ShowRecords = p.Allow != nil, p.canSend(), p.canChangeJobs(), p.ShowRecords
	v.AllowPause = p.Allow != nil && p.EnablePause
	if err != nil && v.TemplateName == "" {
		v = view{TemplateName: "error", Title: http.StatusText(code), Data: err.Error()}
	}
	v.Outcome = p.viewOutcome(r)
	var b bytes.Buffer
	if err := p.templates.ExecuteTemplate(&b, v.TemplateName, v); err != nil {
		http.Error(w, "page: "+err.Error(), http.StatusInternalServerError)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", referrerPolicy)
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(cmp.Or(v.Outcome.status, code))
	_, _ = w.Write(b.Bytes()) // the client may have disconnected
}

// serveFile serves the style sheet, a script or the icon.
func (*server) serveFile(_ context.Context, w http.ResponseWriter, r *http.Request) {
	name := r.URL.Query().Get("file")
	content, err := embeddedFiles.ReadFile("files/" + name)
	if err != nil || path.Ext(name) == ".html" {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "no-store") // the files are small and must match the HTML after an upgrade
	w.Header().Set("X-Content-Type-Options", "nosniff")
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content)) // ServeFileFS would interpret the request path
}
