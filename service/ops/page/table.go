package page

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// maxTableRows is the number of rows that a table shows until the visitor asks for all of them.
const maxTableRows = 25

// A column is a column of a sortable table with rows of type R.
type column[R any] struct {
	key     string // identifies the column in the query string
	title   string
	numeric bool // aligned right, and sorted in descending order at the first click
	compare func(a, b R) int
}

func textColumn[R any](key, title string, value func(R) string) column[R] {
	return column[R]{key, title, false, func(a, b R) int { return strings.Compare(value(a), value(b)) }}
}

func numberColumn[R any, N cmp.Ordered](key, title string, value func(R) N) column[R] {
	return column[R]{key, title, true, func(a, b R) int { return cmp.Compare(value(a), value(b)) }}
}

// A table holds the visible rows of a sortable table. The server sorts it, and its state is in the
// query string, so the order survives a reload and needs no script.
type table[R any] struct {
	Headers   []tableHeader
	Rows      []R
	Total     int    // number of rows, including the omitted ones
	ToggleURL string // shows all rows or, if it does, only the first; empty if there are few
}

type tableHeader struct {
	Title   string
	Numeric bool
	Order   string // the value of aria-sort; empty unless the table is sorted by this column
	URL     string // sorts by this column, or reverses the order
}

// newTable sorts rows in place, as the query says: sort-NAME=KEY in ascending order of a column, and
// sort-NAME=-KEY in descending order. Equal rows keep their order. all-NAME lifts maxTableRows.
func newTable[R any](name string, columns []column[R], rows []R, q query) table[R] {
	link := func(param, value string) string {
		changed := maps.Clone(q)
		changed.Set(param, value)
		return "?" + changed.Encode() + "#" + name
	}
	t := table[R]{Rows: rows, Total: len(rows)}
	key, descending := strings.CutPrefix(q.Get("sort-"+name), "-")
	for _, c := range columns {
		h, nextDescending := tableHeader{Title: c.title, Numeric: c.numeric}, c.numeric
		switch {
		case c.key != key:
		case descending:
			h.Order, nextDescending = "descending", false
			slices.SortStableFunc(rows, func(a, b R) int { return c.compare(b, a) })
		default:
			h.Order, nextDescending = "ascending", true
			slices.SortStableFunc(rows, c.compare)
		}
		if h.URL = link("sort-"+name, c.key); nextDescending {
			h.URL = link("sort-"+name, "-"+c.key)
		}
		t.Headers = append(t.Headers, h)
	}
	switch {
	case len(rows) <= maxTableRows:
	case q.Has("all-" + name): // the link stays, so that it keeps the focus
		fewer := maps.Clone(q)
		fewer.Del("all-" + name)
		t.ToggleURL = "?" + fewer.Encode() + "#" + name
	default:
		t.Rows, t.ToggleURL = rows[:maxTableRows], link("all-"+name, "")
	}
	return t
}
