package main

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/host"
	"github.com/stretchr/testify/require"
)

// parseServeOptions completes the options without opening a port or resolving a name.
func parseServeOptions(args string, environ ...string) (o *serveOptions, unknown []string, err error) {
	o = new(serveOptions)
	cmd := command{name: "serve", defineFlags: func(f *flagSet) func(*invocation) error { o.defineFlags(f); return nil }}
	f, _ := cmd.newFlagSet(new(invocation), new(cli.Dialer))
	if _, err = cmd.parseArgs(f, strings.Fields(args)); err != nil {
		return nil, nil, err
	}
	if unknown, err = setFlagsFromEnvironment(f, environ); err != nil {
		return nil, nil, err
	}
	return o, unknown, o.complete()
}

func TestServeOptionsDeriveAddresses(t *testing.T) {
	describe := func(e host.Endpoint) string {
		if e.Listen == "" {
			return host.Off
		} else if e.Listen != e.Advertise {
			return e.Listen + ">" + e.Advertise
		}
		return e.Listen
	}
	const secure = " -certs c -users u"
	for args, want := range map[string]string{ // native, Kafka, page and health, as listen>advertise
		"": "127.0.0.1:7070 127.0.0.1:9092 127.0.0.1:7080 off",
		"-listen 0 -kafka 19092 -page OFF -health :8080":                                "127.0.0.1:0 127.0.0.1:19092 off :8080",
		"-listen [::1]:1 -kafka localhost:02 -page off":                                 "[::1]:1 localhost:2 off off",
		"-dir d -id 2 -voters 1=127.0.0.1:1,2=127.0.0.1:2 -kafka-peers 2@[::1]:12":      "127.0.0.1:2 [::1]:12 127.0.0.1:7080 off",
		"-memory-bytes 1GB -id 2 -voters 2=b:2 -listen :7 -kafka-peers 2=b:12" + secure: ":7>b:2 b:12 127.0.0.1:7080 off",
		"-listen :7 -advertise a -kafka :0 -kafka-advertise ::1" + secure:               ":7>a:7 :0>[::1]:0 127.0.0.1:7080 off",
		"-advertise a -kafka off -kafka-peers 1=a:9 -page :80" + secure:                 "a:7070 off :80 off",
		"-insecure -kafka :9092 -kafka-advertise localhost":                             "127.0.0.1:7070 :9092>localhost:9092 127.0.0.1:7080 off",
		"-certs c":                  "127.0.0.1:7070 off off off",
		"-certs c -kafka 1 -page 2": "127.0.0.1:7070 127.0.0.1:1 127.0.0.1:2 off",
		"-dir d -id 3 -voter-only -voters 1=[::1]:1,2=[::1]:2,3=[::1]:3": "[::1]:3 off 127.0.0.1:7080 off",
	} {
		o, _, err := parseServeOptions(args)
		require.NoError(t, err, args)
		require.Equal(t, want, strings.Join([]string{describe(o.Native), describe(o.kafka), describe(o.page), describe(o.health)}, " "), args)
	}
}

func TestServeOptionsRefuseWithARemedy(t *testing.T) {
	for args, want := range map[string]string{
		"-listen :7070":                   "needs mutual TLS: give -certs DIR",
		"-advertise a:7070":               "needs mutual TLS: give -certs DIR",
		"-listen 0.0.0.0:0 -users u":      "needs mutual TLS",
		"-id 2 -voters 1=a:7070":          "voter 1 at a:7070 is on another machine, so it needs mutual TLS",
		"-kafka :9092":                    "needs TLS and logins: give -certs DIR, with tls.crt, tls.key and ca.crt, and -users FILE",
		"-kafka [::]:9092 -certs c":       "needs TLS and logins: give -users FILE",
		"-kafka-peers 1=a:9092 -users u":  "needs TLS and logins: give -certs DIR",
		"-page :7080 -certs c":            "-page :7080 is open to other machines, so it needs TLS and logins: give -users FILE",
		"-page localhost.test:1 -users u": "needs TLS and logins: give -certs DIR",

		"-insecure -listen :7070":              "others cannot dial :7070; give this machine's name with -advertise",
		"-insecure -kafka 0.0.0.0:1":           "give this machine's name with -kafka-advertise",
		"-certs c -id 2 -voters 1=a:7070":      "where 127.0.0.1:7070 is not this broker; give this machine's name with -advertise",
		"-id 2 -voters 1=127.0.0.1:7070":       "-voters has 127.0.0.1:7070 for broker 1, but this is broker 2; correct -id",
		"-id 2 -voters 1=127.0.0.1:0":          "-voters has port 0 for broker 1",
		"-voters 1=[::1]:1 -advertise [::1]:2": "-advertise is [::1]:2, but -voters has [::1]:1 for this broker",
		"-voters 1=[::1]:1":                    "-voters needs -dir, or -memory-bytes",
		"-voters a:7070,b:7070":                `"a:7070" does not begin with a broker ID`,
		"-voters 0=a:7070":                     "from 1 up",
		"-voters 1=a":                          `broker 1: "a" is no address; give HOST:PORT`,
		"-voters 1=:7070":                      "give the host of broker 1",
		"-voters 1=a:1 -voters 1=b:1":          "broker 1 is listed twice",
		"-voters 1=a:1,2=a:1":                  "a:1 is listed for two brokers",
		"-kafka PLAINTEXT://localhost:9092":    "is no address; give HOST:PORT",
		"-kafka-advertise 9092":                `-kafka-advertise: "9092" is no address`,
		"-page 70000":                          "with a port from 0 to 65535",
		"-listen off":                          "-listen 0 takes any free port",
		"-insecure -clients operator":          "so it needs -certs DIR",
		"-certs c -clients ,":                  "give at least one name",
		"-id 0":                                "broker IDs are from 1",
		"-voter-only":                          "name the brokers that do in -voters",
		"-disk-bytes 1MB -dir d":               "give 16MiB or more",
		"-disk-bytes 1GB":                      "give -dir too",
		"-memory-bytes 1MB":                    "give 16MiB or more",
		"-memory-bytes 1GB -dir d":             "give it or -dir, not both",
		"-log-level loud":                      "give debug, info, warn or error",
		"-shutdown-timeout 0s":                 "give a time such as 25s",
	} {
		_, _, err := parseServeOptions(args)
		require.ErrorAs(t, err, new(cli.UsageError), args)
		require.ErrorContains(t, err, want, args)
	}
}

