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

// A demo runs three brokers and a service as child processes.
type demo struct {
	ctx     context.Context
	dir     string
	brokers map[int]*exec.Cmd // keyed by broker ID
}

// runDemo starts the brokers and the service. While the service is running, it kills one broker
// with kill -9 and later restarts it.
func runDemo(ctx context.Context) {
	for addr := range strings.SplitSeq(*brokerAddrs, ",") { // Fail early if an address is in use.
		listener, err := net.Listen("tcp", addr)
		exitOnError(err)
		exitOnError(listener.Close())
	}
	dir, err := os.MkdirTemp("", "rides-")
	exitOnError(err)
	*certDir = filepath.Join(dir, "certs")
	makeCertificates(ctx)

	d := &demo{ctx: ctx, dir: dir, brokers: make(map[int]*exec.Cmd)}
	for id := 1; id <= 3; id++ {
		d.startBroker(id)
	}
	service := d.command("service", "-rides", fmt.Sprint(*rideCount))
	service.Stderr = os.Stderr
	output, err := service.StdoutPipe()
	d.exitOnError(errors.Join(err, service.Start()))
	lines := bufio.NewScanner(output)
	for line := 1; lines.Scan(); line++ {
		fmt.Println(lines.Text())
		switch line { // The service keeps running meanwhile.
		case 2: // A quarter of the rides have been acknowledged.
			d.killBrokers(2)
			logEvent("broker 2 was ended by kill -9")
		case 3: // Half of the rides have been acknowledged.
			d.startBroker(2)
			logEvent("broker 2 starts again, and copies what it missed")
		}
	}
	d.exitOnError(service.Wait())
	d.killBrokers(1, 2, 3)
	exitOnError(os.RemoveAll(dir))
}

// command returns a command that runs this program in the given role.
func (d *demo) command(role string, args ...string) *exec.Cmd {
	program, err := os.Executable()
	d.exitOnError(err)
	args = append([]string{role, "-brokers", *brokerAddrs, "-certs", filepath.Join(*certDir, role)}, args...)
	return exec.CommandContext(d.ctx, program, args...)
}

// startBroker starts a broker process. A restarted broker reuses its data directory.
func (d *demo) startBroker(id int) {
	data := filepath.Join(d.dir, fmt.Sprint("broker-", id))
	logs, err := os.OpenFile(data+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	d.exitOnError(err)
	defer logs.Close()
	broker := d.command("broker", "-id", fmt.Sprint(id), "-data", data)
	broker.Stderr = logs
	d.exitOnError(broker.Start())
	d.brokers[id] = broker
}

// killBrokers kills the given brokers and waits for them to exit.
func (d *demo) killBrokers(ids ...int) {
	for _, id := range ids {
		_ = d.brokers[id].Process.Kill()
		_ = d.brokers[id].Wait()
	}
}

// exitOnError kills all brokers and exits the program if err is not nil.
func (d *demo) exitOnError(err error) {
	if err != nil {
		d.killBrokers(slices.Collect(maps.Keys(d.brokers))...)
		exitOnError(fmt.Errorf("%w; the logs of the brokers are in %s", err, d.dir))
	}
}
