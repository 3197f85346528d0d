package tunneltest

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"skep/appliance/e2e/nodetest"
)

func TestOnlyIPv6_TasksReachAServerByItsName(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.Rent(t, nodetest.Rental{})
	provider := netip.MustParseAddr("2001:db8::1")
	site := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RemoteAddr) })}}
	var names net.PacketConn
	must(t, r.DoAtProvider(func() (err error) {
		if site.Listener, err = net.Listen("tcp6", ":80"); err == nil {
			names, err = net.ListenPacket("udp6", ":53")
		}
		return err
	}))
	site.Start()
	defer site.Close()
	defer names.Close()
	go resolveAllTo(names, provider)

	r.manager = r.Add(t, "m1", "")
	r.manager.Shell(t, "ip -4 address flush dev eth1; echo nameserver "+provider.String()+" >resolv.conf; mount --bind resolv.conf /etc/resolv.conf")
	r.manager.Start(t)
	cli := r.manager.CLI(t, r.binary)
	cli.LoadBusybox()
	const image = "127.0.0.1:1/busybox"
	r.skep("tag busybox " + image)
	r.skep("swarm init")
	r.skep("network create -d overlay --ipv6 shop")
	r.skep("service create -q --no-resolve-image --update-monitor 1ms --stop-signal KILL --network shop -p 8080:80 " + image + " sleep 1000")
	for _, container := range []string{"exec " + r.containerOn(r.manager), "run --rm " + image} {
		r.await(r.manager.Public6().String(), func() string { return r.skep(container + " timeout 20 wget -qO- http://pay.test/") })
	}
	r.manager.AwaitWell(t)
}

func TestOnlyIPv6_AWorkerAmongIPv4WorkersServesPublishedPorts(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.Rent(t, nodetest.Rental{})
	r.found("--wireguard")
	w1 := r.join("w1", nil)
	w6 := r.Add(t, "w6", "")
	w6.WriteFile(t, strings.ReplaceAll(w6.FileText(), "{{addr}}", w6.Public6().String()))
	w6.Shell(t, "ip -4 address flush dev eth0; ip -4 address flush dev eth1")
	w6.Start(t)
	token := strings.TrimSpace(r.skep("swarm join-token -q worker"))
	w6.CLI(t, r.binary).Run("swarm", "join", "--token", token, netip.AddrPortFrom(r.manager.Public6(), 2377).String())
	r.skep("network create -d overlay shop")
	r.serve(w1, 8000)
	r.awaitCheck(`w6 +m1 +direct`)
	r.awaitPage(r.manager.Client(), netip.AddrPortFrom(w6.Public6(), 8000).String())
	if _, err := fetch(t.Context(), r.manager.Client(), netip.AddrPortFrom(w1.Public6(), 8000).String()); err == nil {
		t.Error("the port has also opened on IPv6 at a node with IPv4")
	}
}

// resolveAllTo is a name server until c is closed.
func resolveAllTo(c net.PacketConn, addr netip.Addr) {
	for packet := make([]byte, 1500); ; {
		n, from, err := c.ReadFrom(packet)
		var m dnsmessage.Message
		if err != nil || m.Unpack(packet[:n]) != nil {
			return
		}
		m.Response, m.RecursionAvailable = true, true
		if q := m.Questions[0]; q.Type == dnsmessage.TypeAAAA {
			m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AAAAResource{AAAA: addr.As16()}}}
		}
		reply, _ := m.Pack() // without a reply the test fails
		_, _ = c.WriteTo(reply, from)
	}
}
