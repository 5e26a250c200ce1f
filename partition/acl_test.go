package partition

import (
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/stretchr/testify/require"
)

func sampleACLRecords() []Record {
	var w wire.Writer
	w.Write(acl.Change{
		Create:        []acl.Entry{{Principal: "User:a", Host: "h", Resource: acl.Resource{Type: acl.Topic, Name: "t"}, Prefixed: true, Operation: acl.Write}},
		Delete:        []acl.Entry{{Principal: "User:b", Host: "*", Resource: acl.Resource{Type: acl.Group, Name: "g"}, Operation: acl.Delete, Deny: true}},
		AddSuperUsers: []string{"User:c"}, RemoveSuperUsers: []string{"User:d"}, Enforce: new(true),
	}, (*acl.Change).Layout)
	return []Record{ChangeACLs{w.Bytes()}}
}

// These bytes are stored on users' disks.
func TestACLEncodingIsStable(t *testing.T) {
	const (
		created  = "\x01\x06User:a\x01h\x02\x01t\x01\x04\x00"
		entry    = "\x01\x01\x19\x33" + created + "\x01\x06User:b\x01*\x03\x01g\x00\x06\x01" + "\x01\x06User:c\x01\x06User:d\x01\x01"
		snapshot = "\x01\x00\x00\x00\x00\x00\x00\x00\x08\x01" + "\x10\x00\x00\x00\x00\x00\x00\x00\x07\x01\x01\x06User:c" + created
	)
	require.Equal(t, entry, string(EncodeRecords(sampleACLRecords())))
	records, err := DecodeRecords([]byte(entry))
	require.NoError(t, err)
	table := NewTable()
	require.Equal(t, []bool{true}, table.Apply(7, records).Applied)
	require.Equal(t, []bool{false}, table.Apply(8, records).Applied)
	require.Equal(t, snapshot, string(table.Snapshot()))
	again, err := DecodeSnapshot([]byte(snapshot))
	require.NoError(t, err)
	require.Equal(t, table.acls, again.acls)

	_, err = DecodeRecords(EncodeRecords([]Record{ChangeACLs{[]byte(created)}}))
	require.ErrorIs(t, err, wire.ErrMalformed)
}

func TestImageHasTheSwitchButNoACLs(t *testing.T) {
	table := NewTable()
	table.Apply(7, sampleACLRecords())
	var w wire.Writer
	new(table.Image(UUID{1}, 1, nil)).Layout(w.Codec())
	require.NotContains(t, string(w.Bytes()), "User:")
	image, err := wire.Decode[Image](w.Bytes())
	require.NoError(t, err)
	restored, err := Restore(image)
	require.NoError(t, err)
	require.Equal(t, aclState{changedAt: 7, enforced: true}, restored.acls)
}
