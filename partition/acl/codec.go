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

// LayOutPolicy codes a policy. Policies with the same content have the same encoding. A decoded one is never nil.
func LayOutPolicy(p **Policy, c *wire.Codec) {
	content := Change{Enforce: new((*p).Enforced()), AddSuperUsers: (*p).SuperUsers(), Create: (*p).Entries()}
	c.Bool(content.Enforce)
	layOutPrincipals(&content.AddSuperUsers, c)
	layOutEntries(&content.Create, c)
	if c.Decoding() {
		*p = New(content)
	}
}

// Layout implements [wire.Message]. It does not validate the change.
func (c *Change) Layout(codec *wire.Codec) {
	layOutEntries(&c.Create, codec)
	layOutEntries(&c.Delete, codec)
	layOutPrincipals(&c.AddSuperUsers, codec)
	layOutPrincipals(&c.RemoveSuperUsers, codec)
	if codec.HasValue(&c.Enforce) {
		codec.Bool(c.Enforce)
	}
}

func layOutPrincipals(principals *[]string, c *wire.Codec) {
	c.Strings(principals, maxListLength, MaxNameLength)
}

func layOutEntries(entries *[]Entry, c *wire.Codec) {
	for e := range c.List(entries, maxListLength, minEncodedEntrySize) {
		e.layout(c)
	}
}

func (e *Entry) layout(c *wire.Codec) {
	c.String(&e.Principal, MaxNameLength)
	c.String(&e.Host, MaxNameLength)
	c.Uint8(&e.Resource.Type)
	c.String(&e.Resource.Name, MaxNameLength)
	c.Bool(&e.Prefixed)
	c.Uint8(&e.Operation)
	c.Bool(&e.Deny)
}
