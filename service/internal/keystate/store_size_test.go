package keystate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestPutChargesForKeyAndValue(t *testing.T) {
	store := NewCache(noValues).NewStore()
	defer store.Close()
	require.Equal(t, entryOverheadBytes+8, store.Put("key", Version{}, &samsa.Record{Key: []byte("key"), Value: []byte("value"), Offset: -1}))
}
