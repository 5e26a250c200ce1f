package acl

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/samsalog/samsa/internal/base/wire"
)

// A rule is an entry of a policy, with the values that are derived from it.
type rule struct {
	Entry
	network  netip.Prefix // the parsed Host
	priority uint64       // a hash of the entry
}

func newRule(e Entry) *rule {
	var w wire.Writer
	e.layout(w.Codec())
	return &rule{e, parseHost(e.Host), xxhash.Sum64(w.Bytes())}
}

// A key is the part of an entry by which it is looked up.
type key struct {
	principal string
	resource  Resource
}

func (k *key) compare(e *Entry) int {
	if c := strings.Compare(k.principal, e.Principal); c != 0 {
		return c
	}
	if c := cmp.Compare(k.resource.Type, e.Resource.Type); c != 0 {
		return c
	}
	return strings.Compare(k.resource.Name, e.Resource.Name)
}

// Compare orders entries by principal, resource type and name, and then by their other fields.
func (e Entry) Compare(o Entry) int {
	if c := (&key{e.Principal, e.Resource}).compare(&o); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(e.Pattern(), o.Pattern()), cmp.Compare(e.Operation, o.Operation),
		cmp.Compare(e.Permission(), o.Permission()), strings.Compare(e.Host, o.Host))
}

// A tree is an immutable treap: a search tree by [Entry.Compare], and a heap by priority. An update copies
// O(log n) nodes and shares the others, so each metadata record can yield a new policy. nil is the empty tree.
type tree struct {
	rule        *rule
	left, right *tree
}

func (t *tree) contains(e Entry) bool {
	for t != nil && t.rule.Entry != e {
		if e.Compare(t.rule.Entry) < 0 {
			t = t.left
		} else {
			t = t.right
		}
	}
	return t != nil
}

// with adds a rule that t does not contain. The root of the result is always a new node.
func (t *tree) with(r *rule) *tree {
	if t == nil {
		return &tree{rule: r}
	}
	root := new(*t)
	if r.Compare(t.rule.Entry) < 0 {
		root.left = t.left.with(r)
		if child := root.left; child.rule.priority > root.rule.priority {
			root.left, child.right = child.right, root
			return child
		}
	} else {
		root.right = t.right.with(r)
		if child := root.right; child.rule.priority > root.rule.priority {
			root.right, child.left = child.left, root
			return child
		}
	}
	return root
}

// without removes an entry that t contains.
func (t *tree) without(e Entry) *tree {
	switch c := e.Compare(t.rule.Entry); {
	case c < 0:
		return &tree{t.rule, t.left.without(e), t.right}
	case c > 0:
		return &tree{t.rule, t.left, t.right.without(e)}
	}
	return join(t.left, t.right)
}

// join merges two trees. All rules of a precede those of b.
func join(a, b *tree) *tree {
	switch {
	case a == nil || b == nil:
		return cmp.Or(a, b)
	case a.rule.priority > b.rule.priority:
		return &tree{a.rule, a.left, join(a.right, b)}
	}
	return &tree{b.rule, join(a, b.left), b.right}
}

// floor returns the last rule whose key is at most k, or nil.
func (t *tree) floor(k *key) (last *rule) {
	for t != nil {
		if k.compare(&t.rule.Entry) < 0 {
			t = t.left
		} else {
			last, t = t.rule, t.right
		}
	}
	return last
}

// ascend visits the rules in order, from the key k on. It returns false as soon as visit does.
func (t *tree) ascend(k *key, visit func(*rule) bool) bool {
	for ; t != nil; t = t.right {
		if k.compare(&t.rule.Entry) <= 0 && !(t.left.ascend(k, visit) && visit(t.rule)) {
			return false
		}
	}
	return true
}

// visitKey visits the rules with the key k.
func (t *tree) visitKey(k *key, visit func(*rule)) {
	t.ascend(k, func(r *rule) bool {
		if k.compare(&r.Entry) != 0 {
			return false
		}
		visit(r)
		return true
	})
}

// visitCandidates visits the rules of k's principal and resource type whose name is the wildcard or a prefix
// of k's name. Instead of trying every prefix, it shortens the name to the part that it shares with the
// preceding rule.
func (t *tree) visitCandidates(k key, visit func(*rule)) {
	t.visitKey(&key{k.principal, Resource{k.resource.Type, Wildcard}}, visit)
	for k.resource.Name != "" {
		r := t.floor(&k)
		if r == nil || r.Principal != k.principal || r.Resource.Type != k.resource.Type {
			return
		}
		shared := commonPrefixLength(k.resource.Name, r.Resource.Name)
		if shared == len(r.Resource.Name) {
			t.visitKey(&key{k.principal, r.Resource}, visit)
			shared = max(shared-1, 0)
		}
		k.resource.Name = k.resource.Name[:shared]
	}
}

func commonPrefixLength(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
