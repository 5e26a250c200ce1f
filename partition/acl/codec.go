package acl

import "github.com/samsalog/samsa/internal/base/wire"

// Requests, the metadata and backups share one encoding, which therefore never changes:
//
//	policy      enforced bool, principals, entries
//	change      entries to create, entries to delete, principals to add, principals to remove,
//	            has switch bool, and if so: enforce bool
//	principals  uvarint and that many strings
//	entries     uvarint and that many of: principal string, host string, resource type 1 byte,
//	            name string, prefixed bool, operation 1 byte, deny bool
const (
	maxListLength       = 1 << 18
	minEncodedEntrySize = 7
)

// Encode appends p to w. Policies with the same content have the same encoding.
func (p *Policy) Encode(w *wire.Writer) {
	w.Bool(p.Enforced())
	encodePrincipals(w, p.SuperUsers())
	encodeEntries(w, p.Entries())
}

// DecodePolicy is the inverse of [Policy.Encode]. The result is never nil.
func DecodePolicy(r *wire.Reader) *Policy {
	return New(Change{Enforce: new(r.Bool()), AddSuperUsers: decodePrincipals(r), Create: decodeEntries(r)})
}

// Encode appends c to w.
func (c Change) Encode(w *wire.Writer) {
	encodeEntries(w, c.Create)
	encodeEntries(w, c.Delete)
	encodePrincipals(w, c.AddSuperUsers)
	encodePrincipals(w, c.RemoveSuperUsers)
	w.Bool(c.Enforce != nil)
	if c.Enforce != nil {
		w.Bool(*c.Enforce)
	}
}

// DecodeChange is the inverse of [Change.Encode]. It does not validate the change.
func DecodeChange(r *wire.Reader) Change {
	c := Change{Create: decodeEntries(r), Delete: decodeEntries(r), AddSuperUsers: decodePrincipals(r), RemoveSuperUsers: decodePrincipals(r)}
	if r.Bool() {
		c.Enforce = new(r.Bool())
	}
	return c
}

func encodePrincipals(w *wire.Writer, principals []string) {
	w.Count(len(principals))
	for _, p := range principals {
		w.String(p)
	}
}

func decodePrincipals(r *wire.Reader) []string {
	return wire.List(r, maxListLength, 1, func() string { return r.String(MaxNameLength) })
}

func encodeEntries(w *wire.Writer, entries []Entry) {
	w.Count(len(entries))
	for i := range entries {
		entries[i].encode(w)
	}
}

func (e *Entry) encode(w *wire.Writer) {
	w.String(e.Principal)
	w.String(e.Host)
	w.Uint8(uint8(e.Resource.Type))
	w.String(e.Resource.Name)
	w.Bool(e.Prefixed)
	w.Uint8(uint8(e.Operation))
	w.Bool(e.Deny)
}

func decodeEntries(r *wire.Reader) []Entry {
	return wire.List(r, maxListLength, minEncodedEntrySize, func() Entry {
		return Entry{
			Principal: r.String(MaxNameLength), Host: r.String(MaxNameLength),
			Resource: Resource{ResourceType(r.Uint8()), r.String(MaxNameLength)},
			Prefixed: r.Bool(), Operation: Operation(r.Uint8()), Deny: r.Bool(),
		}
	})
}
