package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
	"gopkg.in/yaml.v3"

	"skep/admin/api"
	"skep/admin/cli/apiclient"
	"skep/admin/cli/connect"
	"skep/admin/cli/sshconn"
	"skep/admin/config"
	"skep/admin/problems"
)

// apiPort is the default TCP port of the admin API.
const apiPort = "2376"

// machine is an argument of the command.
type machine struct {
	docker command.Cli
	// name starts its lines of output, and host is its URL in a context.
	name, host string
	// server is nil unless the machine is reached over ssh.
	server *server
	// node is nil while Skep is not running there.
	node  *connect.Machine
	facts facts
	plan  plan
	// asked is the ID of the old entry that the user was asked about. confirmed is the same if the user has agreed to replace it.
	asked, confirmed string
	// hasNewKey is set if that entry has another machine key.
	hasNewKey bool
}

func parseMachines(docker command.Cli, args []string) (all []*machine, err error) {
	for _, arg := range args {
		m, err := parseMachine(docker, arg)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all, func(other *machine) bool { return other.host == m.host }) {
			return nil, fmt.Errorf("%s is specified twice", arg)
		}
		all = append(all, m)
	}
	return all, nil
}

func parseMachine(docker command.Cli, arg string) (*machine, error) {
	if strings.HasPrefix(arg, "ssh://") {
		target, err := sshconn.Parse(arg)
		return &machine{docker: docker, name: target.Name(), host: strings.TrimRight(arg, "/"), server: &server{target: target}}, err
	}
	name := strings.TrimPrefix(arg, "tcp://")
	address := name
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), apiPort)
	}
	if !config.IsHostPort(address) {
		return nil, fmt.Errorf("invalid machine %q: want ssh://USER@HOST for a Linux server, or an address such as 10.0.0.1 for the OS image", arg)
	}
	return &machine{docker: docker, name: name, host: "tcp://" + address}, nil
}

// output keeps the lines of machines apart that are handled at the same time.
var output sync.Mutex

func (m *machine) say(format string, args ...any) {
	output.Lock()
	defer output.Unlock()
	fmt.Fprintln(m.docker.Out(), printable(m.name+": "+fmt.Sprintf(format, args...)))
}

// failed adds the machine and the step to an error, which may be nil.
func (m *machine) failed(step string, err error) error {
	if err == nil {
		return nil
	}
	return stepError{machine: m.name, step: step, cause: err}
}

type stepError struct {
	machine, step string
	cause         error
}

func (e stepError) Error() string {
	return printable(fmt.Sprintf("%s: %s: %s", e.machine, e.step, remoteMessage(e.cause)))
}

func (e stepError) Unwrap() error { return e.cause }

func remoteMessage(err error) string {
	return strings.ReplaceAll(sshconn.Reword(err).Error(), "Error response from daemon: ", "")
}

func (m *machine) close() {
	if m.node != nil {
		_ = m.node.Client.Close()
	}
	if m.server != nil && m.server.shell != nil {
		_ = m.server.shell.Close()
	}
}

// awaitBoot connects to the API of a machine that may still be booting.
func (m *machine) awaitBoot(ctx context.Context, stored *connect.Swarm, limit time.Duration) error {
	host, port, _ := net.SplitHostPort(strings.TrimPrefix(m.host, "tcp://"))
	m.facts.given = resolve(ctx, host)
	notice := time.AfterFunc(2*time.Second, func() { m.say("waiting up to %s for the node to respond", limit) })
	defer notice.Stop()
	err := retry(ctx, limit, func(ctx context.Context) error {
		err := m.inspect(ctx, stored)
		switch {
		case err == nil || ctx.Err() != nil || apiclient.HasStatus(err, http.StatusServiceUnavailable):
			return err
		case strings.Contains(err.Error(), "tls: "): // crypto/tls does not export the type of a peer's alert
			return finalError{fmt.Errorf("%w\nIts node file must have the section that 'skep credentials' prints for this context, on the computer that has ~/.docker/skep/CONTEXT. "+
				"A DNS name must be in admin.hosts, and the machine's clock must be right", err)}
		case isUnreachable(err):
			return errSilent
		}
		return finalError{err}
	})
	if !errors.Is(err, errSilent) {
		return err
	}
	return fmt.Errorf("%w on TCP port %s within %s. Check that the machine is on, that its node file has the section from 'skep credentials', and that the port is open.\n"+
		"For a Linux server, use ssh://USER@%s", errSilent, port, limit, host)
}

