// Package weedtest runs SeaweedFS, a real S3 server, on the loopback interface.
package weedtest

import (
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

// A Server is SeaweedFS in two processes. The S3 gateway is separate, because it restarts much faster
// than the storage.
type Server struct {
	Addr string // of the S3 API, without TLS

	dir              string
	storage, gateway process
}

var (
	shared      Server
	startShared = sync.OnceValue(func() error {
		if shared.create() == nil {
			return nil
		}
		os.RemoveAll(shared.dir)
		return shared.create() // another process may have taken one of the ports
	})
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
	shared.gateway.kill()
	shared.storage.kill()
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
	ports, err := freePorts(8)
	if err != nil {
		return err
	}
	master, masterRPC, volume, volumeRPC, filer, filerRPC, s3, s3RPC := ports[0], ports[1], ports[2], ports[3], ports[4], ports[5], ports[6], ports[7]
	s.Addr = "127.0.0.1:" + s3
	s.storage = process{
		args: []string{
			"server", "-dir=" + s.dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
			"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024", "-master.port=" + master, "-master.port.grpc=" + masterRPC,
			"-volume.max=32", "-volume.minFreeSpace=0", "-volume.port=" + volume, "-volume.port.grpc=" + volumeRPC,
			"-filer", "-filer.localSocket=filer.sock", "-filer.port=" + filer, "-filer.port.grpc=" + filerRPC,
		},
		sockets: []string{"master-grpc-" + masterRPC, "volume-grpc-" + volumeRPC, "filer-grpc-" + filerRPC},
	}
	s.gateway = process{
		args: []string{
			"s3", "-config=s3.json", "-filer=127.0.0.1:" + filer + "." + filerRPC,
			"-ip.bind=127.0.0.1", "-port=" + s3, "-port.grpc=" + s3RPC, "-port.iceberg=0", "-localSocket=s3.sock",
		},
		sockets: []string{"s3-grpc-" + s3RPC},
	}
	if err := s.storage.start(s.dir); err != nil {
		return err
	}
	return s.Start()
}

func freePorts(n int) (ports []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close() // only at the end, so that the ports differ
		ports = append(ports, fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
	}
	return ports, nil
}

// Kill kills the gateway.
func (s *Server) Kill() { s.gateway.kill() }

// Start starts the gateway, and waits until it stores objects. The first time, that takes the 15 s for
// which SeaweedFS's master warms up, and lets only the very first write through.
func (s *Server) Start() error {
	if err := s.gateway.start(s.dir); err != nil {
		return err
	}
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second) // the server's own retries back off further
		err := errors.Join(s.Put(ctx, "first"), s.Put(ctx, "second"))
		cancel()
		if err == nil {
			return nil
		}
		if s.storage.running.Err() != nil || s.gateway.running.Err() != nil || time.Now().After(deadline) {
			s.gateway.kill()
			s.storage.kill()
			return fmt.Errorf("SeaweedFS did not start: %w\n%s%s", err, &s.storage.output, &s.gateway.output)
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
