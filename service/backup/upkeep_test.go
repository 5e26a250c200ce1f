package backup_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/internal/archive"
	"github.com/samsalog/samsa/service/backup/storetest"
)

const upkeepKeep = time.Hour

var errStoreDown = errors.New("the store is down")

// An objectList abbreviates data objects: 32 is the second one that was uploaded for point 3.
type objectList []uint64

func objectID(n uint64) archive.ObjectID { return archive.ObjectID{Point: n / 10, Nonce: n % 10} }

func listObjects(set map[archive.ObjectID]bool) (list objectList) {
	for id, member := range set {
		if member {
			list = append(list, 10*id.Point+id.Nonce)
		}
	}
	slices.Sort(list)
	return list
}

// A pointSpec describes a point. By default it is full, and has just expired.
type pointSpec struct {
	names                         objectList
	incremental, recent, adoption bool
}

// An upkeepFixture builds an archive point by point, without a writer.
type upkeepFixture struct {
	*fixture
	actual *archive.Point // what a writer would store for the cluster
	last   *archive.Point
}

func newUpkeepFixture(f *fixture) *upkeepFixture {
	n := f.once().Number
	data := f.readObject(archive.PointName(n))
	h, err := archive.DecodeHeader(n, data)
	require.NoError(f, err)
	actual, _, err := archive.Decode(h, data, nil)
	require.NoError(f, err)
	u := &upkeepFixture{fixture: f, actual: actual}
	u.reset()
	return u
}

func runUpkeepTest(t *testing.T, test func(f *upkeepFixture)) {
	run(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "orders", Partitions: 1})
		test(newUpkeepFixture(f))
	})
}

// reset starts a new archive with the given points.
func (f *upkeepFixture) reset(specs ...pointSpec) {
	f.store, f.last = &spyStore{Store: storetest.Memory()}, &archive.Point{}
	f.add(specs...)
}

func (f *upkeepFixture) add(specs ...pointSpec) {
	for _, spec := range specs {
		p := f.actual.Clone()
		p.Adoption = spec.adoption
		if !spec.recent {
			p.Time = p.Time.Add(-upkeepKeep)
		}
		p.Topic("orders").Partitions[0] = archive.Partition{End: 100, Highest: 100, Extents: f.upload(spec.names)}
		f.save(p, !spec.incremental)
	}
}

func (f *upkeepFixture) save(p *archive.Point, full bool) {
	p.Follow(f.last.Header, full)
	data, err := p.Encode(f.last)
	require.NoError(f, err)
	require.NoError(f, f.store.Store.Create(f.ctx, archive.PointName(p.Number), data))
	f.last = p
}

// upload creates those of the objects that are missing, and returns an extent for each.
func (f *upkeepFixture) upload(objects objectList) (extents []archive.Extent) {
	for _, n := range objects {
		id, data := objectID(n), []byte{byte(n)}
		if !slices.Contains(f.objects(archive.DataDir), id.Name()) {
			require.NoError(f, f.store.Store.Create(f.ctx, id.Name(), data))
		}
		extents = append(extents, archive.Extent{First: log.Offset(n), Next: log.Offset(n + 1), Object: id, Size: 1, Records: 1, Checksum: archive.Checksum(data)})
	}
	return extents
}

func (f *upkeepFixture) upkeep(elapsed time.Duration) backup.Findings {
	f.Helper()
	found, err := backup.RunUpkeep(f.ctx, f.client, f.store, upkeepKeep, elapsed)
	require.NoError(f, err)
	return found
}

// requireKept checks that the archive has exactly the points from oldest on, and the objects.
func (f *upkeepFixture) requireKept(oldest uint64, objects objectList, msgAndArgs ...any) {
	f.Helper()
	var want []string
	for n := oldest; n <= f.last.Number; n++ {
		want = append(want, archive.PointName(n))
	}
	for _, n := range objects {
		want = append(want, objectID(n).Name())
	}
	require.Equal(f, want, append(f.objects(archive.PointDir), f.objects(archive.DataDir)...), msgAndArgs...)
}

// A deleteHookStore calls hook before each deletion. Its error becomes that of the deletion.
type deleteHookStore struct {
	backup.Store
	hook func(name string) error
}

func (s deleteHookStore) Delete(ctx context.Context, name string) error {
	if err := s.hook(name); err != nil {
		return err
	}
	return s.Store.Delete(ctx, name)
}

