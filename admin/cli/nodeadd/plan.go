package nodeadd

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/pki"
	"skep/store/labelspec"
)

// facts are what is known about a machine.
type facts struct {
	hostname, arch, kernel string
	// given is the address at which the user reaches it. It is invalid for a forwarded port on this computer.
	given netip.Addr
	// addresses are its own. They are known only over ssh.
	addresses []deviceAddress
	// clockAhead is relative to this computer's clock.
	clockAhead time.Duration
	// ports has the program that uses a port such as "80/tcp".
	ports map[string]string
	// unfit and faults say why it cannot be a node, according to the survey and to Skep on it.
	unfit, faults []string
	// fingerprint identifies its machine key. It is empty if the server presents none, and over ssh, which checks the
	// host key instead.
	fingerprint string
	overSSH     bool
	// hasNewIdentity is set if the context knew another machine at this address.
	hasNewIdentity bool
	// command starts the hints that are for this machine.
	command string
	// isUninspected is set if Skep is installed, but is stopped or does not admit the login user.
	isUninspected bool
	// swarm and file are empty while Skep is not running there.
	swarm swarm.Info
	file  nodeFile
}

// nodeFile has the keys of a node file that matter here.
type nodeFile struct {
	Admin struct{ Groups map[string]string }
	Swarm struct {
		Listen, Advertise string
		Availability      swarm.NodeAvailability
		DataPath          struct{ Port uint32 } `yaml:"data_path"`
	}
}

// plan is what to do with a machine.
type plan struct {
	role swarm.NodeRole
	// creates is set if it creates the swarm. startsFirst is set if the rest can be planned only once its node runs.
	creates, startsFirst bool
	// entry is its node in the swarm, or nil. old is the node that it was before it was reinstalled, or nil.
	entry, old *swarm.Node
	// problems stop the command. If isOldEntryUp is set, one of them may go away in a few seconds.
	problems     []string
	isOldEntryUp bool
}

func (p plan) String() string {
	switch {
	case p.startsFirst:
		return "Skep is stopped or not accessible there, and will be started and checked"
	case p.role == "":
		return "it will not join a swarm"
	case p.creates:
		return "it will create the swarm"
	case p.entry == nil:
		return "it will join as a " + string(p.role)
	case p.entry.Spec.Role != p.role:
		return "it will be promoted to manager"
	}
	return "it is already a " + string(p.role)
}

func (p *plan) refuse(format string, args ...any) {
	p.problems = append(p.problems, fmt.Sprintf(format, args...))
}

// maxClockSkew is well within the hour by which certificates are backdated. Status warns of smaller differences.
const maxClockSkew = 5 * time.Minute

// makePlans returns a plan for each machine.
func makePlans(machines []facts, s swarmState, o options) []plan {
	plans := make([]plan, len(machines))
	for i, f := range machines {
		p := &plans[i]
		if f.isUninspected { // it may be a member, whose proxy and networks still have their ports
			p.startsFirst = true
			p.problems = f.unfit
			continue
		}
		p.creates = i == 0 && s.id == ""
		if p.creates {
			s.dataPort = f.file.Swarm.DataPath.Port
		}
		p.findEntries(f, s)
		if !o.installOnly {
			p.chooseRole(o)
		}
		if f.swarm.LocalNodeState == swarm.LocalNodeStateLocked {
			p.refuse("the machine is a locked manager: unlock it first with '%s swarm unlock'", f.command)
			continue
		}
		if o.installOnly && f.swarm.NodeID != "" {
			p.refuse("the machine is already in a swarm: omit --install-only")
			continue
		}
		if p.entry == nil && f.swarm.NodeID != "" {
			p.refuse("the machine belongs to another swarm, or was removed from this one. To give up that membership, run '%s swarm leave --force'", f.command)
			continue
		}
		if p.entry != nil && !f.isMachineOf(p.entry) {
			p.refuse("the machine claims to be node %s, but does not have that node's machine key: check that no two machines use this address", p.entry.Description.Hostname)
		}
		if p.entry == nil {
			p.checkNewMachine(f, s, o)
		}
		if slices.ContainsFunc(machines[:i], func(other facts) bool { return strings.EqualFold(other.hostname, f.hostname) }) {
			p.refuse("an earlier machine in the list is also named %s. %s", f.hostname, renameAdvice)
		}
		for _, port := range p.newPorts(f, s, o) {
			if owner := f.ports[port]; owner != "" {
				p.refuse("port %s is in use by %s: stop that program, or move it to another port", port, owner)
			}
		}
	}
	return plans
}

