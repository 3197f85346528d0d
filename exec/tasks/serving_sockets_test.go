package tasks_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"skep/exec/tasks"
	"skep/net/link"
	"skep/store/needs"
)

func TestSockets_ServeOnlyWhereConnectionsArrive(t *testing.T) {
	at := func(text string) tasks.ServedPort {
		ap := netip.MustParseAddrPort(text)
		return tasks.ServedPort{Address: ap.Addr(), Number: ap.Port()}
	}
	mesh, host := at("10.0.0.7:8080"), tasks.ServedPort{Number: 8080}
	for _, c := range []struct {
		socket  string
		port    tasks.ServedPort
		instead string
	}{
		{"0.0.0.0:8080", mesh, ""},
		{"[::]:8080", mesh, ""},
		{"10.0.0.7:8080", mesh, ""},
		{"172.18.0.2:8080", host, ""},
		{"10.0.1.5:8080", mesh, "listens on 10.0.1.5:8080 only"},
		{"127.0.0.1:8080", mesh, "listens on 127.0.0.1:8080 only"},
		{"[::1]:8080", host, "listens on [::1]:8080 only"},
		{"0.0.0.0:3000", mesh, "listens on 0.0.0.0:3000, but not on port 8080"},
		{"127.0.0.11:40000", mesh, "does not listen on port 8080 yet"},
		{"0.0.0.0:8080", tasks.ServedPort{Number: 8080, UDP: true}, "but not on port 8080/udp"},
	} {
		all := tasks.Sockets{at(c.socket)}
		if served := all.Serve(c.port); served != (c.instead == "") || !served && !strings.Contains(all.Instead(c.port), c.instead) {
			t.Errorf("%s for %+v: served %t, %s", c.socket, c.port, served, all.Instead(c.port))
		}
	}
}

func TestRead_SeesListenersAndNoClients(t *testing.T) {
	tcp, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	client, err := net.Dial("tcp4", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	udp, err := net.ListenPacket("udp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	port := func(a net.Addr) tasks.ServedPort {
		return tasks.ServedPort{Number: netip.MustParseAddrPort(a.String()).Port(), UDP: a.Network() == "udp", Address: netip.MustParseAddr("127.0.0.1")}
	}
	all, err := tasks.ReadSockets(os.Getpid())
	if err != nil || !all.Serve(port(tcp.Addr())) || !all.Serve(port(udp.LocalAddr())) || all.Serve(port(client.LocalAddr())) {
		t.Errorf("got %v, %v", all, err)
	}
	if all, err = tasks.ReadSockets(1 << 30); err != nil || len(all) > 0 {
		t.Errorf("of a process that is gone: %v, %v", all, err)
	}
}

// A table is read only if its counter is above zero, so each kind of socket must be found when it is the only one.
func TestRead_FindsTheOnlySocketOfANamespace(t *testing.T) {
	needs.Root(t)
	for _, network := range []string{"tcp4", "tcp6", "udp4", "udp6"} {
		t.Run(network, func(t *testing.T) {
			container := exec.CommandContext(t.Context(), "sleep", "infinity")
			container.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
			if err := container.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = container.Wait() })
			pid := container.Process.Pid
			if all, err := tasks.ReadSockets(pid); err != nil || len(all) > 0 {
				t.Fatalf("a new namespace has %v, %v", all, err)
			}
			port := tasks.ServedPort{Number: 80, UDP: strings.HasPrefix(network, "udp")}
			var socket io.Closer
			err := link.Within(fmt.Sprintf("/proc/%d/ns/net", pid), func() (err error) {
				if port.UDP {
					socket, err = net.ListenPacket(network, ":80")
				} else {
					socket, err = net.Listen(network, ":80")
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			defer socket.Close()
			if all, err := tasks.ReadSockets(pid); err != nil || !all.Serve(port) {
				t.Errorf("got %v, %v", all, err)
			}
		})
	}
}

func TestAsk_WantsAGoodAnswerInEachProtocol(t *testing.T) {
	box := tasks.ServingContainer{Within: func(_ string, f func() error) error { return f() }}
	for _, protocol := range []string{"http", "h2c", "https"} {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Host != "shop.test" || (r.ProtoMajor == 2) != (protocol == "h2c"):
				w.WriteHeader(http.StatusMisdirectedRequest)
			case r.URL.Path == "/moved":
				http.Redirect(w, r, "/broken", http.StatusFound)
			case r.URL.Path == "/silent":
				panic(http.ErrAbortHandler)
			case r.URL.RequestURI() != "/up?deep=1":
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
		s.Config.Protocols = new(http.Protocols)
		s.Config.Protocols.SetHTTP1(true)
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		if protocol == "https" {
			s.StartTLS()
		} else {
			s.Start()
		}
		to := netip.MustParseAddrPort(s.Listener.Addr().String())
		for path, want := range map[string]string{
			"/up?deep=1": "", "/moved": "", "/broken": "responds to its HTTP check /broken with status 503",
			"/silent": "does not respond to its HTTP check /silent: the connection was closed without a valid response",
		} {
			if got := box.Ask(t.Context(), to.Addr(), tasks.ServingCheck{Port: to.Port(), Host: "shop.test", Path: path, Protocol: protocol}); got != want {
				t.Errorf("%s %s: got %q, want %q", protocol, path, got, want)
			}
		}
		if got := box.Connect(t.Context(), to); got != "" {
			t.Error(got)
		}
		s.Close()
		if got := box.Connect(t.Context(), netip.AddrPortFrom(to.Addr(), 0)); !strings.HasSuffix(got, "connection refused") {
			t.Errorf("without a listener: %q", got)
		}
	}
}
