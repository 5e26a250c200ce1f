package keystate

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLineageDetectsReplacedInput(t *testing.T) {
	const (
		originA   = `{"topic":"moves","topic_id":"a","owner_id":"1"}`
		originB   = `{"topic":"moves","topic_id":"b","owner_id":"1"}`
		replacedA = `{"topic":"moves","topic_id":"a","owner_id":"1","replaced":true}`
		otherName = `{"topic":"sales","topic_id":"a","owner_id":"1"}`
		markA     = `{"partition":0,"input_id":"a","owner_id":"1"}`
		markB     = `{"partition":0,"input_id":"b","owner_id":"1"}`
		markC2    = `{"partition":0,"input_id":"c","owner_id":"2"}`
	)
	for name, test := range map[string]struct {
		records          []string
		topicID, ownerID string
		replaced, mixed  bool
	}{
		"no records":                {nil, "a", "1", false, false},
		"unchanged":                 {[]string{originA, markA}, "a", "1", false, false},
		"new input":                 {[]string{originA}, "b", "1", true, false},
		"new input after marks":     {[]string{markA}, "b", "1", true, false},
		"another input's origin":    {[]string{otherName}, "b", "1", false, false},
		"both new":                  {[]string{originA, markA}, "c", "2", false, false},
		"both new, and committed":   {[]string{markA, markC2}, "c", "2", false, false},
		"both new during the pause": {[]string{markA, replacedA}, "c", "2", true, false},
		"late mark of the former":   {[]string{originA, replacedA, markA}, "c", "2", true, false},
		"late replacement":          {[]string{originA, originB, markB, replacedA}, "b", "1", false, false},
		"committed on the new":      {[]string{markA, markB}, "b", "1", false, true},
		"committed in a rollback":   {[]string{originA, replacedA, markB}, "b", "1", false, true},
		"mixed, and both new":       {[]string{markA, markB, markC2}, "c", "2", false, true},
	} {
		all := make(lineages)
		for _, record := range test.records {
			all.add("moves", []byte(record))
		}
		l := all["moves"]
		require.Equal(t, test.replaced, l.latest.isReplacedBy(origin{Topic: "moves", TopicID: test.topicID, OwnerID: test.ownerID}), name)
		require.Equal(t, test.mixed, l.mixed, name)
	}
}

// Earlier releases know only claims and marks.
func TestOriginIsNeitherClaimNorMark(t *testing.T) {
	record, err := json.Marshal(origin{Topic: "moves", TopicID: "a", OwnerID: "1", Replaced: true})
	require.NoError(t, err)
	require.JSONEq(t, `{"topic":"moves","topic_id":"a","owner_id":"1","replaced":true}`, string(record))
	require.Nil(t, nextClaim(nil, record))
	var m mark
	require.NoError(t, json.Unmarshal(record, &m))
	require.Empty(t, m.InputID)
}
