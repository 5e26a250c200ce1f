package tcp

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWildcardBrokerCertificateIsRejectedOrLogged(t *testing.T) {
	ca := newTestCA(t)
	config := func(name string, strict bool) Config {
		cfg := mutualTLSConfig(ca, ca.issue(name))
		cfg.BrokerName, cfg.StrictNames = "broker.shop.test", strict
		return cfg
	}
	wild, wildAddr := joinLoopback(t, config("*.shop.test", false), echo)
	strict, strictAddr := joinLoopback(t, config("Broker.shop.test", true), echo)
	require.ErrorContains(t, tryCall(t, wild, strictAddr), "only by a wildcard")
	require.ErrorContains(t, tryCall(t, strict, wildAddr), "only by a wildcard")
	client, _ := joinLoopback(t, config("*.shop.test", true), nil)
	require.NoError(t, tryCall(t, client, strictAddr), "a client may have a wildcard")
	_, err := new(memNetwork).newTCP(t, config("*.shop.test", true)).Join("b:1", echo)
	require.ErrorContains(t, err, "only by a wildcard")

	var logged bytes.Buffer
	cfg := config("broker.shop.test", false)
	cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	lenient, lenientAddr := joinLoopback(t, cfg, echo)
	require.NoError(t, tryCall(t, wild, lenientAddr))
	require.NoError(t, tryCall(t, lenient, wildAddr))
	require.NoError(t, tryCall(t, lenient, strictAddr))
	require.NoError(t, lenient.Close())
	require.Equal(t, 1, strings.Count(logged.String(), `WARN msg="wildcard certificate`), "%s", &logged)
}