// isUnreachable reports whether no connection came about. Docker's client does not count a timeout as that, but it is
// what a machine that is still booting gives while its old address is in the neighbour table, or behind a router.
func isUnreachable(err error) bool {
	netErr, isNetErr := errors.AsType[net.Error](err)
	return client.IsErrConnectionFailed(err) || isNetErr && netErr.Timeout()
}

// inspect adds what the running node says to the facts.
func (m *machine) inspect(ctx context.Context, stored *connect.Swarm) (err error) {
	if m.node == nil {
		if m.node, err = stored.Meet(ctx, m.host); err != nil {
			return err
		}
	}
	c := m.node.Client
	result, err := c.Info(ctx, client.InfoOptions{})
	if err != nil {
		return err
	}
	info := result.Info
	f := &m.facts
	f.swarm = info.Swarm
	f.isUninspected = false
	f.fingerprint = m.node.Fingerprint
	f.hasNewIdentity = m.node.Changed
	if info.Swarm.LocalNodeState == swarm.LocalNodeStateLocked {
		return nil // it says nothing else
	}
	f.hostname = info.Name
	f.arch = goArch(info.Architecture)
	f.kernel = info.KernelVersion
	f.clockAhead = clockAhead(info.SystemTime)

	var file api.NodeFile
	if err := apiclient.Get(ctx, c, "/skep/node-file", &file); err != nil {
		return fmt.Errorf("read the node file: %w", err)
	}
	_ = yaml.Unmarshal([]byte(file.Text), &f.file) // the node reports an invalid file itself
	if info.Swarm.NodeID != "" {
		return nil
	}
	return m.inspectNewNode(ctx)
}

// inspectNewNode finds what would keep a node that is in no swarm from working in one.
func (m *machine) inspectNewNode(ctx context.Context) error {
	var found []problems.Problem
	if err := apiclient.Get(ctx, m.node.Client, "/skep/problems", &found); err != nil {
		return err
	}
	m.facts.faults = nil
	for _, p := range found {
		// Problems of an earlier membership or of its volumes can be resolved only after it has joined.
		if slices.Contains([]problems.Kind{problems.NoControlGroups, problems.CannotStart, problems.DiskFailed, problems.DiskFull}, p.Kind) {
			m.facts.faults = append(m.facts.faults, describe(p))
		}
	}
	if m.server != nil { // the survey has seen all ports
		return nil
	}
	var ports api.Ports
	_ = apiclient.Get(ctx, m.node.Client, api.PortsPath, &ports) // the test after joining finds a conflict, too
	m.facts.ports = map[string]string{}
	for _, p := range ports.Open {
		if !strings.HasPrefix(p.Owner, api.ProductName) {
			m.facts.ports[p.Name()] = p.Owner
		}
	}
	return nil
}

func describe(p problems.Problem) string {
	if p.Hint == "" {
		return p.What
	}
	return p.What + "\n-> " + p.Hint
}

// clockAhead returns by how much the time in a response is ahead of this computer's.
func clockAhead(systemTime string) time.Duration {
	at, err := time.Parse(time.RFC3339Nano, systemTime)
	if err != nil {
		return 0
	}
	return time.Until(at)
}

func goArch(uname string) string {
	return strings.NewReplacer("x86_64", "amd64", "aarch64", "arm64").Replace(uname)
}
