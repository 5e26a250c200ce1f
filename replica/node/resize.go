package node

import "github.com/samsalog/samsa/partition"

// Image returns this broker's image of the cluster.
func (n *Node) Image() partition.Image {
	image, _ := n.metadataSince(partition.MetadataRequest{After: -1}, 0)
	return image
}

// Resize returns the cluster's most recent resize.
func (p *metadataCache) Resize() partition.Resize {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.table.Resize()
}

// PinnedLeader calls [partition.Table.PinnedLeader] on the latest metadata.
func (n *Node) PinnedLeader(id partition.ID) partition.BrokerID {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.table.PinnedLeader(id)
}

// Mismatch calls [partition.Table.Mismatch] on the latest metadata.
func (n *Node) Mismatch(topic partition.Topic, want partition.TopicConfig) error {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.table.Mismatch(topic, want)
}
