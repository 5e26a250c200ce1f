package differential

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestUpdateFeatures(t *testing.T) {
	type update = kmsg.UpdateFeaturesRequestFeatureUpdate
	current := update{Feature: "group.version", MaxVersionLevel: 1, UpgradeType: 1}
	unknown := update{Feature: "unknown.version", MaxVersionLevel: 1, UpgradeType: 1}
	run(t, func(c *client) {
		for _, version := range []int16{0, 2} {
			try := func(label string, updates ...update) {
				send(c, label, version, &kmsg.UpdateFeaturesRequest{FeatureUpdates: updates, TimeoutMillis: adminTimeoutMillis})
			}
			try("the current level", current)
			try("the current level of transactions", update{Feature: "transaction.version", MaxVersionLevel: 2, UpgradeType: 1})
			try("an unsupported level", update{Feature: "group.version", MaxVersionLevel: 99, UpgradeType: 1})
			try("a lower level", update{Feature: "group.version", UpgradeType: 1})
			try("an unknown feature", unknown)
			try("a valid and an invalid update", current, unknown)
			try("no updates")
		}
	})
}
