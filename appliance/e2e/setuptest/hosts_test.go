package setuptest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// otherPrograms conflict with ufw, so their servers have another disk. .ci/test-setup has the same list.
var otherPrograms = []string{"firewalld", "iptables-persistent", "network-manager"}

// These scripts set a server up for good. $v4 and $v6 are the addresses of its public card.
const (
	useFirewalld = `systemctl -q enable --now firewalld; firewall-cmd --state`

	// useIptables has the rules of Oracle's images.
	useIptables = `for t in iptables ip6tables; do
	$t -A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT
	$t -A INPUT -i lo -j ACCEPT
	$t -A INPUT -p tcp --dport 22 -j ACCEPT
	$t -A INPUT -j REJECT
	$t -A FORWARD -j REJECT
done
iptables -I INPUT -p icmp -j ACCEPT
ip6tables -I INPUT -p ipv6-icmp -j ACCEPT
netfilter-persistent save`

	// useNetworkd has a file for all other Ethernet devices, which also matches those of containers.
	useNetworkd = `cd /etc/systemd/network
printf '[Match]\nName=eth0\n[Link]\nUnmanaged=yes\n' >10-private.network
printf '[Match]\nName=eth1\n[Network]\nAddress=%s/24\nAddress=%s/64\nGateway=203.0.113.1\nIPv6AcceptRA=no\n' $v4 $v6 >10-public.network
printf '[Match]\nType=ether\n[Network]\nDHCP=yes\n' >89-others.network
systemctl -q enable --now systemd-networkd
systemctl -q mask systemd-networkd-wait-online`

	useNetworkManager = `systemctl -q enable --now NetworkManager
nmcli connection add type ethernet con-name public ifname eth1 ip4 $v4/24 gw4 203.0.113.1 ip6 $v6/64
nmcli connection up public`
)

// host is a firewall and a network manager that are found together.
type host struct {
	setup string
	// restart restarts both programs, as an upgrade of their packages does.
	restart string
	// managed succeeds once the network manager has taken charge of the public card.
	managed string
}

var hosts = map[string]host{
	"firewalld,NetworkManager": {
		setup:   useFirewalld + "\n" + useNetworkManager,
		restart: "systemctl restart firewalld NetworkManager",
		managed: "nmcli connection up public", // by itself it leaves a card alone that the rig has configured before the boot
	},
	"iptables,networkd": {
		setup:   useIptables + "\n" + useNetworkd,
		restart: "systemctl restart netfilter-persistent systemd-networkd",
		managed: "networkctl status eth1 | grep 10-public.network",
	},
}

func TestServer_WorksBesideItsFirewallAndNetworkManager(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	for name, h := range hosts {
		t.Run(name, func(t *testing.T) {
			r := newTestRig(t)
			first, second := r.server("s1", otherPrograms...), r.server("s2", otherPrograms...)
			r.setUp(first, h.setup)
			r.setUp(second, h.setup)
			r.run("skep node add --name prod --email ops@example.com --open-firewall ssh://root@s1 ssh://root@s2", "1 manager and 1 worker")
			r.loadImage(first)
			r.loadImage(second)
			r.run("skep service create -qd --init --no-resolve-image --name web --constraint node.hostname==s2 -p 8080:80 " +
				"-l skep.http.host=shop.test -l skep.http.port=80 -l skep.http.tls=internal " + image + " sh -c 'echo path: / >index.html; exec httpd -f'")
			published := "curl -qfsS -m 5 http://" + second.Public().String() + ":8080/"
			works := func() {
				t.Helper()
				r.await(on(second, h.managed), "")
				r.visit(first)
				r.visit(second)
				r.await(on(first, "skep run --rm --init --network host "+image+" timeout 5 wget -qO- http://127.0.0.1:8080/"), "path: /")
				r.await(on(second, "skep exec $(skep ps -q -f name=web) ping -c 1 -W 1 203.0.113.1"), "")
				r.fails(published)
				r.await("skep status --check", "")
			}
			works()

			r.run(on(second, h.restart))
			works()

			r.run(on(second, "sync"))
			second.PowerOff(t)
			second.BootDebian(t)
			works()

			r.run(on(second, r.hintToOpen("8080/tcp", second)))
			r.await(published, "path: /")
		})
	}
}

func TestServer_OpeningFirewalldClosesNoPortInUse(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	n := r.server("s1", otherPrograms...)
	r.setUp(n, useFirewalld+"\n"+useNetworkManager)
	r.run("skep node add --name prod ssh://root@s1; skep service create -d -p 8080:80 skep/hello")
	visit := "curl -qfsS -m 5 http://" + n.Public().String() + ":8080/"
	r.await(visit, "path: /")
	r.run("skep node add --email ops@example.com --open-firewall ssh://root@s1", "firewall-cmd --reload")
	r.await(visit, "path: /")
}

func TestServer_PublishedPortsStayClosedBehindRulesForInputAlone(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	n := r.server("s1", otherPrograms...)
	r.setUp(n, strings.Replace(useIptables, "$t -A FORWARD -j REJECT", "", 1))
	r.run("skep node add --name prod --open-firewall ssh://root@s1; skep service create -d -p 8080:80 skep/hello")
	r.await(on(n, "skep service ls"), "1/1")
	published := "curl -qfsS -m 5 http://" + n.Public().String() + ":8080/"
	r.await("skep status --format json", "FORWARD")
	r.fails(published)
	r.run(on(n, r.hintToOpen("8080/tcp", n)))
	r.await(published, "path: /")
}

// setUp runs one of the scripts above on a server, and gives it the binary, whose upload would take much longer.
func (r *rig) setUp(n *nodetest.Node, script string) {
	r.tb.Helper()
	r.run("install skep " + n.Path("debian/usr/bin/skep"))
	r.run(on(n, fmt.Sprintf("v4=%s v6=%s\n%s", n.Public(), n.Public6(), script)))
}

// hintToOpen returns the command that status shows for a closed port of a node.
func (r *rig) hintToOpen(name string, n *nodetest.Node) string {
	r.tb.Helper()
	var status struct{ Ports api.Ports }
	out, err := r.try("skep status --format json")
	must(r.tb, err)
	must(r.tb, json.Unmarshal([]byte(out), &status))
	for _, p := range status.Ports.Closed {
		if p.Name() == name && slices.Contains(p.Nodes, n.Name) {
			return p.Hint
		}
	}
	r.tb.Fatalf("status does not list %s of %s as closed: %+v", name, n.Name, status.Ports)
	return ""
}
