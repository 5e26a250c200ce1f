package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// A story runs three brokers and a service, each in a process of its own.
type story struct {
	ctx     context.Context
	dir     string
	brokers map[int]*exec.Cmd // by ID
}

// tellStory ends a broker with kill -9 while the service works, and starts it again.
func tellStory(ctx context.Context) {
	for _, addr := range strings.Split(*brokers, ",") { // Another program may use it.
		listener, err := net.Listen("tcp", addr)
		check(err)
		check(listener.Close())
	}
	dir, err := os.MkdirTemp("", "rides-")
	check(err)
	*certs = filepath.Join(dir, "certs")
	makeCertificates(ctx)

	s := &story{ctx: ctx, dir: dir, brokers: make(map[int]*exec.Cmd)}
	for id := 1; id <= 3; id++ {
		s.startBroker(id)
	}
	service := s.command("service", "-rides", fmt.Sprint(*rides))
	service.Stderr = os.Stderr
	output, err := service.StdoutPipe()
	s.check(errors.Join(err, service.Start()))
	lines := bufio.NewScanner(output)
	for line := 1; lines.Scan(); line++ {
		fmt.Println(lines.Text())
		switch line { // Meanwhile the service goes on.
		case 2: // A quarter of the rides is acknowledged.
			s.kill(2)
			say("broker 2 was ended by kill -9")
		case 3:
			s.startBroker(2)
			say("broker 2 starts again, and copies what it missed")
		}
	}
	s.check(service.Wait())
	s.kill(1, 2, 3)
	check(os.RemoveAll(dir))
}

// command returns a command that runs this program in another role.
func (s *story) command(role string, args ...string) *exec.Cmd {
	program, err := os.Executable()
	s.check(err)
	args = append([]string{role, "-brokers", *brokers, "-certs", filepath.Join(*certs, role)}, args...)
	return exec.CommandContext(s.ctx, program, args...)
}

// startBroker starts a broker. If it ran before, it finds its data again.
func (s *story) startBroker(id int) {
	data := filepath.Join(s.dir, fmt.Sprint("broker-", id))
	logs, err := os.OpenFile(data+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	s.check(err)
	defer logs.Close()
	broker := s.command("broker", "-id", fmt.Sprint(id), "-data", data)
	broker.Stderr = logs
	s.check(broker.Start())
	s.brokers[id] = broker
}

func (s *story) kill(ids ...int) {
	for _, id := range ids {
		_ = s.brokers[id].Process.Kill()
		_ = s.brokers[id].Wait()
	}
}

// check ends all processes if err is not nil.
func (s *story) check(err error) {
	if err != nil {
		s.kill(slices.Collect(maps.Keys(s.brokers))...)
		check(fmt.Errorf("%w; the logs of the brokers are in %s", err, s.dir))
	}
}
