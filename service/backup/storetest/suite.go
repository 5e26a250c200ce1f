package storetest

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/samsalog/samsa/service/backup"
)

// Run checks that a store satisfies the contract of [backup.Store], except for durability. It calls
// open once per test case. The open function must return an empty store, and may register cleanup
// functions with t.
func Run(t *testing.T, open func(t *testing.T) backup.Store) {
	for _, c := range conformanceCases {
		t.Run(c.name, func(t *testing.T) { c.run(suite{t, open(t)}) })
	}
}

var conformanceCases = []struct {
	name string
	run  func(suite)
}{
	{"new store is empty", suite.testNewStoreIsEmpty},
	{"Read returns each range", suite.testReadReturnsRanges},
	{"empty and large objects are stored intact", suite.testEmptyAndLargeObjects},
	{"Create does not replace an object", suite.testCreateDoesNotReplace},
	{"one of concurrent Creates succeeds", suite.testConcurrentCreates},
	{"List yields one directory in order", suite.testListOrder},
	{"List allows calls and an early exit", suite.testListIsReentrant},
	{"Delete frees a name", suite.testDeleteFreesName},
	{"canceled calls fail", suite.testCanceledCalls},
}

// A suite holds the state of one running test case.
type suite struct {
	*testing.T
	store backup.Store
}

func (s suite) testNewStoreIsEmpty() {
	s.wantList("points", "")
	s.wantMissing("points/1")
	s.delete("points/1")
	if s.store.String() == "" {
		s.Error("String is empty")
	}
}

func (s suite) testReadReturnsRanges() {
	s.create("data/1", []byte("0123456789"))
	for _, c := range []struct {
		offset int64
		size   int
		want   string
	}{
		{0, 10, "0123456789"}, {0, 11, "0123456789"}, {0, 1, "0"}, {3, 4, "3456"}, {9, 1, "9"}, {7, 100, "789"},
		{10, 1, ""}, {1 << 33, 5, ""}, {0, 0, ""}, {4, 0, ""},
	} {
		buf := make([]byte, c.size)
		if n, err := s.store.Read(s.Context(), "data/1", c.offset, buf); err != nil || string(buf[:n]) != c.want {
			s.Errorf("Read of %d bytes at %d = %q, %v; want %q", c.size, c.offset, buf[:n], err, c.want)
		}
	}
	s.wantMissing("data/2")
	s.wantMissing("points/1")
}

func (s suite) testEmptyAndLargeObjects() {
	large := make([]byte, 1<<20+1)
	rand.NewChaCha8([32]byte{}).Read(large)
	s.create("data/empty", nil)
	s.create("data/large", large)
	s.wantContents("data/empty", nil)
	s.wantContents("data/large", large)
	s.wantList("data", "", backup.Object{Name: "data/empty"}, backup.Object{Name: "data/large", Size: int64(len(large))})
}

func (s suite) testCreateDoesNotReplace() {
	s.create("points/1", []byte("first"))
	for _, data := range []string{"second", "first", ""} {
		if err := s.store.Create(s.Context(), "points/1", []byte(data)); !errors.Is(err, fs.ErrExist) {
			s.Errorf("Create of an existing object with %q = %v, want fs.ErrExist", data, err)
		}
	}
	s.wantContents("points/1", []byte("first"))
}

func (s suite) testConcurrentCreates() {
	contents := func(writer int) []byte { return bytes.Repeat([]byte{byte(writer)}, 10_000) }
	errs := make([]error, 4)
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() { errs[i] = s.store.Create(s.Context(), "points/1", contents(i)) })
	}
	wg.Wait()
	winner := slices.Index(errs, nil)
	if winner < 0 {
		s.Fatalf("no Create succeeded: %v", errs)
	}
	for i, err := range errs {
		if i != winner && !errors.Is(err, fs.ErrExist) {
			s.Errorf("Create %d = %v, want fs.ErrExist because Create %d succeeded", i, err, winner)
		}
	}
	s.wantContents("points/1", contents(winner))
}

