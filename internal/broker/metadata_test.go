package broker_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
)

func TestBrokerServesOnlyClientsOfAdjacentReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openBroker(t)
		for release, refusal := range map[int32]string{
			upgrade.Release - 2: "behind the brokers'; upgrade it",
			upgrade.Release - 1: "",
			upgrade.Release + 1: "",
			upgrade.Release + 2: "ahead of the brokers'; upgrade them first",
		} {
			_, _, err := b.call(t, "", protocol.MetadataPoll.RequestFrame(delta.Poll{Release: release}))
			if refusal == "" {
				require.NoError(t, err, "release %d", release)
			} else {
				require.ErrorContains(t, err, refusal, "release %d", release)
			}
		}
		_, _, err := b.call(t, "", protocol.Metadata.RequestFrame(partition.MetadataRequest{}))
		require.ErrorContains(t, err, "upgrade it", "0.7.0 and earlier ask for a plain image")
	})
}
