package service_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

func TestStateHasTheMinISROfItsInputAndAtLeastTheDefaultReplicas(t *testing.T) {
	for _, test := range []struct{ inputReplicas, minISR, stateReplicas int }{{1, 1, 3}, {2, 2, 3}, {4, 3, 4}} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Start(t, 4)
			input := samsa.TopicConfig{Name: "sold", Partitions: 1, Replicas: test.inputReplicas, MinISR: test.minISR}
			require.NoError(t, c.Client().CreateTopic(t.Context(), input))
			app := openStateApp(t, c)
			service.HandleState(app, "statistics", soldItems, soldCounts, countSold)
			_, err := soldCounts.Table(t.Context(), app)
			require.NoError(t, err)
			info, err := c.Client().Topic("counts").Info(t.Context())
			require.NoError(t, err)
			require.Equal(t, test.stateReplicas, info.Config.Replicas)
			require.Equal(t, test.minISR, info.Config.MinISR)
		})
	}
}
