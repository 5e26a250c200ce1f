package kafkaclients

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
)

// A loginProgram is one of the programs in testdata/login, with one release of its client. It takes
// the arguments ADDR TOPIC CA_FILE MECHANISM USER PASSWORD, and connects with TLS and SASL. It
// produces the value "hello", consumes it in a group with the topic's name, commits, and prints the
// value. On any error it exits with a nonzero status.
type loginProgram struct {
	command []string
	env     []string
}

// loginClients lists each client in its current release and in one from about two years earlier.
// kafkajs has had no release in that time.
var loginClients = []struct {
	name    string
	install func(*testing.T) loginProgram
	quick   bool // also runs without SAMSA_TESTS=full, because the other tests install it anyway
}{
	{"franz-go", goLogin("franz", "github.com/twmb/franz-go", ""), false},
	{"franz-go 1.18", goLogin("franz", "github.com/twmb/franz-go", "v1.18.0"), false},
	{"sarama", goLogin("sarama", "github.com/IBM/sarama", ""), false},
	{"sarama 1.43", goLogin("sarama", "github.com/IBM/sarama", "v1.43.3"), false},
	{"kafka-go", goLogin("segmentio", "github.com/segmentio/kafka-go", ""), false},
	{"kafka-go 0.4.47", goLogin("segmentio", "github.com/segmentio/kafka-go", "v0.4.47"), false},
	{"librdkafka", scriptLogin("python3", "librdkafka.py", "PYTHONPATH", &pythonDeps), true},
	{"librdkafka 2.6", scriptLogin("python3", "librdkafka.py", "PYTHONPATH", &oldPythonDeps), false},
	{"kafka-python", scriptLogin("python3", "kafkapython.py", "PYTHONPATH", &pythonDeps), true},
	{"kafka-python 2.0", scriptLogin("python3", "kafkapython.py", "PYTHONPATH", &oldPythonDeps), false},
	{"kafkajs", scriptLogin("node", "kafkajs.js", "NODE_PATH", &nodeDeps), true},
	{"java", javaLogin("4.4.0"), false},
	{"java 3.9", javaLogin("3.9.0"), false},
}

// librdkafka 2.6.0 repeats its SCRAM nonce, and logs in only if version 0 of SaslHandshake is listed.
// kafka-python 2.0.2 uses that version.
var oldPythonDeps = scriptDeps{command: []string{
	"python3", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", "confluent-kafka==2.6.0", "kafka-python==2.0.2", "--target",
}}

func TestClientsLogInWithTLSAndSASL(t *testing.T) {
	const user, password = "shop", "s3cret, or=not"
	secret := kafka.NewSecret(password)
	cert, caFile := loopbackCertificate(t)
	type login struct{ mechanism, password string }
	logins := []login{{"SCRAM-SHA-512", password}}
	full := os.Getenv("SAMSA_TESTS") == "full"
	if full {
		logins = append(logins, login{"SCRAM-SHA-256", password}, login{"PLAIN", password}, login{"SCRAM-SHA-512", "wrong"}, login{"PLAIN", "wrong"})
	}
	for _, c := range loginClients {
		t.Run(c.name, func(t *testing.T) {
			if !full && !c.quick {
				t.Skip("slow; set SAMSA_TESTS=full")
			}
			t.Parallel()
			program := c.install(t)
			for _, l := range logins {
				t.Run(fmt.Sprintf("%s correct=%t", l.mechanism, l.password == password), func(t *testing.T) {
					cluster, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1})
					require.NoError(t, err)
					defer cluster.Close()
					client := cluster.Client()
					require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "a", Partitions: 1}))
					port, err := net.Listen("tcp", "127.0.0.1:0")
					require.NoError(t, err)
					warnings := loginLog{refused: make(chan struct{}, 1)}
					listener, err := kafka.Listen(kafka.Config{
						Client: client, Listener: port, TLS: &tls.Config{Certificates: []tls.Certificate{cert}},
						Secrets: func(string) (kafka.Secret, error) { return secret, nil },
						Authorize: func(r samsa.Request) error {
							if r.Peer.Name != user {
								return fmt.Errorf("user %q has no permissions", r.Peer.Name)
							}
							return nil
						},
						Logger: slog.New(slog.NewTextHandler(&warnings, nil)),
					})
					require.NoError(t, err)

					out, stderr, runErr := program.run(t, listener.Addr(), "a", caFile, l.mechanism, user, l.password)
					if l.password != password && runErr != nil {
						warnings.awaitRefusal()
					}
					require.NoError(t, listener.Close())
					if l.password != password {
						require.Error(t, runErr)
						require.Contains(t, warnings.String(), badCredentials, stderr)
						return
					}
					require.NoError(t, runErr, "%s\n%s", stderr, &warnings)
					require.Equal(t, "hello", out)
					group, err := client.Group("a").Info(t.Context())
					require.NoError(t, err)
					require.Len(t, group.Partitions, 1)
					require.EqualValues(t, 1, group.Partitions[0].Committed)
				})
			}
		})
	}
}

