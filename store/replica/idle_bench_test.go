package replica_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"skep/store/replica"
)

// bareMember is set for the processes that BenchmarkIdleBare starts.
const bareMember = "SKEP_BARE_MEMBER"

// BenchmarkIdleBare is the processor time of three processes that run only Raft and memberlist,
// with a manager's timers, without encryption, and with nothing to do.
func BenchmarkIdleBare(b *testing.B) {
	if name := os.Getenv(bareMember); name != "" {
		idle(b, name)
		return
	}
	var members []*bufio.ReadWriter
	var addresses strings.Builder
	for i := range 3 {
		cmd := exec.Command(os.Args[0], "-test.run=^$", "-test.bench=^BenchmarkIdleBare$", "-test.benchtime=1x")
		cmd.Env = append(os.Environ(), bareMember+"="+nodeName(i))
		in, noInput := cmd.StdinPipe()
		out, noOutput := cmd.StderrPipe()
		succeed(b, noInput, noOutput, cmd.Start())
		defer func() { succeed(b, in.Close(), cmd.Wait()) }()
		members = append(members, bufio.NewReadWriter(bufio.NewReader(out), bufio.NewWriter(in)))
		line, err := members[i].ReadString('\n')
		succeed(b, err)
		addresses.WriteString(line)
	}
	for _, m := range members {
		_, err := m.WriteString(addresses.String())
		succeed(b, err, m.Flush())
	}
	for _, m := range members {
		var role string
		var used float64
		_, err := fmt.Fscan(m, &role, &used)
		succeed(b, err)
		b.ReportMetric(used, strings.ToLower(role)+"-ms/s")
	}
}

func succeed(b *testing.B, errs ...error) {
	b.Helper()
	if err := errors.Join(errs...); err != nil {
		b.Fatal(err)
	}
}

// idle is one of the processes. It tells its addresses, reads those of all, and then tells
// its role and its processor time.
func idle(b *testing.B, name string) {
	b.Helper()
	g := memberlist.DefaultLANConfig()
	g.Name, g.BindAddr, g.BindPort, g.LogOutput, g.EnableCompression = name, "127.0.0.1", 0, io.Discard, false
	g.ProbeInterval, g.ProbeTimeout, g.GossipInterval = 400*time.Millisecond, 200*time.Millisecond, 100*time.Millisecond // as in net/gossip
	gossip, noGossip := memberlist.Create(g)
	transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 3, time.Second, io.Discard)
	succeed(b, noGossip, err)
	fmt.Fprintln(os.Stderr, name, transport.LocalAddr(), gossip.LocalNode().Address())
	servers, peers := make([]raft.Server, 3), make([]string, 3)
	for i := range servers {
		_, err = fmt.Scan(&servers[i].ID, &servers[i].Address, &peers[i])
		succeed(b, err)
	}
	r, err := raft.NewRaft(replica.RaftConfig(name), nothing{}, raft.NewInmemStore(), raft.NewInmemStore(), raft.NewInmemSnapshotStore(), transport)
	succeed(b, err)
	_, err = gossip.Join(peers)
	succeed(b, err, r.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
	const period = 3 * time.Second
	var used [2]unix.Timespec
	for i := range used {
		time.Sleep(period) // the first is for the election
		succeed(b, unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &used[i]))
	}
	fmt.Fprintln(os.Stderr, r.State(), float64(used[1].Nano()-used[0].Nano())/1e6/period.Seconds())
	_, err = io.Copy(io.Discard, os.Stdin) // until all have measured
	succeed(b, err)
}
