package connect

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	dockercontext "github.com/docker/cli/cli/context"
	"github.com/moby/moby/client"

	"skep/admin/api"
	"skep/store/tunnel"
)

// Explain adds the next command to an error that is about the connection or the
// node's state.
func (c *CLI) Explain(err error) error {
	if c.aborted {
		err = fmt.Errorf("%s does not respond", c.endpoint.Host)
	}
	if err == nil || c.endpoint.Host == "" {
		return err
	}
	f := failure{
		text: err.Error(), host: c.endpoint.Host, others: c.others, context: c.namedContext(),
		unreachable: c.aborted || client.IsErrConnectionFailed(err),
	}
	f.silent = c.silent || f.says("i/o timeout", "deadline exceeded")
	if cert := Certificate(c.endpoint.TLSData); cert != nil {
		f.signedBySwarm = cert.Issuer.CommonName == api.UsersAuthorityName
		if now := time.Now(); now.After(cert.NotAfter) {
			f.expired = endNotice(cert, f.context, now)
		}
	}
	if hint := f.hint(); hint != "" {
		return fmt.Errorf("%w\n%s", err, hint)
	}
	return err
}

// Certificate returns the client's certificate among a context's keys. Both may be nil.
func Certificate(keys *dockercontext.TLSData) *x509.Certificate {
	if keys == nil {
		return nil
	}
	block, _ := pem.Decode(keys.Cert)
	if block == nil {
		return nil
	}
	cert, _ := x509.ParseCertificate(block.Bytes) // then the connection fails with the reason
	return cert
}

// namedContext returns the current context, or "" for the default one.
func (c *CLI) namedContext() string {
	if name := c.CurrentContext(); name != command.DefaultContextName {
		return name
	}
	return ""
}

// warnOfEnd warns of a certificate that ends soon. One that has ended makes the command fail, and is explained then.
func (c *CLI) warnOfEnd(now time.Time) {
	if cert := Certificate(c.endpoint.TLSData); cert != nil && now.Before(cert.NotAfter) {
		if notice := endNotice(cert, c.namedContext(), now); notice != "" {
			_, _ = fmt.Fprintln(c.Err(), "WARNING:", notice)
		}
	}
}

// failure is a failed command and its connection.
type failure struct {
	// text is the error's. Docker's commands often pass on nothing else.
	text        string
	unreachable bool
	// silent is set if the machine has not even refused the connection.
	silent bool
	// context is empty for the default context.
	context, host string
	others        []string
	// expired is the advice for a certificate that has ended.
	expired string
	// signedBySwarm is set for a certificate of skep credentials add. This computer has no authority for it.
	signedBySwarm bool
}

func (f failure) says(parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(f.text, part) })
}

// skep returns the beginning of a command line for a host.
func (f failure) skep(host string) string {
	switch {
	case f.context != "":
		return fmt.Sprintf("skep --context %s -H %s", f.context, host)
	case strings.HasPrefix(host, "tcp://"), strings.HasPrefix(host, "ssh://"):
		return "skep -H " + host
	}
	return "skep"
}

