package roles

import "github.com/samsalog/samsa/partition"

// retireOrphan stops a replica whose partition the metadata neither lists nor has deleted. Its files
// may be the only copy of acknowledged records, so it reports them as removable only if the log has
// never had a record. A replica that is behind may have quarantined its records for a rebuild.
func (r *Roles) retireOrphan(id partition.ID) (removable bool) {
	if rep := r.host.RunningReplica(id); rep != nil {
		r.host.Stop(rep)
		r.dir.Vacate(rep.Label(), rep.Path, rep.Log, nil)
	}
	f, _ := r.dir.Found(id)
	return f.Log != nil && f.Damage == nil && !f.Behind && f.Log.End() == 0
}
