package kafka

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UpdateFeatures, versions 0 to 2.
//
// The listener has one of Kafka's feature flags (KIP-584), at a fixed level. A request for that level
// succeeds, and any other update fails the whole request, as in Kafka. It requires OpOperate.

// Level 1 of group.version enables the consumer protocol of KIP-848.
const (
	groupFeature      = "group.version"
	groupFeatureLevel = 1
)

// describeFeatures adds the feature flags to an ApiVersions response.
func describeFeatures(resp *kmsg.ApiVersionsResponse) {
	resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: groupFeature, MinVersion: groupFeatureLevel, MaxVersion: groupFeatureLevel}}
	resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: groupFeature, MinVersionLevel: groupFeatureLevel, MaxVersionLevel: groupFeatureLevel}}
	resp.FinalizedFeaturesEpoch = 1
}

func (c *conn) handleUpdateFeatures(_ context.Context, req *kmsg.UpdateFeaturesRequest) kmsg.Response {
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	if !c.isAuthorized(samsa.OpOperate, "", "") {
		resp.ErrorCode = errcode.ClusterAuthorizationFailed
		return resp
	}
	for _, update := range req.FeatureUpdates {
		if update.Feature != groupFeature || update.MaxVersionLevel != groupFeatureLevel {
			text := fmt.Sprintf("feature %q cannot be set to %d: Samsa has only %s, which is always %d", update.Feature, update.MaxVersionLevel, groupFeature, groupFeatureLevel)
			resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.InvalidUpdateVersion, text)
			resp.Results = nil
			return resp
		}
		resp.Results = append(resp.Results, kmsg.UpdateFeaturesResponseResult{Feature: update.Feature})
	}
	return resp
}
