package realkafka

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

//go:embed pom.xml
var pom []byte

// ErrUnavailable means that Java or Maven is not installed.
var ErrUnavailable = errors.New("a real Kafka needs Java 17 or later, and Maven")

// jvmFlags favor a short startup over peak throughput, and log only warnings and errors.
var jvmFlags = []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx600m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"}

// Classpath returns the Java class path of Kafka's broker, console tools and Streams. Maven
// downloads them on the first call, unless the environment variable SAMSA_KAFKA_CLASSPATH is set.
func Classpath() (string, error) { return resolveClasspath() }

var resolveClasspath = sync.OnceValues(func() (string, error) {
	if _, err := exec.LookPath("java"); err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if path := os.Getenv("SAMSA_KAFKA_CLASSPATH"); path != "" {
		return path, nil
	}
	if _, err := exec.LookPath("mvn"); err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	dir, err := os.MkdirTemp("", "realkafka")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	project, output := filepath.Join(dir, "pom.xml"), filepath.Join(dir, "classpath")
	if err := os.WriteFile(project, pom, 0o600); err != nil {
		return "", err
	}
	if err := run(exec.Command("mvn", "--quiet", "--batch-mode", "--file", project, "dependency:build-classpath", "-Dmdep.outputFile="+output)); err != nil {
		return "", err
	}
	path, err := os.ReadFile(output)
	return strings.TrimSpace(string(path)), err
})

// Java returns a command that runs Java with Kafka on the class path. args are further JVM options,
// the main class or source file, and its arguments.
func Java(ctx context.Context, args ...string) (*exec.Cmd, error) {
	path, err := Classpath()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "java", slices.Concat(jvmFlags, args)...)
	cmd.Env = append(os.Environ(), "CLASSPATH="+path) // keeps the command line short in error messages
	return cmd, nil
}

func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}
