package cluster

// MetadataLevel returns the level of the cluster's metadata, as far as the view knows it.
func (r *Router) MetadataLevel() int32 {
	if v, ok := r.View.(interface{ MetadataLevel() int32 }); ok {
		return v.MetadataLevel()
	}
	return 1
}

func (v *remoteView) MetadataLevel() int32 { return v.known.Load().Level() }