const badCredentials = "unknown user or wrong password"

// A loginLog collects the log of a listener.
type loginLog struct {
	bytes.Buffer
	refused chan struct{} // receives a value once a refused login has been logged
}

func (l *loginLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(badCredentials)) {
		select {
		case l.refused <- struct{}{}:
		default:
		}
	}
	return l.Buffer.Write(line)
}

// awaitRefusal waits for the warning about a refused login. The listener logs it after it has
// responded, and not at all once it is closing.
func (l *loginLog) awaitRefusal() {
	select {
	case <-l.refused:
	case <-time.After(2 * time.Minute):
	}
}

// run runs the program to its end. It fails the test if the program hangs.
func (p loginProgram) run(t *testing.T, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var errText bytes.Buffer
	c := exec.CommandContext(ctx, p.command[0], slices.Concat(p.command[1:], args)...)
	c.Env, c.Stderr = append(os.Environ(), p.env...), &errText
	out, err := c.Output()
	require.NoError(t, ctx.Err(), "%s", &errText)
	return strings.TrimSpace(string(out)), errText.String(), err
}

// goLogin builds a program in a temporary module, so that old releases stay out of go.mod. An empty
// version selects the one that go.mod requires.
func goLogin(program, module, version string) func(*testing.T) loginProgram {
	return func(t *testing.T) loginProgram {
		if version == "" {
			version = runSetup(t, ".", "go", "list", "-m", "-f", "{{.Version}}", module)
		}
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata/login", program))))
		goMod := fmt.Sprintf("module login\ngo 1.27.0\nrequire %s %s\nrequire github.com/xdg-go/scram v1.1.2\n", module, version)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte(goMod), 0o600))
		runSetup(t, dir, "go", "build", "-mod=mod", "-o", "login")
		require.Equal(t, version, runSetup(t, dir, "go", "list", "-mod=mod", "-m", "-f", "{{.Version}}", module))
		return loginProgram{command: []string{filepath.Join(dir, "login")}}
	}
}

// scriptLogin runs a script. pathVar names the environment variable through which the interpreter
// finds the installed packages.
func scriptLogin(interpreter, file, pathVar string, deps *scriptDeps) func(*testing.T) loginProgram {
	return func(t *testing.T) loginProgram {
		deps.install()
		clientLibrary{optional: deps.optional, unavailableReason: func() string { return deps.installError }}.skipIfMissing(t)
		return loginProgram{
			command: []string{interpreter, filepath.Join("testdata/login", file)},
			env:     []string{pathVar + "=" + deps.dir, "PYTHONPYCACHEPREFIX=" + filepath.Join(deps.dir, "cache")},
		}
	}
}

func javaLogin(version string) func(*testing.T) loginProgram {
	return func(t *testing.T) loginProgram {
		if _, err := exec.LookPath("mvn"); err != nil {
			t.Skip(err)
		}
		dir := t.TempDir()
		classPath := dir + string(filepath.ListSeparator) + filepath.Join(dir, "*")
		runSetup(t, "testdata/login", "mvn", "-q", "dependency:copy-dependencies", "-Dkafka.version="+version, "-DoutputDirectory="+dir)
		runSetup(t, "testdata/login", "javac", "-cp", classPath, "-d", dir, "Login.java")
		return loginProgram{command: slices.Concat([]string{"java"}, jvmFastStartFlags, []string{"-cp", classPath, "Login"})}
	}
}

// runSetup runs a command in dir that must succeed, and returns its output.
func runSetup(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	c := exec.CommandContext(t.Context(), name, args...)
	c.Dir, c.Stderr = dir, &stderr
	out, err := c.Output()
	require.NoError(t, err, "%s\n%s%s", c, out, &stderr)
	return strings.TrimSpace(string(out))
}

// loopbackCertificate returns a self-signed certificate for 127.0.0.1, and a PEM file that holds it.
func loopbackCertificate(t *testing.T) (cert tls.Certificate, file string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "listener"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	file = filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, file
}
