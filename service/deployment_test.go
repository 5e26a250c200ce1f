package service

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// withVariables adds variables such as "DIR=a ID=2" to cfg.
func withVariables(cfg Config, variables string) Config {
	for v := range strings.FieldsSeq(variables) {
		cfg.Env = append(cfg.Env, "SAMSA_"+v)
	}
	return cfg
}

func TestDeploymentAppliesVariablesOverTheCode(t *testing.T) {
	type result struct {
		mode                                mode
		dir, archive, listen, addr, ignored string
	}
	single := Config{Dir: "d", Backup: backup.Dir("b"), BackupKeep: time.Hour}
	voter := Config{Dir: "d", Certs: "c", Broker: samsa.Config{ID: 2, Voters: []samsa.Voter{{ID: 1, Addr: "a:1"}, {ID: 2, Addr: "b:1"}}}}
	for _, c := range []struct {
		cfg       Config
		variables string
		want      result
	}{
		{single, "DIR=x DIR= PORT=1", result{dir: "d", archive: "b"}},
		{single, "DIR=x BACKUP=y", result{dir: "x", archive: "y"}},
		{single, "BACKUP=off CERTS=c KAFKA=1 DATA=x dir=x", result{dir: "d", ignored: "CERTS KAFKA DATA dir"}},
		{single, "ADDR=a:1 TLS=c", result{dir: "d", archive: "b", ignored: "ADDR TLS"}},
		{single, "ADDR=a:1 TLS=c DIR=off ID=x", result{mode: modeDial, ignored: "ID"}},
		{single, "DIR=off MEMORY_BYTES=1GB", result{}},
		{single, "ID=2 VOTERS=1=a:1,2=b:1,3=c:1 CERTS=c LISTEN=:1", result{modeTCP, "d", "b", ":1", "b:1", ""}},
		{Config{Broker: samsa.Config{MemoryLimit: 1 << 30}}, "DIR=off ADDR=a:1 TLS=c", result{mode: modeDial}},
		{Config{Broker: samsa.Config{InMemory: true}}, "", result{}},
		{Config{Broker: samsa.Config{InMemory: true}}, "DIR=x", result{dir: "x"}},
		{Config{Broker: samsa.Config{InMemory: true}}, "DIR=off ADDR=a:1 TLS=c", result{mode: modeDial}},
		{voter, "", result{modeTCP, "d", "", "b:1", "b:1", ""}},
		{voter, "VOTERS=2=x:2", result{modeTCP, "d", "", "x:2", "x:2", ""}},
		{Config{Client: new(samsa.Client)}, "DIR=x BACKUP=y ADDR=a:1 SHUTDOWN_TIMEOUT=forever", result{mode: modeClient, ignored: "DIR BACKUP ADDR"}},
	} {
		d, err := newDeployment(withVariables(c.cfg, c.variables))
		require.NoError(t, err, c.variables)
		require.False(t, d.Broker.InMemory && d.Broker.Dir != "", c.variables)
		got := result{mode: d.mode, dir: d.Broker.Dir, listen: d.Native.Listen, addr: d.Native.Advertise}
		if d.store != nil {
			got.archive = filepath.Base(d.store.String())
		}
		for _, v := range d.variables {
			if d.whyIgnored(v) != "" {
				got.ignored = strings.TrimSpace(got.ignored + " " + strings.TrimPrefix(v.Name, "SAMSA_"))
			}
		}
		require.Equal(t, c.want, got, c.variables)
	}
}

