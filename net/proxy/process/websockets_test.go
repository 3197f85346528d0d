package process

import (
	"bufio"
	"crypto/tls"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	pt "skep/net/proxy/proxytest"
	"skep/store/needs"
)

var websockets = flag.Int("websockets", 10000, "how many websockets BenchmarkProxyWebsockets opens")

// BenchmarkProxyWebsockets opens idle websockets over TLS, and counts those that work after another site
// has answered.
func BenchmarkProxyWebsockets(b *testing.B) {
	needs.Root(b)
	if os.Getenv("SKEP_BINARY") == "" {
		needs.Extra(b, "needs SKEP_BINARY: run make bench")
	}
	held := make(chan net.Conn, 1)
	chat := pt.Backend(b, func(w http.ResponseWriter, _ *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		held <- c
	})
	pid := startSkep(b, pt.Config(pt.Route("chat.test", "/", chat), pt.Route("shop.test", "/", pt.Backend(b, pt.Says("ok")))))
	var pairs [][2]net.Conn
	for i := range *websockets {
		client := openWebsocket(b, net.IPv4(127, 0, 1, byte(1+i%250)))
		if client == nil {
			break
		}
		server := <-held
		b.Cleanup(func() { server.Close() })
		pairs = append(pairs, [2]net.Conn{client, server})
	}
	pt.Equal(b, "another site", pt.Get(pt.Client(b, false), "https://shop.test/"), "ok")
	working := 0
	for _, pair := range pairs {
		fmt.Fprint(pair[1], "x")
		if n, _ := pair[0].Read(make([]byte, 1)); n == 1 {
			working++
		}
	}
	_, anonymous := resident(pid)
	b.ReportMetric(float64(working), "websockets")
	b.ReportMetric(anonymous, "MiB")
	b.Logf("this process may open %d files", fileLimit())
}

// openWebsocket returns nil if it is refused.
func openWebsocket(b *testing.B, from net.IP) net.Conn {
	b.Helper()
	c, err := tls.DialWithDialer(&net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}, "tcp", "127.0.0.1:443", &tls.Config{ServerName: "chat.test", InsecureSkipVerify: true})
	if err != nil {
		return nil
	}
	b.Cleanup(func() { c.Close() })
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: chat.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nCookie: %s\r\n\r\n", strings.Repeat("c", 700))
	if line, _ := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, " 101 ") {
		c.Close()
		return nil
	}
	return c
}