func TestPruningDeletesExactlyThePointsAndObjectsThatAreNotNeeded(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		for _, test := range []struct {
			name          string
			points        []pointSpec
			oldest        uint64
			orphans, kept objectList
		}{
			{name: "empty archive", orphans: objectList{11}, oldest: 1, kept: objectList{11}},
			{name: "nothing has expired", points: []pointSpec{{names: objectList{11}, recent: true}, {recent: true}}, oldest: 1, kept: objectList{11}},
			{name: "uploads for a later point", points: []pointSpec{{}, {}}, orphans: objectList{11, 21, 31}, oldest: 2, kept: objectList{31}},
			{name: "whole chains", oldest: 3, kept: objectList{12, 31, 41}, points: []pointSpec{
				{names: objectList{11, 12}},
				{names: objectList{11, 12, 21}, incremental: true},
				{names: objectList{12, 31}},
				{names: objectList{41}, incremental: true},
				{recent: true},
			}},
			{name: "adoptions name older objects again", oldest: 2, kept: objectList{11, 12, 13}, points: []pointSpec{
				{names: objectList{11, 12, 13, 14}, adoption: true},
				{},
				{recent: true},
				{names: objectList{11, 12}, recent: true, adoption: true},
				{names: objectList{13}, recent: true, adoption: true},
				{recent: true},
			}},
			{name: "next full point does not descend from the oldest", orphans: objectList{13}, oldest: 1, kept: objectList{11, 12}, points: []pointSpec{
				{},
				{names: objectList{11, 12}, recent: true},
				{recent: true},
			}},
		} {
			f.reset(test.points...)
			f.upload(test.orphans)
			found := f.upkeep(0)
			f.requireKept(test.oldest, test.kept, test.name)
			require.Nil(f, found.Damage, test.name)
			require.False(f, found.ChainDamaged, test.name)
		}
	})
}

func TestPruningKeepsObjectsOfAConcurrentAdoption(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{names: objectList{11, 12}}, pointSpec{})
		f.store.Store = deleteHookStore{f.store.Store, func(name string) error {
			if name == archive.PointName(1) {
				f.add(pointSpec{recent: true}, pointSpec{names: objectList{11}, recent: true, adoption: true})
			}
			return nil
		}}
		f.upkeep(0)
		f.requireKept(2, objectList{11})
	})
}

func TestPruningResumesAfterAFailedDeletion(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{names: objectList{11}}, pointSpec{names: objectList{11}, incremental: true}, pointSpec{})
		failing := deleteHookStore{f.store, func(name string) error {
			if name == archive.PointName(2) {
				return errStoreDown
			}
			return nil
		}}
		_, err := backup.RunUpkeep(f.ctx, f.client, failing, upkeepKeep, 0)
		require.ErrorIs(f, err, errStoreDown)
		f.requireKept(2, objectList{11})

		f.store.intercept(failReads(archive.PointName(1))) // a deleted point is not requested
		f.upkeep(0)
		f.requireKept(3, nil)
	})
}

func TestPruningChecksTheStoreOnlyAfterDeletingAPoint(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{}, pointSpec{})
		_, err := backup.RunUpkeep(f.ctx, f.client, versionedStore{f.store}, upkeepKeep, 0)
		require.ErrorContains(f, err, "it keeps versions")
		f.requireKept(2, nil)

		_, err = backup.RunUpkeep(f.ctx, f.client, versionedStore{f.store}, upkeepKeep, 0)
		require.NoError(f, err)
	})
}

func failReads(object string) func(op, name string) error {
	return func(op, name string) error {
		if op == "read" && name == object {
			return errStoreDown
		}
		return nil
	}
}

func TestPruningStopsAtUnreadablePointButDeletesDamagedOne(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		for _, n := range []uint64{1, 2} {
			f.reset(pointSpec{names: objectList{11}}, pointSpec{incremental: true}, pointSpec{})
			f.store.intercept(failReads(archive.PointName(n)))
			_, err := backup.RunUpkeep(f.ctx, f.client, f.store, upkeepKeep, 0)
			require.ErrorIs(f, err, errStoreDown)
			f.requireKept(1, objectList{11})

			f.store.intercept(nil)
			f.alter(archive.PointName(n), func(data []byte) []byte { return data[:1] })
			f.upkeep(0)
			f.requireKept(3, nil)
		}
	})
}

func TestPruningDoesNotRereadTheOldestPoint(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{adoption: true})
		reads := 0
		f.store.intercept(func(op, _ string) error {
			if op == "read" {
				reads++
			}
			return nil
		})
		f.upkeep(0)
		require.LessOrEqual(f, reads, 4, "its header and body, once as the newest point and once as the oldest")
	})
}

func TestUpkeepLeavesArchiveOfAnotherClusterAlone(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{names: objectList{11}})
		f.actual.Cluster[0]++
		f.add(pointSpec{adoption: true})
		require.Zero(f, f.upkeep(upkeepKeep))
		f.requireKept(1, objectList{11})
	})
}

func TestUpkeepLeavesArchiveWithoutIntactPointAlone(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{names: objectList{11}})
		f.alter(archive.PointName(1), flipLastByte)
		require.Zero(f, f.upkeep(upkeepKeep))
		f.requireKept(1, objectList{11})
	})
}

func TestUpkeepFindsDamagedChain(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{}, pointSpec{incremental: true})
		f.alter(archive.PointName(2), flipLastByte)
		found := f.upkeep(0)
		require.True(f, found.ChainDamaged)
		require.Equal(f, archive.PointName(2), found.Damage.Object)
	})
}

