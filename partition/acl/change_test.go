package acl

import (
	"slices"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/stretchr/testify/require"
)

func TestValidateNamesTheProblem(t *testing.T) {
	create := func(n int, e Entry) Change { return Change{Create: slices.Repeat([]Entry{e}, n)} }
	longest := strings.Repeat("x", MaxNameLength)
	require.NoError(t, create(1, allow(Read, longest).to("Group:staff").from("anywhere")).Validate(), "Kafka accepts this")
	for want, c := range map[string]Change{
		"unknown resource type 1":    create(1, allow(Read, "a").on(AnyResourceType)),
		"unknown operation 1":        create(1, allow(AnyOperation, "a")),
		"name of the topic is empty": {Delete: []Entry{allow(Read, "...")}},
		`always "kafka-cluster"`:     create(1, allow(Read, "*").on(Cluster)),
		`principal "alice"`:          create(1, allow(Read, "a").to("alice")),
		"name has 4097 bytes":        create(1, allow(Read, longest+"x")),
		"20001 ACLs exceed":          create(MaxEntries+1, allow(Read, "a")),
		"bytes of ACLs exceed":       create(MaxBytes/MaxNameLength, allow(Read, longest)),
		"must be one user":           {AddSuperUsers: []string{AnyUser}},
		"1001 super users":           {AddSuperUsers: slices.Repeat([]string{Anonymous}, MaxSuperUsers+1)},
	} {
		require.ErrorIs(t, c.Validate(), ErrInvalid)
		require.ErrorContains(t, c.Validate(), want)
	}
}

func FuzzChangeRequest(f *testing.F) {
	var w wire.Writer
	(&ChangeRequest{Seen: 7, Restore: true, Sender: &alice, Change: Change{
		Create: []Entry{allow(Read, "r..."), deny(All, "*").from("::1")}, Delete: []Entry{allow(Write, "x")},
		AddSuperUsers: []string{"User:b", "User:a", "User:b"}, RemoveSuperUsers: []string{"User:a"}, Enforce: new(true),
	}}).Layout(w.Codec())
	f.Add(w.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		wire.NewReader(b).Read(LayOutPolicy).AllowsAny(alice, Read, Topic) // must not panic
		req, err := wire.Decode[ChangeRequest](b)
		if err != nil {
			return
		}
		var request, policy wire.Writer
		req.Layout(request.Codec())
		again, err := wire.Decode[ChangeRequest](request.Bytes())
		require.NoError(t, err)
		require.Equal(t, req, again)

		p := New(req.Change)
		_ = p.Check(alice, Read, Resource{Topic, "rides"})
		policy.Write(p, LayOutPolicy)
		require.Equal(t, p, wire.NewReader(policy.Bytes()).Read(LayOutPolicy))
		require.LessOrEqual(t, len(policy.Bytes()), p.size+7)
		require.Zero(t, p.Apply(Change{Delete: p.Entries(), RemoveSuperUsers: p.SuperUsers()}).size)
	})
}
