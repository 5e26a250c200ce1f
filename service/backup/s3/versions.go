package s3

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/samsalog/samsa/service/backup"
)

// recordVersion detects versioning without the permission to read the bucket's settings.
func (s *store) recordVersion(id string) {
	if id != "" && id != "null" {
		s.versioned.Store(true)
	}
}

var _ backup.DeletionChecker = (*store)(nil)

// CheckDeletion returns an error if deleted objects stay in the bucket for ever. Package backup calls it
// after pruning. The store does not delete versions itself, because they are the bucket owner's protection
// against a client that deletes too much.
func (s *store) CheckDeletion(ctx context.Context) error {
	if !s.versioned.Load() {
		return nil
	}
	problem := fmt.Sprintf("bucket %s is versioned, so pruning frees nothing without a lifecycle rule that expires the noncurrent versions below %q", s.bucket, s.prefix)
	cfg, err := s.client.GetBucketLifecycle(ctx, s.bucket)
	switch {
	case err == nil && slices.ContainsFunc(cfg.Rules, s.expiresDeletedObjects):
		return nil
	case err == nil, minio.ToErrorResponse(err).Code == "NoSuchLifecycleConfiguration":
		return fmt.Errorf("%s; add one", problem)
	}
	return fmt.Errorf("%s; to have that checked, allow s3:GetLifecycleConfiguration (%w)", problem, err)
}

// expiresDeletedObjects reports whether a rule removes the archive's deleted objects. These have no tags,
// and only one version each.
func (s *store) expiresDeletedObjects(r lifecycle.Rule) bool {
	expiration, filter := r.NoncurrentVersionExpiration, r.RuleFilter
	return r.Status == "Enabled" && expiration.NoncurrentDays > 0 && expiration.NewerNoncurrentVersions == 0 &&
		filter.Tag.IsEmpty() && len(filter.And.Tags) == 0 && strings.HasPrefix(s.prefix, r.Prefix+filter.Prefix+filter.And.Prefix)
}