func (s suite) testListOrder() {
	for _, name := range []string{"data/b", "data/10", "data-2/a", "data/9", "dat/a", "data/1-a", "data/1"} {
		s.create(name, []byte(name))
	}
	var all []backup.Object
	for _, name := range []string{"data/1", "data/1-a", "data/10", "data/9", "data/b"} {
		all = append(all, backup.Object{Name: name, Size: int64(len(name))})
	}
	s.wantList("data", "", all...)
	for i, o := range all {
		s.wantList("data", o.Name, all[i+1:]...)
	}
	s.wantList("data", "data/", all...)
	s.wantList("data", "data/5", all[3:]...)
	s.wantList("data", "dat/z", all...)
	s.wantList("data", "points/1")
	s.wantList("da", "")
}

func (s suite) testListIsReentrant() {
	for _, name := range []string{"data/1", "data/2", "data/3"} {
		s.create(name, []byte("x"))
	}
	for o, err := range s.store.List(s.Context(), "data", "") {
		if err != nil {
			s.Fatalf("List: %v", err)
		}
		s.delete(o.Name)
		if o.Name == "data/2" {
			break
		}
	}
	s.wantList("data", "", backup.Object{Name: "data/3", Size: 1})
}

func (s suite) testDeleteFreesName() {
	s.create("data/1", []byte("first"))
	s.delete("data/1")
	s.delete("data/1")
	s.wantMissing("data/1")
	s.wantList("data", "")
	s.create("data/1", []byte("second"))
	s.wantContents("data/1", []byte("second"))
}

func (s suite) testCanceledCalls() {
	s.create("data/1", []byte("x"))
	ctx, cancel := context.WithCancel(s.Context())
	cancel()
	_, readErr := s.store.Read(ctx, "data/1", 0, make([]byte, 1))
	var listErr error
	for _, listErr = range s.store.List(ctx, "data", "") {
	}
	for method, err := range map[string]error{
		"Create": s.store.Create(ctx, "data/2", nil), "Read": readErr, "List": listErr, "Delete": s.store.Delete(ctx, "data/1"),
	} {
		if !errors.Is(err, context.Canceled) {
			s.Errorf("%s = %v, want context.Canceled", method, err)
		}
	}
}

// create stores an object from a buffer that it overwrites afterwards.
func (s suite) create(name string, data []byte) {
	s.Helper()
	buf := bytes.Clone(data)
	if err := s.store.Create(s.Context(), name, buf); err != nil {
		s.Fatalf("Create(%q): %v", name, err)
	}
	clear(buf)
}

func (s suite) delete(name string) {
	s.Helper()
	if err := s.store.Delete(s.Context(), name); err != nil {
		s.Fatalf("Delete(%q): %v", name, err)
	}
}

func (s suite) wantContents(name string, want []byte) {
	s.Helper()
	buf := make([]byte, len(want)+1)
	if n, err := s.store.Read(s.Context(), name, 0, buf); err != nil || !bytes.Equal(buf[:n], want) {
		s.Errorf("Read(%q) = %d bytes %.20q, %v; want %d bytes %.20q", name, n, buf[:n], err, len(want), want)
	}
}

func (s suite) wantMissing(name string) {
	s.Helper()
	for size := range 2 {
		if _, err := s.store.Read(s.Context(), name, 0, make([]byte, size)); !errors.Is(err, fs.ErrNotExist) {
			s.Errorf("Read(%q) of %d bytes = %v, want fs.ErrNotExist", name, size, err)
		}
	}
}

func (s suite) wantList(dir, after string, want ...backup.Object) {
	s.Helper()
	var got []backup.Object
	for o, err := range s.store.List(s.Context(), dir, after) {
		if err != nil {
			s.Fatalf("List(%q, %q): %v", dir, after, err)
		}
		got = append(got, o)
	}
	if !slices.Equal(got, want) {
		s.Errorf("List(%q, %q) = %v, want %v", dir, after, got, want)
	}
}
