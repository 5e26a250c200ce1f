package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UpdateFeatures, versions 0 to 2.
//
// The listener has three of Kafka's feature flags (KIP-584), at fixed levels. A request for such a level
// succeeds, and any other update fails the whole request, as in Kafka. It requires OpOperate.

// featureLevels has the level of each feature flag.
var featureLevels = map[string]int16{
	"group.version":       1, // the consumer protocol of KIP-848
	"share.version":       1, // share groups (KIP-932), without dead-letter topics of the user's choice
	"transaction.version": 2, // the second protocol of transactions (KIP-890)
}

// featuresEpoch must rise when featureLevels changes. A client that is connected to listeners of two
// releases believes the higher epoch.
const featuresEpoch = 3

// describeFeatures adds the feature flags to an ApiVersions response.
func describeFeatures(resp *kmsg.ApiVersionsResponse) {
	for _, name := range slices.Sorted(maps.Keys(featureLevels)) {
		level := featureLevels[name]
		resp.SupportedFeatures = append(resp.SupportedFeatures, kmsg.ApiVersionsResponseSupportedFeature{Name: name, MinVersion: level, MaxVersion: level})
		resp.FinalizedFeatures = append(resp.FinalizedFeatures, kmsg.ApiVersionsResponseFinalizedFeature{Name: name, MinVersionLevel: level, MaxVersionLevel: level})
	}
	resp.FinalizedFeaturesEpoch = featuresEpoch
}

func (c *conn) handleUpdateFeatures(_ context.Context, req *kmsg.UpdateFeaturesRequest) kmsg.Response {
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	if resp.ErrorCode, resp.ErrorMessage = c.authorizeOnCluster(acl.Alter, samsa.OpOperate); resp.ErrorCode != 0 {
		return resp
	}
	for _, update := range req.FeatureUpdates {
		if level, known := featureLevels[update.Feature]; !known || update.MaxVersionLevel != level {
			text := fmt.Sprintf("feature %q cannot be set to %d: Samsa has only the features that it describes, at fixed levels", update.Feature, update.MaxVersionLevel)
			resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.InvalidUpdateVersion, text)
			resp.Results = nil
			return resp
		}
		resp.Results = append(resp.Results, kmsg.UpdateFeaturesResponseResult{Feature: update.Feature})
	}
	return resp
}