// isMachineOf keeps a worker from being recorded as a manager because it says so. It would then get the unlock key.
func (f facts) isMachineOf(n *swarm.Node) bool {
	return f.overSSH || n.Description.Engine.Labels[labelspec.MachineKey] == "" || f.hasKeyOf(n)
}

// hasKeyOf reports whether the machine has the key that a node has reported, as it does after 'swarm leave'.
func (f facts) hasKeyOf(n *swarm.Node) bool {
	return pki.MachineKey(n.Description.Engine.Labels[labelspec.MachineKey]).Fingerprint() == f.fingerprint
}

const renameAdvice = "Give each machine its own host name, with 'hostnamectl set-hostname NAME; systemctl try-restart skep' or the node file's 'hostname'"

func (p *plan) findEntries(f facts, s swarmState) {
	p.entry = s.node(f.swarm.NodeID)
	isNew := f.swarm.NodeID == "" && f.swarm.LocalNodeState != swarm.LocalNodeStateLocked
	for i, n := range s.nodes {
		sameName := strings.EqualFold(n.Description.Hostname, f.hostname)
		sameAddress := f.has(addressOf(n))
		isDown := n.Status.State == swarm.NodeStateDown
		switch {
		case n.ID == f.swarm.NodeID:
		case isDown && (sameName || sameAddress && p.old == nil):
			p.old = &s.nodes[i]
		case isDown || !isNew:
		// Machines behind different routers can have the same private address, so the address alone proves nothing.
		case sameAddress && (sameName || f.hasNewIdentity):
			p.isOldEntryUp = true
			p.refuse("node %s is still up at %s, but this is another machine: check that no two machines use that address", n.Description.Hostname, addressOf(n))
		case sameName:
			p.refuse("the swarm already has a node named %s, at %s. %s", f.hostname, addressOf(n), renameAdvice)
		}
	}
}

// chooseRole never demotes, and a reinstalled manager becomes a manager again.
func (p *plan) chooseRole(o options) {
	previous := cmp.Or(p.entry, p.old)
	wasManager := previous != nil && previous.Spec.Role == swarm.NodeRoleManager
	isHalfReplaced := p.entry == nil && p.old != nil && p.old.Spec.Labels[wasManagerLabel] != ""
	p.role = swarm.NodeRoleWorker
	if o.manager || p.creates || wasManager || isHalfReplaced {
		p.role = swarm.NodeRoleManager
	}
}

func (p *plan) checkNewMachine(f facts, s swarmState, o options) {
	p.problems = slices.Concat(p.problems, f.unfit, f.faults)
	reference := "this computer's"
	if s.id != "" {
		reference = "the manager's"
	}
	if skew := (f.clockAhead - s.clockAhead).Abs(); skew > maxClockSkew {
		p.refuse("the machine's clock differs from %s by %s: turn on NTP, with 'timedatectl set-ntp true' or the node file's 'network.ntp'", reference, skew.Round(time.Second))
	}
	device, _, _ := strings.Cut(o.advertise, ":")
	namesDevice := o.advertise != "" && !addressIn(o.advertise).IsValid()
	if namesDevice && len(f.addresses) > 0 && !slices.ContainsFunc(f.addresses, func(a deviceAddress) bool { return a.device == device }) {
		p.refuse("--advertise-addr: the machine has no network interface %s with an address; specify one such as %s", device, f.addresses[0].device)
	}
	if inFile := f.file.Swarm.Advertise; o.advertise != "" && inFile != "" && inFile != o.advertise {
		p.refuse("the machine's node file sets swarm.advertise to %s: change it there, or omit --advertise-addr", inFile)
	}
}

// newPorts returns the ports that the machine will need and does not use yet.
func (p *plan) newPorts(f facts, s swarmState, o options) (ports []string) {
	isNew := p.entry == nil
	if p.role == swarm.NodeRoleManager && !f.swarm.ControlAvailable {
		_, port, _ := net.SplitHostPort(f.file.Swarm.Listen)
		ports = append(ports, cmp.Or(port, "2377")+"/tcp")
	}
	if isNew {
		ports = append(ports, "7946/tcp", "7946/udp", fmt.Sprint(s.overlayPort(), "/udp"))
	}
	getsProxy := isNew && s.proxy.Enabled || o.email != "" && !s.proxy.Enabled
	// With constraints, only the swarm can tell whether the node runs the proxy. The test after joining covers that.
	if getsProxy && len(s.proxy.Settings.Constraints) == 0 {
		ports = append(ports, "80/tcp", "443/tcp")
	}
	return ports
}
