package weedtest

import (
	"bytes"
	"context"
	"os"
	"os/exec"
)

// A process is a run of the program weed.
type process struct {
	args    []string
	sockets []string // the variable parts of the files that it creates in /tmp, and that no flag moves

	cmd     *exec.Cmd
	running context.Context // ends when the process has exited
	output  bytes.Buffer    // may be read only then
}

func (p *process) start(dir string) error {
	cmd := exec.Command("weed", p.args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &p.output, &p.output
	cmd.Env = append(os.Environ(), "TMPDIR="+dir) // for its log files
	if err := cmd.Start(); err != nil {
		return err
	}
	running, exited := context.WithCancel(context.Background())
	p.cmd, p.running = cmd, running
	go func() {
		cmd.Wait()
		exited()
	}()
	return nil
}

func (p *process) kill() {
	if p.cmd == nil {
		return
	}
	p.cmd.Process.Kill()
	<-p.running.Done()
	for _, socket := range p.sockets {
		os.Remove("/tmp/seaweedfs-" + socket + ".sock")
	}
}
