package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"
)

const kafkaVersion = "4.4.0"

// An apacheKafka is an Apache Kafka cluster of one or three brokers, each of which is also a
// controller.
type apacheKafka struct {
	*brokerProcesses
	kafkaClient
	classPath   string
	configFiles []string // path of each broker's configuration file
}

// newKafka writes each broker's configuration and formats its storage directory, as an
// administrator does before the first start.
func newKafka(ctx context.Context, s setup) (cluster, error) { return newKafkaWith(ctx, s, "") }

// newKafkaWithSyncedLogs also fsyncs the internal topics, which hold the state of transactions.
func newKafkaWithSyncedLogs(ctx context.Context, s setup) (cluster, error) {
	return newKafkaWith(ctx, s, "log.flush.interval.messages=1\n")
}

// newDefaultKafka fsyncs nothing, whatever the scenario.
func newDefaultKafka(ctx context.Context, s setup) (cluster, error) {
	s.fsync = false
	return newKafka(ctx, s)
}

// newKafkaWith is like newKafka, with further lines of configuration.
func newKafkaWith(ctx context.Context, s setup, properties string) (cluster, error) {
	dir, replicas := s.dir, s.replicas
	k := &apacheKafka{classPath: *classPath}
	if k.classPath == "" {
		var err error
		if k.classPath, err = findKafka(ctx, *kafkaDir); err != nil {
			return nil, err
		}
	}
	var err error
	if k.brokerProcesses, err = newBrokerProcesses(s); err != nil {
		return nil, err
	}
	k.seeds = k.addrs
	if k.dialTLS, err = s.tlsConfig(); err != nil {
		return nil, err
	}
	if s.fsync {
		k.topicConfig = map[string]*string{"flush.messages": new("1")}
	}
	var voters []string
	for i, port := range k.ports[replicas:] {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, port))
	}
	formats, ctx := errgroup.WithContext(ctx)
	for i, addr := range k.addrs {
		config := fmt.Sprintf(`process.roles=broker,controller
node.id=%[1]d
controller.quorum.voters=%[2]s
listeners=BROKER://%[3]s,CONTROLLER://127.0.0.1:%[4]d
inter.broker.listener.name=BROKER
controller.listener.names=CONTROLLER
offsets.topic.replication.factor=%[5]d
log.dirs=%[6]s
`, i+1, strings.Join(voters, ","), addr, k.ports[replicas+i], replicas, filepath.ToSlash(filepath.Join(dir, fmt.Sprint("data", i+1))))
		file := filepath.Join(dir, fmt.Sprintf("server%d.properties", i+1))
		if err := os.WriteFile(file, []byte(config+kafkaSecurityConfig(s)+properties), 0o600); err != nil {
			return nil, err
		}
		k.configFiles = append(k.configFiles, file)
		formats.Go(func() error {
			format := exec.CommandContext(ctx, "java", "-cp", k.classPath, "kafka.tools.StorageTool",
				"format", "--cluster-id", "Y29tcGFyZS1zYW1zYS0wMQ", "--config", file)
			if out, err := format.CombinedOutput(); err != nil {
				return fmt.Errorf("format Kafka's directory: %w\n%s", err, out)
			}
			return nil
		})
	}
	return k, formats.Wait()
}

// kafkaSecurityConfig returns the properties that select the protocol of both listeners.
func kafkaSecurityConfig(s setup) string {
	if !s.tls {
		return "listener.security.protocol.map=BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT\n"
	}
	return fmt.Sprintf(`listener.security.protocol.map=BROKER:SSL,CONTROLLER:SSL
ssl.client.auth=required
ssl.keystore.type=PEM
ssl.keystore.location=%s
ssl.truststore.type=PEM
ssl.truststore.location=%s
`, filepath.ToSlash(filepath.Join(s.dir, identityFile)), filepath.ToSlash(filepath.Join(s.dir, authorityFile)))
}

// start launches the brokers with the JVM flags of Kafka's own start script.
func (k *apacheKafka) start(ctx context.Context) error {
	var cmds []*exec.Cmd
	for _, config := range k.configFiles {
		cmds = append(cmds, exec.Command("java", "-Xms1G", "-Xmx1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
			"-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent",
			"-cp", k.classPath, "kafka.Kafka", config))
	}
	return k.launch(ctx, cmds)
}

// findKafka returns the class path of the Kafka installation in dir. If dir is empty, it resolves
// the class path with Maven, which downloads Kafka on first use. The error explains why Kafka is
// unavailable.
func findKafka(ctx context.Context, dir string) (string, error) {
	if _, err := exec.LookPath("java"); err != nil {
		return "", errors.New("java is not installed")
	}
	if dir != "" {
		libs := filepath.Join(dir, "libs")
		if found, _ := filepath.Glob(filepath.Join(libs, "kafka_*.jar")); len(found) == 0 {
			return "", fmt.Errorf("%s has no kafka_*.jar; name the directory of an installed Kafka", libs)
		}
		return filepath.Join(libs, "*"), nil
	}
	if _, err := exec.LookPath("mvn"); err != nil {
		return "", errors.New("Maven is not installed; install it, or name an installed Kafka with -kafka")
	}
	temp, err := os.MkdirTemp("", "compare-maven-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(temp) }()
	const pom = `<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>compare</groupId><artifactId>compare</artifactId><version>1</version>
  <dependencies><dependency>
    <groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>` + kafkaVersion + `</version>
  </dependency></dependencies>
</project>`
	if err := os.WriteFile(filepath.Join(temp, "pom.xml"), []byte(pom), 0o600); err != nil {
		return "", err
	}
	maven := exec.CommandContext(ctx, "mvn", "-q", "-B", "dependency:build-classpath", "-Dmdep.outputFile=classpath")
	maven.Dir = temp
	if out, err := maven.CombinedOutput(); err != nil {
		first, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
		return "", fmt.Errorf("Maven cannot find Kafka %s: %w: %s", kafkaVersion, err, first)
	}
	classPath, err := os.ReadFile(filepath.Join(temp, "classpath"))
	return strings.TrimSpace(string(classPath)), err
}
