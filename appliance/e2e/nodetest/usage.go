package nodetest

import (
	"testing"
	"time"

	"github.com/moby/moby/client"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Engine returns a client of the node's API. Unlike the command line it adds no time of its own
// to what is measured.
func (n *Node) Engine(tb testing.TB) *client.Client {
	tb.Helper()
	c, err := client.New(client.WithHost(n.Host()))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = c.Close() })
	return c
}

// ProcessorTime returns what the node's process has used so far.
func (n *Node) ProcessorTime(tb testing.TB) time.Duration {
	tb.Helper()
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^n.PID()<<3|2), &t); err != nil { // as clock_getcpuclockid(3) makes it
		tb.Fatal(err)
	}
	return time.Duration(t.Nano())
}

// Memory returns the memory of a process, or zeros if it has ended.
func Memory(pid int) (m procfs.ProcSMapsRollup) {
	if p, err := procfs.NewProc(pid); err == nil {
		m, _ = p.ProcSMapsRollup()
	}
	return m
}
