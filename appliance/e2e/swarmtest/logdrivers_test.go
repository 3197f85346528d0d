package swarmtest

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// receiver listens for datagrams in a node's machine. The function that it returns wants the
// next one to have all parts.
func receiver(t *testing.T, n *nodetest.Node, network, address string) func(parts ...string) {
	t.Helper()
	var c net.PacketConn
	if err := n.Do(func() (err error) {
		c, err = net.ListenPacket(network, address)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return func(parts ...string) {
		t.Helper()
		b := make([]byte, 1<<16)
		_ = c.SetDeadline(time.Now().Add(nodetest.Timeout))
		size, _, err := c.ReadFrom(b)
		if err != nil {
			t.Fatal(err)
		}
		contains(t, string(b[:size]), parts...)
	}
}

func TestLogDrivers(t *testing.T) {
	t.Parallel()
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Form(t, "m1", "w1")
	m, w := s.Node(t, "m1"), s.Node(t, "w1")
	manager, worker := m.CLI(t, dockerCLI(t)), w.CLI(t, dockerCLI(t))
	worker.LoadBusybox()
	const service = "service create -d --no-resolve-image --restart-condition none --constraint node.hostname==w1 "

	// The machine has a /run of its own.
	if err := w.Do(func() error { return os.MkdirAll("/run/systemd/journal", 0o755) }); err != nil {
		t.Fatal(err)
	}
	journal := receiver(t, w, "unixgram", "/run/systemd/journal/socket")
	manager.Run(strings.Fields(service + "--name own -e SLOT={{.Task.Slot}} --log-driver journald --log-opt env=SLOT busybox echo hello")...)
	journal("MESSAGE=hello\n", "SLOT=1\n", "CONTAINER_NAME=own.1.")
	eventually(t, "details of a task on another node", func() bool {
		return strings.Contains(manager.Run("service", "logs", "--details", "own"), "SLOT=1 hello")
	})
	out, _ := manager.Try(strings.Fields(service + "--log-driver gelf busybox")...)
	contains(t, out, "gelf-address is a required parameter")

	// The swarm's default is for new tasks, also of a service that the node knows.
	gelf := receiver(t, w, "udp", "127.0.0.1:12201")
	manager.Run(strings.Fields(service + "--name usual busybox echo by default")...)
	eventually(t, "the first task", func() bool { return strings.Contains(manager.Run("service", "ps", "usual"), "Complete") })
	version := strings.TrimSpace(manager.Run("info", "-f", "{{.Swarm.Cluster.Version.Index}}"))
	answerOf(t, m, "POST /swarm/update?version="+version,
		`{"Name":"default","TaskDefaults":{"LogDriver":{"Name":"gelf","Options":{"gelf-address":"udp://127.0.0.1","gelf-compression-type":"none"}}}}`)
	manager.Run("service", "scale", "-d", "usual=2")
	gelf(`"short_message":"by default"`, `"host":"w1"`, `"_container_name":"usual.`)

	// Lines from while the node was stopped arrive, and none twice.
	syslog := receiver(t, w, "udp", "127.0.0.1:514")
	worker.Run(append(strings.Fields("run -d --name talk --log-driver syslog --log-opt syslog-address=udp://127.0.0.1 --log-opt tag={{.Name}} busybox sh -c"),
		"echo before; exec sleep 1000")...)
	syslog(" talk[", ": before\n")
	stdout := fmt.Sprintf("/proc/%s/fd/1", strings.TrimSpace(worker.Run("inspect", "-f", "{{.State.Pid}}", "talk")))
	w.Stop(t)
	if err := w.Do(func() error { return os.WriteFile(stdout, []byte("meanwhile\n"), 0) }); err != nil {
		t.Fatal(err)
	}
	w.Start(t)
	syslog(": meanwhile\n")
	contains(t, worker.Run("logs", "talk"), "before\nmeanwhile\n")

	// A receiver that is missing is a problem of the node, and gets the lines when it comes.
	worker.Run(strings.Fields("run --name early --log-driver fluentd --log-opt fluentd-address=unix:///run/fluentd --log-opt fluentd-async=true " +
		"--log-opt fluentd-retry-wait=10ms --log-opt cache-disabled=true busybox echo kept")...)
	eventually(t, "a warning", func() bool { return strings.Contains(worker.Run("info"), "container early cannot be sent to fluentd") })
	receiver(t, w, "unixgram", "/run/fluentd")("\xa3log\xa4kept")
	out, _ = worker.Try("logs", "-f", "early")
	contains(t, out, "does not support reading")
}
