package group

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/classic"
)

func TestMemberWeightCountsTheDataOfAClassicClient(t *testing.T) {
	require.EqualValues(t, 3, memberWeight(nil, &classic.Member{Client: string(make([]byte, 8<<10))}))
}
