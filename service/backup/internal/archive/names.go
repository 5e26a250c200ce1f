package archive

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// The directories of an archive, and the name of its probe.
const (
	PointDir  = "points"
	DataDir   = "data"
	LeaseDir  = "leases"
	KeepDir   = "keep"
	ProbeName = "probe/create"
)

// PointName returns the name of a point's object.
func PointName(number uint64) string { return numberedName(PointDir, number) }

// ParsePointName is the inverse of [PointName].
func ParsePointName(name string) (number uint64, ok bool) { return parseNumberedName(PointDir, name) }

// LeaseName returns the name of a lease's object.
func LeaseName(number uint64) string { return numberedName(LeaseDir, number) }

// ParseLeaseName is the inverse of [LeaseName].
func ParseLeaseName(name string) (number uint64, ok bool) { return parseNumberedName(LeaseDir, name) }

func numberedName(dir string, number uint64) string { return fmt.Sprintf("%s/%020d", dir, number) }

func parseNumberedName(dir, name string) (number uint64, ok bool) {
	number, err := strconv.ParseUint(strings.TrimPrefix(name, dir+"/"), 10, 63)
	return number, err == nil && number > 0 && name == numberedName(dir, number)
}

// An ObjectID identifies a data object.
type ObjectID struct {
	Point uint64 // the point for which it was uploaded
	Nonce uint64
}

// Name returns the name of the object.
func (id ObjectID) Name() string { return fmt.Sprintf("%s/%020d-%016x", DataDir, id.Point, id.Nonce) }

// Compare orders objects as their names do.
func (id ObjectID) Compare(other ObjectID) int {
	return cmp.Or(cmp.Compare(id.Point, other.Point), cmp.Compare(id.Nonce, other.Nonce))
}

// ParseObjectName is the inverse of [ObjectID.Name].
func ParseObjectName(name string) (id ObjectID, ok bool) {
	point, nonce, _ := strings.Cut(strings.TrimPrefix(name, DataDir+"/"), "-")
	id.Point, _ = strconv.ParseUint(point, 10, 64)
	id.Nonce, _ = strconv.ParseUint(nonce, 16, 64)
	return id, name == id.Name()
}
