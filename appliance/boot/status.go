package boot

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
)

// status is the content of the console's status screen.
type status struct {
	version, hostname string
	fingerprint       string
	addresses         []string // as "10.0.0.1 (eth0)"
	// api is the URL of the API for clients on other machines, or empty.
	api      string
	state    state
	reason   string // of an error
	problems []string
	// unprotected is set if autolock is on, but does not take effect until somebody fetches the unlock key.
	unprotected bool
}

// state is the node's state in a swarm, as the screen shows it.
type state string

const (
	starting   state = "starting"
	waiting    state = "waiting: not in a swarm"
	locked     state = "locked: waiting for the swarm's unlock key"
	dataLocked state = "locked: waiting for the key of the data partition"
	installing state = "installing itself"
	joining    state = "connecting to its swarm"
	manager    state = "manager"
	worker     state = "worker"
	failing    state = "in a swarm, with an error"
)

// swarmInfo is the part of GET /info that has the state.
type swarmInfo struct {
	Swarm struct {
		LocalNodeState, Error string
		ControlAvailable      bool
	}
	Warnings []string
}

// fileProblems returns the warnings about the node file. They belong on the console, because a bad node file may
// prevent every client from connecting.
func (i swarmInfo) fileProblems() (all []string) {
	for _, w := range i.Warnings {
		if text, ok := strings.CutPrefix(w, "WARNING: "+initctl.FileProblem); ok {
			all = append(all, initctl.FileProblem+text)
		}
	}
	return all
}

func (i swarmInfo) state() state {
	switch i.Swarm.LocalNodeState {
	case "inactive":
		return waiting
	case "locked":
		return locked
	case "pending":
		return joining
	case "error":
		return failing
	}
	if i.Swarm.ControlAvailable {
		return manager
	}
	return worker
}

// requestStatus returns the status of the machine and of the node. If the node's API does not respond, it returns the
// state "starting" along with the error.
func (m *machine) requestStatus(ctx context.Context) (status, error) {
	s := status{version: m.version, state: starting, addresses: m.net.network.Addresses()}
	s.hostname, _ = os.Hostname()
	fingerprint, _ := os.ReadFile(initctl.FingerprintFile) // missing until the node has started
	s.fingerprint = string(fingerprint)
	s.api = remoteAPI(m.net.currentSettings().Listen, s.addresses)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	info, err := requestInfo(ctx, dockerSocket)
	if err == nil {
		s.state = info.state()
		s.reason = info.Swarm.Error
		s.problems = info.fileProblems()
		s.unprotected = slices.ContainsFunc(info.Warnings, func(w string) bool { return strings.Contains(w, initctl.Unprotected) })
		installs := m.storage.disk == nil && m.net.currentSettings().Installs
		if f, _ := initctl.ReadFindings(initctl.FindingsFile); f.Locked { // without the file nothing is locked
			s.state = dataLocked
		} else if s.state == waiting && installs && len(s.problems) == 0 {
			s.state = installing
		}
	}
	return s, err
}

func requestInfo(ctx context.Context, socket string) (info swarmInfo, err error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://skep/info", nil)
	if err != nil {
		return info, err
	}
	res, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		return info, err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return info, fmt.Errorf("the node responded with %s", res.Status)
	}
	return info, json.NewDecoder(res.Body).Decode(&info)
}

// remoteAPI returns the URL of the API for clients on other machines, or "".
func remoteAPI(listeners []config.Listener, addresses []string) string {
	for _, l := range listeners {
		host, port, err := net.SplitHostPort(l.Address)
		if l.Network != "tcp" || err != nil {
			continue
		}
		ip := net.ParseIP(host)
		onAllAddresses := host == "" || ip != nil && ip.IsUnspecified()
		if onAllAddresses {
			if len(addresses) == 0 {
				continue
			}
			host, _, _ = strings.Cut(addresses[0], " ")
		}
		return "tcp://" + net.JoinHostPort(host, port)
	}
	return ""
}

// text returns the text of the screen. Its last line says what to do next.
func (s status) text() string {
	var b strings.Builder
	line := func(name, text string) {
		for part := range strings.Lines(strings.TrimSpace(text)) {
			fmt.Fprintf(&b, "  %-10s %s\n", name, strings.TrimSuffix(part, "\n"))
			name = ""
		}
	}
	fmt.Fprintf(&b, "  Skep %s\n\n", s.version)
	line("Node", s.hostname)
	line("Address", cmp.Or(strings.Join(s.addresses, ", "), "none yet"))
	line("API", cmp.Or(s.api, "not on the network"))
	line("Key", s.fingerprint)
	line("State", strings.TrimSuffix(string(s.state)+": "+s.reason, ": "))
	for _, p := range s.problems {
		line("Problem", p)
	}
	if s.unprotected {
		line("Problem", initctl.Unprotected)
	}
	b.WriteString("\n")
	line("Next", s.next())
	return b.String()
}

// next returns what an operator has to do next.
func (s status) next() string {
	address, _, _ := strings.Cut(strings.Join(s.addresses, ""), " ")
	docker := "docker --context SWARM " // the context that skep credentials makes
	switch {
	case s.state == starting, s.state == installing, s.state == joining:
		return "wait a moment"
	case s.api == "":
		return "on your computer: skep credentials SWARM --host " + cmp.Or(address, "ADDRESS") + "\nand add the lines that it prints to the node file"
	case s.state == waiting:
		return "on your computer: skep node add --name SWARM " + cmp.Or(address, "ADDRESS")
	case s.state == dataLocked:
		return "skep --context SWARM os unlock"
	case s.state == locked:
		return docker + "swarm unlock"
	case s.unprotected:
		return docker + "swarm unlock-key"
	case s.state == manager:
		return docker + "node ls"
	}
	return docker + "node ls, on a manager"
}