func TestDeploymentRefusesWithARemedy(t *testing.T) {
	env := func(variables string) Config { return withVariables(Config{Dir: "d"}, variables) }
	for want, cfg := range map[string]Config{
		"nowhere to store records; set Config.Dir":  {},
		"nowhere to store records; set SAMSA_DIR":   env("DIR=off"),
		"with a Client has no broker":               {Dir: "d", Client: new(samsa.Client)},
		"Dir and Broker.Dir differ":                 {Dir: "d", Broker: samsa.Config{Dir: "e"}},
		"is inside the data directory":              {Dir: "d", Backup: backup.Dir("d/b")},
		"Broker.Transport is set":                   {Dir: "d", Certs: "c", Broker: voterOfThree(transport.NewNetwork(), 1)},
		"needs mutual TLS: give Config.Certs, with": {Dir: "d", Listen: ":1"},
		"SAMSA_LISTEN :1 is open to other machines": env("LISTEN=:1"),
		"needs mutual TLS: give SAMSA_CERTS, with":  env("VOTERS=1=[::1]:1,2=b:1"),
		"needs mutual TLS: give SAMSA_TLS, with":    env("DIR=off ADDR=a:1"),
		`SAMSA_ADDR: "a" is no address`:             env("DIR=off ADDR=a"),
		"this machine's name with SAMSA_ADVERTISE":  env("LISTEN=:1 INSECURE=1"),
		`invalid value "-dir" for SAMSA_ID`:         env("ID=-dir"),
		"SAMSA_DISK_BYTES is 1000000":               env("DISK_BYTES=1MB"),
		"Config.BackupKeep is 7ns":                  {Dir: "d", Backup: backup.Dir("b"), BackupKeep: 7},
		"Config.BackupInterval is -1ns":             {Dir: "d", Backup: backup.Dir("b"), BackupInterval: -1},
		"SAMSA_DIR is `\"data\"`: its quotes":       env(`DIR="data"`),
		"SAMSA_BACKUP is `'off'`: its quotes":       env("BACKUP='off'"),
		"SAMSA_TLS is `~/c`: only a shell":          env("DIR=off ADDR=a:1 TLS=~/c"),
		"unset the variable, or set it to off":      env("BACKUP=False"),
		"set Config.Backup to a store":              env("BACKUP=s3://b/x"),
		"need SAMSA_BACKUP":                         env("BACKUP_KEEP=1d"),
	} {
		_, err := newDeployment(cfg)
		require.ErrorContains(t, err, want)
	}
}

func TestDeploymentAcceptsAnOddPathThatExistsOrIsIgnored(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("no", 0o700))
	d, err := newDeployment(withVariables(Config{}, "DIR=no TLS=~/c RACK=none"))
	require.NoError(t, err)
	require.Equal(t, "no", d.Broker.Dir)
}

func FuzzDeploymentNeverExposesAnUnprotectedPort(f *testing.F) {
	f.Add("ID=2 VOTERS=1=[::1]:1,2=[::1]:2 LISTEN=7 DISK_BYTES=1GB GROUP_EXPIRY=2d VOTER_ONLY=1")
	f.Add("ADVERTISE=a:1")
	f.Fuzz(func(t *testing.T, variables string) {
		if d, err := newDeployment(withVariables(Config{Dir: "d"}, variables+" BACKUP=")); err == nil && d.Native.IsRemote() {
			require.True(t, d.Certs != "" || d.Insecure)
		}
	})
}

func TestVariablesTurnOneProgramIntoABrokerAndItsClient(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Broker: samsa.Config{DiskHeadroom: -1}, ShutdownTimeout: -1}
	broker := openFixture(t, withVariables(cfg, "LISTEN=0 PAGE=0"))
	require.Contains(t, broker.logged(), `msg="variable ignored" variable=SAMSA_PAGE`)
	require.NoError(t, broker.Broker().Ready(t.Context()))

	client := openFixture(t, withVariables(cfg, "DIR=off ADDR="+broker.Client().Cluster().Brokers[0].Addr))
	require.Nil(t, client.Broker())
	require.NoError(t, inbox.Send(t.Context(), client.App, "a"))
	require.NoError(t, client.Close())
	require.ErrorIs(t, client.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "late"}), samsa.ErrClosed)
	require.Equal(t, []string{"a"}, broker.values(inbox))
}

func TestCustomTransportTakesItsAddressFromTheVoters(t *testing.T) {
	for _, c := range []struct{ addr, variables, want string }{
		{"", "", "b"},
		{"", "ID=3", "c"},
		{"", "VOTERS=1=x:1,2=y:1", "y:1"},
		{"", "VOTERS=1=x:1 ADVERTISE=z:1", "z:1"},
		{"own", "VOTERS=1=x:1,2=y:1", "own"},
		{"", "VOTERS=1=x:1", ""},
		{"", "ID=4", ""},
	} {
		broker := voterOfThree(transport.NewNetwork(), 2)
		broker.Addr = c.addr
		d, err := newDeployment(withVariables(Config{Dir: "d", Broker: broker}, c.variables))
		if c.want == "" {
			require.ErrorContains(t, err, "has no address; list it in SAMSA_VOTERS, or set SAMSA_ADVERTISE")
			continue
		}
		require.NoError(t, err, c.variables)
		require.Equal(t, c.want, d.Native.Advertise, c.variables)
	}
}
