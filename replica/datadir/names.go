package datadir

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/samsalog/samsa/internal/base/osfile"
	"github.com/samsalog/samsa/partition"
)

// A replica's directory is named "<topic>-<partition>". A new name is valid and unique on every
// system, so that a data directory can be moved between them. Replicas are found by their labels, so
// an existing directory is never renamed.

// maxFileNameLen is the limit of all common file systems.
const maxFileNameLen = 255

var replicaDirSuffixPattern = regexp.MustCompile(`-[0-9]+(~[0-9a-f]{8})?$`)

// isReplicaDirName reports whether name has the form that replicaDirName produces.
func isReplicaDirName(name string) bool { return replicaDirSuffixPattern.MatchString(name) }

// topicOfDirName returns the topic that a directory is named after.
func topicOfDirName(name string) string {
	return strings.TrimSuffix(osfile.UnescapeName(name), replicaDirSuffixPattern.FindString(name))
}

// replicaDirName returns the directory name for a new replica. owners has the names that are taken,
// in lower case, because Windows and macOS ignore case.
func replicaDirName(topic string, id partition.ID, owners map[string]partition.ID) string {
	number := fmt.Sprintf("-%d", id.Partition)
	name := osfile.EscapeName(topic + number)
	if owner, taken := owners[strings.ToLower(name)]; (!taken || owner == id) && len(name) <= maxFileNameLen {
		return name
	}
	// The name is too long, or belongs to a topic that was deleted or was part of a former cluster.
	stem, suffix := strings.TrimSuffix(name, number), fmt.Sprintf("%s~%x", number, id.Topic[:4])
	return stem[:min(len(stem), maxFileNameLen-len(suffix))] + suffix
}

// reserveDirNames gives each replica an entry in d.reservedDirNames. A replica whose creation has
// failed keeps its entry, because that directory may already have its label.
func (d *Dir) reserveDirNames(wanted ...Label) {
	if len(wanted) == 0 {
		return
	}
	if d.reservedDirNames == nil {
		d.reservedDirNames = make(map[partition.ID]string)
	}
	owners := d.takenDirNames()
	for _, l := range wanted {
		if _, reserved := d.reservedDirNames[l.ID]; !reserved {
			name := replicaDirName(l.Topic.Name, l.ID, owners)
			d.reservedDirNames[l.ID], owners[strings.ToLower(name)] = name, l.ID
		}
	}
}

// takenDirNames returns the owners of the existing and reserved names, by name in lower case. The map
// is kept between calls and has no other keys, so it is complete if it has as many as there are names.
// It is rebuilt after Open, and while two existing names differ only in case.
func (d *Dir) takenDirNames() map[string]partition.ID {
	names := len(d.partitionsByDirName) + len(d.reservedDirNames)
	if d.ownersByFoldedName != nil && len(d.ownersByFoldedName) == names {
		return d.ownersByFoldedName
	}
	d.ownersByFoldedName = make(map[string]partition.ID, names)
	for name, id := range d.partitionsByDirName {
		d.ownersByFoldedName[strings.ToLower(name)] = id
	}
	for id, name := range d.reservedDirNames {
		d.ownersByFoldedName[strings.ToLower(name)] = id
	}
	return d.ownersByFoldedName
}

// releaseDirName forgets the directory of a replica that has been removed.
func (d *Dir) releaseDirName(id partition.ID, name string) {
	delete(d.ownersByFoldedName, strings.ToLower(name))
	delete(d.ownersByFoldedName, strings.ToLower(d.reservedDirNames[id]))
	delete(d.partitionsByDirName, name)
	delete(d.reservedDirNames, id)
	d.changedDirNames[name] = true
}
