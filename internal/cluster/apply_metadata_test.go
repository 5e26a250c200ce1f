package cluster

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
)

// applyMetadata installs a complete image if it supersedes the current one, and reports whether it did.
func (v *remoteMetadataView) applyMetadata(image partition.Image, hidden delta.HiddenTopics) (bool, error) {
	next, err := delta.NewView().Apply(delta.Update{Image: image, Hidden: hidden})
	if err != nil || !next.Supersedes(v.snapshot.Load().View) {
		return false, err
	}
	v.install(next)
	return true, nil
}
