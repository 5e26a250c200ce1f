package groups

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFirstAssignorThatCoordinatorSupportsIsChosen(t *testing.T) {
	for _, tt := range []struct {
		names []string
		want  string
	}{
		{[]string{"range", "roundrobin"}, "range"}, // librdkafka
		{[]string{"range", "cooperative-sticky"}, "range"},
		{[]string{"roundrobin", "range"}, "roundrobin"},
		{[]string{"sticky", "range"}, ""},
		{[]string{"cooperative-sticky", "range"}, "cooperative-sticky"},
		{[]string{"mine", "range"}, "range"},
		{[]string{"RoundRobinAssigner"}, ""}, // kafkajs
	} {
		var list []kmsg.JoinGroupRequestProtocol
		for _, name := range tt.names {
			list = append(list, kmsg.JoinGroupRequestProtocol{Name: name})
		}
		require.Equal(t, tt.want, chooseAssignor(list), "%v", tt.names)
	}
}
