// Package page serves a web UI for a Samsa cluster. It shows brokers, topics, records, consumer
// groups and dead letters.
//
//	mux.Handle("/samsa", page.New(page.Config{Client: client}))
//
// All views share the path at which the handler is mounted, and the query string selects the view,
// as in ?topic=orders. The UI therefore works under any path prefix and behind any proxy.
//
// # Access control
//
// The handler does no authentication, and every visitor can read all records that the client can
// read. Records may contain personal data, so put the handler behind your own login. The UI is
// read-only unless [Config.Allow] is set.
//
// # Searching records
//
// A search matches an exact key, a substring of the value, or both. It reads for at most 2 s and
// then offers a link to continue. Keys, values and names are always rendered as text. Control
// characters and bidirectional formatting characters are shown as escapes, such as \u202e.
package page
