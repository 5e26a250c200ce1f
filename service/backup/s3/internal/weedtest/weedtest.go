// Package weedtest runs SeaweedFS, a real S3 server, on the loopback interface.
package weedtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// The server's bucket and users. All users have the same secret.
const (
	Bucket    = "archives"
	adminKey  = "admin" // SeaweedFS creates a missing bucket when this user writes to it
	WriterKey = "writer"
	ReaderKey = "reader" // may only read and list
	SecretKey = "secret-of-the-tests"
)

const identities = `{"identities": [
	{"name": "admin", "credentials": [{"accessKey": "` + adminKey + `", "secretKey": "` + SecretKey + `"}], "actions": ["Admin", "Read", "Write", "List"]},
	{"name": "writer", "credentials": [{"accessKey": "` + WriterKey + `", "secretKey": "` + SecretKey + `"}], "actions": ["Read", "Write", "List"]},
	{"name": "reader", "credentials": [{"accessKey": "` + ReaderKey + `", "secretKey": "` + SecretKey + `"}], "actions": ["Read", "List"]}
]}`

// A Server is a SeaweedFS process with its directory.
type Server struct {
	Addr string // of the S3 API, without TLS

	dir     string
	args    []string
	sockets []string // files that the process creates outside dir, and that no flag moves
	process *exec.Cmd
	exited  chan struct{}
}

var (
	shared      Server
	startShared = sync.OnceValue(shared.create)
)

// Main runs the tests without the user's AWS settings, and then removes the server.
func Main(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	m.Run()
	shared.Kill()
	os.RemoveAll(shared.dir)
}

// Shared returns the server of this test binary, whose TestMain must call [Main]. If the program
// weed is missing, it skips the test, or fails it if $CI is true.
func Shared(t testing.TB) *Server {
	t.Helper()
	err := startShared()
	if errors.Is(err, exec.ErrNotFound) && os.Getenv("CI") != "true" {
		t.Skip("needs SeaweedFS: put weed in PATH, or run .ci/run s3")
	} else if err != nil {
		t.Fatal(err)
	}
	return &shared
}

func (s *Server) create() (err error) {
	if s.dir, err = os.MkdirTemp("", "weed"); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(s.dir, "s3.json"), []byte(identities), 0o600); err != nil {
		return err
	}
	s.args = []string{
		"server", "-dir=" + s.dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=1024",
		"-master.peers=none", "-volume.max=32", "-volume.minFreeSpace=0", "-filer", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
	}
	var listeners []net.Listener // open until all ports are chosen, so that they differ
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc", "s3.port"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		listeners = append(listeners, l)
		port := l.Addr().(*net.TCPAddr).Port
		s.args = append(s.args, fmt.Sprintf("-%s=%d", flag, port))
		if part, ok := strings.CutSuffix(flag, ".port.grpc"); ok {
			s.sockets = append(s.sockets, fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", part, port))
		}
		s.Addr = l.Addr().String()
	}
	for _, l := range listeners {
		l.Close()
	}
	return s.Start()
}

// Start starts the process, and waits until it stores objects. That takes 15 s, the fixed warm-up time
// of SeaweedFS's master, which lets only the very first write through.
func (s *Server) Start() error {
	var output bytes.Buffer
	process := exec.Command("weed", s.args...)
	process.Dir, process.Stdout, process.Stderr = s.dir, &output, &output
	if err := process.Start(); err != nil {
		return err
	}
	s.process, s.exited = process, make(chan struct{})
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	go func() {
		process.Wait()
		cancel()
		close(s.exited)
	}()
	for {
		attempt, stop := context.WithTimeout(ctx, time.Second) // the server's own retries back off further
		err := errors.Join(s.Put(attempt, "first"), s.Put(attempt, "second"))
		stop()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			s.Kill()
			return fmt.Errorf("SeaweedFS did not start: %w\n%s", err, &output)
		}
	}
}

// Put stores a small object under any key, and creates the bucket if necessary.
func (s *Server) Put(ctx context.Context, key string) error {
	client, err := minio.New(s.Addr, &minio.Options{Creds: credentials.NewStaticV4(adminKey, SecretKey, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		return err
	}
	exists, err := client.BucketExists(ctx, Bucket)
	if err == nil && !exists {
		err = client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{})
	}
	if err == nil {
		_, err = client.PutObject(ctx, Bucket, key, strings.NewReader(key), int64(len(key)), minio.PutObjectOptions{})
	}
	return err
}

// Kill kills the process, and keeps its directory.
func (s *Server) Kill() {
	if s.process != nil {
		s.process.Process.Kill()
		<-s.exited
	}
	for _, socket := range s.sockets {
		os.Remove(socket)
	}
}
