package node

// MetadataLevel returns the level of the cluster's metadata. See [partition.NewestLevel].
func (p *metadataCache) MetadataLevel() int32 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.table.Level()
}
