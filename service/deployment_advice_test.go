package service

import (
	"errors"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

func TestOpenRecommendsVariablesOnlyWithEnv(t *testing.T) {
	_, err := Open(t.Context(), Config{})
	require.ErrorContains(t, err, "set Config.Dir, or Config.Client to use a cluster")
	require.ErrorContains(t, err, "only if Config.Env is set")

	_, err = Open(t.Context(), Config{Env: []string{"HOME=/"}})
	require.ErrorContains(t, err, "or Config.Client or SAMSA_ADDR to use a cluster")
	require.NotContains(t, err.Error(), "Config.Env")
}

func TestOpenNamesFieldInsteadOfIgnoredVariable(t *testing.T) {
	_, err := Open(t.Context(), withVariables(Config{Client: new(samsa.Client), BackupKeep: 7}, "MAX_JOB_IDS=5"))
	require.ErrorContains(t, err, "Config.BackupKeep is 7ns")
}

func TestDeploymentNamesItsOwnSettingsForEngineFields(t *testing.T) {
	const advice = "Config.Voters, Config.TLS, Config.FoundingDelay, -clients"
	for want, cfg := range map[string]Config{
		"Config.Broker.Voters, Config.Certs, Config.Broker.FoundingDelay, SAMSA_CLIENTS in Config.Env": {Dir: "d", Listen: "7070"},
		"Config.Broker.Voters, Config.TLS, Config.Broker.FoundingDelay, SAMSA_CLIENTS in Config.Env":   {Dir: "d", Broker: voterOfThree(transport.NewNetwork(), 1)},
		"SAMSA_VOTERS, SAMSA_CERTS, SAMSA_FOUNDING_DELAY, SAMSA_CLIENTS":                               withVariables(Config{Dir: "d"}, "LISTEN=7070"),
	} {
		d, err := newDeployment(cfg)
		require.NoError(t, err)
		require.EqualError(t, d.explain(errors.New(advice)), want)
	}
}

func TestBrokerOfAppLogsSettingsOfApp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		logger := slog.New(slog.NewTextHandler(&out, nil))
		app, err := Open(t.Context(), Config{Broker: samsa.Config{MemoryLimit: 1 << 30}, Logger: logger})
		require.NoError(t, err)
		require.NoError(t, app.Close())
		app.deployment.Broker.Logger.Warn("invited", "remedy", "update Config.Voters")
		require.Contains(t, out.String(), `remedy="update Config.Broker.Voters"`)
	})
}

func TestFieldOfFlagNamesExistingFields(t *testing.T) {
	for flag, path := range fieldOfFlag {
		typ := reflect.TypeFor[Config]()
		for name := range strings.SplitSeq(path, ".") {
			field, ok := typ.FieldByName(name)
			require.True(t, ok, "-%s: Config.%s", flag, path)
			typ = field.Type
		}
	}
}
