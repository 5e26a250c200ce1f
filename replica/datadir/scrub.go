package datadir

import (
	"path/filepath"

	"github.com/samsalog/samsa/log"
)

// VisitFiles visits the files that identify the directory and list its replicas. The next start tolerates
// damage to the other files of the top level.
func (d *Dir) VisitFiles(visit log.FileVisitor) {
	fsys, dir := d.cfg.FS, d.cfg.Path
	d.visitFile(visit, encodeIdentity(dir, d.cfg.Self, d.id))
	count := encodeStartCount(dir, d.brokerStartCount)
	// A new file would mean that another broker has opened the directory; see StartCountPath.
	visit(count.Name, func() error { return count.Verify(fsys) }, func() error { return count.Overwrite(fsys) })
	if len(d.persistedReplicaList) > 0 {
		d.visitFile(visit, d.persistedReplicaList.encodeFile(dir))
	}
	if d.replicaListComplete {
		d.visitFile(visit, log.SmallFile{Name: filepath.Join(dir, replicaListCompleteFile), Magic: replicaListCompleteMagic, Version: fileVersion})
	}
}

// VisitLabel visits the label of the replica in path. It may be called concurrently with any method, but a
// rewrite must not overlap another write of that label.
func (d *Dir) VisitLabel(visit log.FileVisitor, path string, l Label) {
	d.visitFile(visit, l.encodeFile(path))
}

func (d *Dir) visitFile(visit log.FileVisitor, f log.SmallFile) {
	visit(f.Name, func() error { return f.Verify(d.cfg.FS) }, func() error { return writeSmallFile(d.cfg.FS, f) })
}
