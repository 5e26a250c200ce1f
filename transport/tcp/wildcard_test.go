package tcp

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWildcardBrokerCertificate(t *testing.T) {
	ours := newAuthority(t)
	config := func(name string, strict bool) Config {
		cfg := with(ours, ours.named(name))
		cfg.BrokerName, cfg.StrictNames = "broker.shop.test", strict
		return cfg
	}
	wild, wildAddr := join(t, config("*.shop.test", false), echo)
	strict, strictAddr := join(t, config("Broker.shop.test", true), echo)
	require.ErrorContains(t, call(t, wild, strictAddr), "only by a wildcard")
	require.ErrorContains(t, call(t, strict, wildAddr), "only by a wildcard")
	client, _ := join(t, config("*.shop.test", true), nil)
	require.NoError(t, call(t, client, strictAddr), "a client may have a wildcard")
	_, err := new(memory).newTCP(t, config("*.shop.test", true)).Join("b:1", echo)
	require.ErrorContains(t, err, "only by a wildcard")

	var logged bytes.Buffer
	cfg := config("broker.shop.test", false)
	cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	lenient, lenientAddr := join(t, cfg, echo)
	require.NoError(t, call(t, wild, lenientAddr))
	require.NoError(t, call(t, lenient, wildAddr))
	require.NoError(t, call(t, lenient, strictAddr))
	require.NoError(t, lenient.Close())
	require.Equal(t, 1, strings.Count(logged.String(), `WARN msg="wildcard certificate`), "%s", &logged)
}