func TestUpkeepFindsMissingObjectsAtOnceAndAlteredOnesWhenDue(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{names: objectList{11, 12, 13}})
		f.alter(objectID(11).Name(), remove)
		f.alter(objectID(12).Name(), flipLastByte)
		for _, test := range []struct {
			keep, elapsed time.Duration
			want          objectList
		}{
			{time.Hour, 0, objectList{11}},
			{time.Hour, time.Hour, objectList{11, 12}},
			{-1, 7 * 24 * time.Hour, objectList{11, 12}},
		} {
			found, err := backup.RunUpkeep(f.ctx, f.client, f.store, test.keep, test.elapsed)
			require.NoError(f, err)
			require.Equal(f, test.want, listObjects(found.Damaged), "%+v", test)
			require.ErrorIs(f, found.Damage, backup.ErrDamaged)
		}
	})
}

func TestUpkeepFindsObjectsWithBytesThatTheOldestPointDoesNotNeed(t *testing.T) {
	runUpkeepTest(t, func(f *upkeepFixture) {
		f.add(pointSpec{names: objectList{11, 12}})
		f.alter(objectID(12).Name(), func(data []byte) []byte { return append(data, 0) })
		require.Equal(f, objectList{12}, listObjects(f.upkeep(0).Wasteful))
	})
}

// Each case is an archive of a log that has one record at each of the offsets 2 and 3, and once had more.
func TestUpkeepComparesArchiveWithCompactedLog(t *testing.T) {
	run(t, func(base *fixture) {
		base.create(samsa.TopicConfig{Name: "users", Compact: true, CompactAndDelete: true, Partitions: 1})
		for _, record := range []string{"a=1", "b=1", "c=1", "d=1"} {
			base.send("users", 0, record)
		}
		f := newUpkeepFixture(base)
		logSize := int32(f.actual.Bytes)
		_, err := f.client.Topic("users").Partition(0).DeleteBefore(f.ctx, 2)
		require.NoError(f, err)
		extent := func(first, next log.Offset, records, size int32) archive.Extent {
			return archive.Extent{First: first, Next: next, Records: records, Size: size}
		}
		for _, test := range []struct {
			name          string
			extents       []archive.Extent
			due, outdated bool
		}{
			{name: "same records", extents: []archive.Extent{extent(2, 3, 1, 1), extent(3, 4, 1, 1)}, due: true},
			{name: "more records", extents: []archive.Extent{extent(2, 4, 3, 1)}, due: true, outdated: true},
			{name: "more records, but not due", extents: []archive.Extent{extent(2, 4, 3, 1)}},
			{name: "twice the size", extents: []archive.Extent{extent(2, 4, 2, 2*logSize)}},
			{name: "over twice the size", extents: []archive.Extent{extent(2, 4, 2, 2*logSize+1)}, outdated: true},
			{name: "deleted extent", extents: []archive.Extent{extent(0, 2, 2, 3*logSize)}, due: true},
			{name: "partly deleted extent", extents: []archive.Extent{extent(1, 3, 2, 3*logSize), extent(3, 4, 1, 1)}, due: true},
			{name: "unstable extent", extents: []archive.Extent{extent(2, 4, 2, 1), extent(4, 5, 1, 3*logSize)}, due: true},
		} {
			p := f.actual.Clone()
			users := p.Topic("users")
			users.Partitions[0].Extents = test.extents
			f.reset()
			f.save(p, true)
			var elapsed time.Duration
			if test.due {
				elapsed = upkeepKeep
			}
			require.Equal(f, test.outdated, f.upkeep(elapsed).Outdated[partition.ID{Topic: users.ID}], test.name)
		}
	})
}

func TestUpkeepSelectsAllObjectsOfOutdatedPartitions(t *testing.T) {
	run(t, func(base *fixture) {
		objects := map[string]objectList{"accounts": {11, 12}, "deleted": {13}, "empty": {14}, "plain": {15}, "users": {16}}
		for name := range objects {
			base.create(samsa.TopicConfig{Name: name, Compact: name != "plain", Partitions: 1})
			if name != "empty" {
				base.send(name, 0, "a=1")
			}
		}
		f := newUpkeepFixture(base)
		require.NoError(f, f.client.DeleteTopic(f.ctx, "deleted"))
		p := f.actual.Clone()
		for name, list := range objects {
			extents := f.upload(list)
			extents[0].Size = 1 << 20
			p.Topic(name).Partitions[0] = archive.Partition{End: 100, Highest: 100, Extents: extents}
		}
		f.save(p, true)
		require.Equal(f, objectList{11, 12, 16}, listObjects(f.upkeep(0).Wasteful))

		found, err := backup.RunUpkeep(f.ctx, f.client, f.store, upkeepKeep, upkeepKeep)
		require.ErrorContains(f, err, "partition empty/0", "its records cannot be counted")
		require.Equal(f, objectList{11, 12, 16}, listObjects(found.Wasteful))
	})
}