// hint returns what to do next, or nothing.
func (f failure) hint() string {
	renew := "skep credentials " + cmp.Or(f.context, "SWARM")
	down := f.unreachable || f.says("Cannot connect to the Docker daemon", "connect to the docker API", "error during connect", "request to "+f.host,
		"dial tcp "+strings.TrimPrefix(f.host, "tcp://"))
	switch {
	case f.says(" context trust'"): // the error has its own advice
		return ""
	case f.says("needs to be unlocked") && len(f.others) > 0:
		return fmt.Sprintf("The node is locked. Unlock it: %s\nOr unlock all managers: skep --context %s swarm unlock --all", f.unlock(), f.context)
	case f.says("needs to be unlocked"):
		return "The node is locked. Unlock it: " + f.unlock()
	case f.expired != "" && (down || f.says("tls:", "connection reset", "broken pipe")):
		return f.expired
	case down && f.says("tls: expired certificate", "certificate has expired or is not yet valid"):
		// The user's certificate has not expired by this computer's clock, so a new one would not help.
		return "The node's clock or this computer's is probably wrong: compare them with 'date'. On the OS image, set the clock in the firmware, " +
			"or make a time server reachable (network.ntp in the node file). If both clocks are right, a certificate in the node's admin.tls has expired."
	case down && f.signedBySwarm && f.says("remote error: tls:", "certificate signed by unknown authority"):
		return "The node is not part of this swarm, or has not received the swarm's users. An admin can see why with 'skep status'. If the swarm's format level is below 5, an admin must run: skep credentials add-nodes"
	case down && f.signedBySwarm && f.says("x509: certificate is", "x509: cannot validate"):
		return "The node's certificate does not include this name or address. A worker can be reached only at the address that 'skep node inspect' shows.\n" +
			"For a manager, an admin can add the name and create a context for it: skep credentials add USER --role ROLE --host NAME"
	case down && f.says("remote error: tls:"):
		return "The node rejects your certificate. Its node file needs the admin section printed by: " + renew + "\nThat command also issues a new certificate."
	case down && f.says("certificate signed by unknown authority"):
		return "The node is not part of this swarm, or its node file is missing the admin section printed by: " + renew
	case down && f.says("x509: certificate is"):
		return "The node's certificate does not include this name or address. Add it to admin.hosts in the node file with: " + renew + " --host NAME"
	case down && f.host == DefaultHost && f.says("permission denied"):
		return "Run the command as root, or join a group that is listed in admin.groups in the node file."
	case down && f.host == DefaultHost:
		return "No node runs on this machine. Start one with 'systemctl start skep' or 'skep boot', or choose a swarm with 'skep context ls' and 'skep context use NAME'."
	case down && len(f.others) > 0:
		return strings.TrimSpace(f.otherManagers() + "\n" + f.firewall())
	case down && f.firewall() != "":
		return f.firewall()
	case down && f.signedBySwarm:
		return "The node is down, a firewall blocks the connection, or the node has just joined. For a new node in a swarm below format level 5, an admin must run: skep credentials add-nodes"
	case down && f.context != "" && strings.HasPrefix(f.host, "tcp://"):
		return "The node is down, a firewall blocks the connection, or its node file has no admin section. To add one to each node and get a context, run as root on a manager: skep credentials add USER --role ROLE"
	}
	return ""
}

// otherManagers suggests no private address to a user who comes by a public one.
func (f failure) otherManagers() string {
	others := f.others
	if tunnel.IsPublic(ipOf(f.host)) {
		others = slices.DeleteFunc(slices.Clone(others), func(host string) bool { return ipOf(host).IsPrivate() })
	}
	if len(others) == 0 {
		return "The context has no other public address. To use another manager, run: " + f.skep("tcp://ADDRESS:"+f.port()) + " COMMAND"
	}
	return fmt.Sprintf("The context's other managers are %s. To use one of them, run: %s COMMAND", strings.Join(others, ", "), f.skep(others[0]))
}

// ipOf returns the IP address in tcp://HOST:PORT. It is invalid for a name.
func ipOf(host string) netip.Addr {
	at, _ := netip.ParseAddrPort(strings.TrimPrefix(host, "tcp://"))
	return at.Addr()
}

func (f failure) port() string { return f.host[strings.LastIndex(f.host, ":")+1:] }

// firewall explains a machine that is silent on TCP, and nothing else.
func (f failure) firewall() string {
	if !f.silent || !strings.HasPrefix(f.host, "tcp://") {
		return ""
	}
	return fmt.Sprintf("The machine is off, or its own or its provider's firewall blocks TCP port %[1]s. With ufw, run there: ufw allow %[1]s/tcp", f.port())
}

func (f failure) unlock() string {
	if f.context != "" && !strings.HasPrefix(f.host, "tcp://") {
		return "skep --context " + f.context + " swarm unlock"
	}
	return f.skep(f.host) + " swarm unlock"
}