func TestServeOptionsSetDiskLimit(t *testing.T) {
	o, _, err := parseServeOptions("-dir d -disk-bytes 32MiB")
	require.NoError(t, err)
	require.EqualValues(t, 32<<20, o.brokerConfig().DiskLimit)
}

func TestServeOptionsComeFromFlagsThenEnvironment(t *testing.T) {
	o, unknown, err := parseServeOptions("-rack flag",
		"SAMSA_RACK=variable", "SAMSA_ID=3\n", "SAMSA_DIR=", "SAMSA_VOTERS=1 = [::1]:1, 2@[::1]:2\n3=[::1]:3,", "SAMSA_VOTER_ONLY=true",
		"SAMSA_DISABLE_SELF_HEALING=1", "SAMSA_MEMORY_BYTES=32MiB", "SAMSA_DATA=/data", "HOME=/home/ann",
		"SAMSA_ADDR=a:7070,b:7070", "SAMSA_TLS=certs/operator", "SAMSA_GROUP_EXPIRY=720h",
		"SAMSA_PORT=tcp://10.0.0.11:7070", "SAMSA_SERVICE_HOST=10.0.0.11", "SAMSA_PORT_7070_TCP_ADDR=10.0.0.11", "SAMSA_KAFKA_SERVICE_PORT_KAFKA=9092")
	require.NoError(t, err)
	require.Equal(t, []string{"SAMSA_DATA"}, unknown)
	require.Empty(t, o.Certs)
	require.Equal(t, samsa.Config{
		ID: 3, Addr: "[::1]:3", Rack: "flag", VoterOnly: true, DisableSelfHealing: true, MemoryLimit: 32 << 20,
		Voters: []samsa.Voter{{ID: 1, Addr: "[::1]:1"}, {ID: 2, Addr: "[::1]:2"}, {ID: 3, Addr: "[::1]:3"}}, GroupExpiry: 720 * time.Hour,
	}, o.brokerConfig())

	_, _, err = parseServeOptions("", "SAMSA_ID=rides-1")
	require.ErrorAs(t, err, new(cli.UsageError))
	require.ErrorContains(t, err, `invalid value "rides-1" for SAMSA_ID`)
}

func TestServeFlagsHaveTheirOwnVariablesAndAreDocumented(t *testing.T) {
	cmd, _, _ := findCommand([]string{"serve"})
	f, _ := cmd.newFlagSet(new(invocation), new(cli.Dialer))
	var help strings.Builder
	cmd.printHelp(&help, f)
	f.VisitAll(func(one *flag.Flag) {
		variable := host.VariableOfFlag(one.Name)
		require.NotContains(t, []string{"SAMSA_ADDR", "SAMSA_TLS"}, variable)
		require.NotRegexp(t, host.InjectedVariable, variable)
		require.Regexp(t, `(?m)^  -`+one.Name+`( .*)?\n\s+\w.*; or `+variable+`\b`, help.String())
	})
}

func FuzzBrokerAddrs(f *testing.F) {
	f.Add("1=a:7070, 2 @ [::1]:07070,")
	f.Fuzz(func(t *testing.T, text string) {
		var parsed, again host.BrokerAddrs
		if parsed.Set(text) == nil {
			require.NoError(t, again.Set(parsed.String()))
			require.Equal(t, parsed, again)
		}
	})
}
