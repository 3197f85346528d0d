package nodetest

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/vishvananda/netns"

	"skep/store/needs"
)

// Rental describes a rented machine. Machine number N has 10.0.0.(10+N) on its private card eth0, by which it
// routes the provider's 10.0.0.0/16. Its public card eth1 has 203.0.113.(10+N), 2001:db8::(10+N) and the default routes.
// The provider and the internet are namespaces of the test, which no packet leaves.
type Rental struct {
	// Ufw turns on the real ufw with its default policies. The machine keeps its rules through a reboot.
	Ufw bool
	// NAT leaves out the public card. The provider translates between the public address and the private one.
	NAT bool
	// Late delays the private address after each power cut, until the node has started and serves its socket.
	Late bool
}

const publicCard = "eth1"

// ProviderHost is the address of a server in the provider's private network. See [Swarm.DoAtProvider].
const ProviderHost = "10.0.1.50"

func publicAddress(number int) netip.Addr { return netip.AddrFrom4([4]byte{203, 0, 113, byte(number)}) }

// Rent makes all machines that are added from now on rented ones, except those behind a router.
// Its first call must come before the first machine.
func (s *Swarm) Rent(tb testing.TB, r Rental) {
	tb.Helper()
	if _, err := exec.LookPath("ufw"); r.Ufw && err != nil {
		needs.Missing(tb, "ufw: apt-get install ufw")
	}
	s.rental = &r
	if s.internet != nil {
		return
	}
	var err error
	if s.internet, err = newSwitch(); err != nil {
		tb.Fatal(err)
	}
	s.tb.Cleanup(s.internet.close)
	// The namespace of the internet's switch is also the provider's router.
	err = s.net.plug("provider", net.HardwareAddr{2, 0, 0, 77, 2, 1}, &machine{ns: s.internet.ns}, netip.MustParsePrefix("10.0.0.1/24"))
	if err == nil {
		err = configure(s.internet.ns, `
ip link set switch address 02:00:00:4d:02:02
ip addr add 203.0.113.1/24 dev switch
ip addr add 2001:db8::1/64 dev switch nodad
ip addr add %s/32 dev lo
echo 1 >/proc/sys/net/ipv4/ip_forward
iptables -A FORWARD -i switch -o eth0 -m conntrack ! --ctstate DNAT,ESTABLISHED,RELATED -j DROP`, ProviderHost)
	}
	if err != nil {
		tb.Fatal(err)
	}
}

// configure runs a shell script in a network namespace.
func configure(ns netns.NsHandle, format string, args ...any) error {
	return inside(ns, func() error {
		script := fmt.Sprintf(format, args...)
		if out, err := exec.Command("/bin/sh", "-ec", script).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	})
}

// DoAtProvider runs f on a thread in the network namespace that has [ProviderHost], 203.0.113.1 and 2001:db8::1.
func (s *Swarm) DoAtProvider(f func() error) error { return inside(s.internet.ns, f) }

// AddStranger adds a machine that has only a public card, beside rented ones. Its node is not started.
func (s *Swarm) AddStranger(tb testing.TB, name string) *Node {
	tb.Helper()
	return s.add(tb, &Node{Name: name, stranger: true}, "")
}

// Public returns the IPv4 address at which a stranger reaches a rented machine.
func (n *Node) Public() netip.Addr { return publicAddress(10 + n.number) }

// Public6 returns the IPv6 address of the public card.
func (n *Node) Public6() netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("2001:db8::%d", 10+n.number))
}

func (n *Node) plugPublic() error {
	if err := n.swarm.internet.connect(n.Name, publicCard, net.HardwareAddr{2, 0, 0, 77, 3, byte(n.number)}, n.machine); err != nil {
		return err
	}
	err := configure(n.ns, `
ip link set lo up
ip link set eth1 up
ip addr add %s/24 dev eth1
ip addr add %s/64 dev eth1 nodad
ip route add default via 203.0.113.1
ip route add default via 2001:db8::1`, n.Public(), n.Public6())
	return errors.Join(err, inside(n.swarm.internet.ns, func() error { return awaitUp(n.Name) }))
}

// translatePublic sets up the provider's 1:1 NAT for the machine.
func (n *Node) translatePublic() error {
	return configure(n.swarm.internet.ns, `
ip addr add %[1]s/32 dev switch
iptables -t nat -A PREROUTING -d %[1]s -j DNAT --to %[2]s
iptables -t nat -A POSTROUTING -s %[2]s -j SNAT --to %[1]s`, n.Public(), n.Addr)
}

// bootRented completes a rented machine whose private card has its address.
func (n *Node) bootRented() error {
	errs := []error{n.routeProvider()}
	if !n.rental.NAT {
		errs = append(errs, n.plugPublic())
	}
	if n.rental.Ufw {
		_, err := n.shell(bootUfw)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// bootUfw gives the machine its own copy of ufw's files, and starts ufw as its systemd unit does.
const bootUfw = `
if [ ! -d ufw ]; then
	cp -a /etc/ufw ufw
	cp -a /etc/default default
	sed -i s/^ENABLED=no/ENABLED=yes/ ufw/ufw.conf
fi
mount --bind ufw /etc/ufw
mount --bind default /etc/default
/lib/ufw/ufw-init start quiet`

func (n *Node) routeProvider() error {
	script := "ip route add 10.0.0.0/16 via 10.0.0.1"
	if n.rental.NAT {
		script += "; ip route add default via 10.0.0.1"
	}
	return configure(n.ns, "%s", script)
}

// UsePrivateCard prepares a machine with ufw as the manual says: the node advertises the private card, other nodes
// may come in by that, and containers may go out.
func (n *Node) UsePrivateCard(tb testing.TB) {
	tb.Helper()
	n.WriteFile(tb, strings.Replace(n.file, "{{addr}}", uplink, 1))
	n.Shell(tb, "ufw allow in on eth0; ufw route allow in on sk"+n.Scope()+"+")
}

// DropAddress takes the address and the routes from eth0, as a VPN or a DHCP lease does when it ends.
func (n *Node) DropAddress(tb testing.TB) {
	tb.Helper()
	n.Shell(tb, "ip -4 addr flush dev eth0")
}

// RestoreAddress gives eth0 the node's address, and the routes by it.
func (n *Node) RestoreAddress(tb testing.TB) {
	tb.Helper()
	err := readdress(n.machine, n.prefix())
	if err == nil && n.rental != nil {
		err = n.routeProvider()
	}
	if err != nil {
		tb.Fatal(err)
	}
}

// awaitSocket waits until the node accepts connections at its socket.
func (n *Node) awaitSocket(tb testing.TB) {
	tb.Helper()
	if !Eventually(func() bool {
		c, err := net.Dial("unix", n.Path("skep.sock"))
		return err == nil && c.Close() == nil
	}) {
		tb.Fatalf("node %s does not open its socket\n%s", n.Name, n.Log())
	}
}

// Shell runs a script as root on the node's machine, in Dir, and returns its output.
func (n *Node) Shell(tb testing.TB, script string) string {
	tb.Helper()
	out, err := n.shell(script)
	if err != nil {
		tb.Fatal(err)
	}
	return out
}

func (n *Node) shell(script string) (string, error) {
	cmd := n.Command("/bin/sh", "-ec", script)
	cmd.Dir = n.Dir
	var out []byte
	if err := n.Do(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	}); err != nil {
		return "", fmt.Errorf("on %s: %s: %w\n%s", n.Name, script, err, out)
	}
	return string(out), nil
}
