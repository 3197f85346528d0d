package proxyapi

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"skep/pki/dns01"
	"skep/store/object"
)

func TestTry_WaitsAsLongAsItIsTold(t *testing.T) {
	var value atomic.Pointer[string] // with its quotes
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var sent struct{ Records []struct{ Value string } }
		if json.NewDecoder(r.Body).Decode(&sent) == nil {
			value.Store(&sent.Records[0].Value)
		}
		fmt.Fprint(w, `{"action":{"status":"success"}}`)
	}))
	t.Cleanup(api.Close)

	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	var lag atomic.Int64 // the number of questions that still get no record
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		reply := new(dns.Msg).SetReply(q)
		if q.Question[0].Qtype == dns.TypeTXT && lag.Add(-1) < 0 {
			rr, _ := dns.NewRR(q.Question[0].Name + " TXT " + *value.Load())
			reply.Answer = []dns.RR{rr}
		}
		_ = w.WriteMsg(reply)
	})}
	go func() { _ = server.ActivateAndServe() }()

	a := &API{DNS: dns01.Resolver{Servers: []string{conn.LocalAddr().String()}}}
	zone := object.DNSProvider{
		Zone: "a.test", Kind: dns01.Hetzner, Credentials: map[string]string{dns01.CredentialFile: "token"},
		Options: map[string]string{dns01.OptionServer: api.URL, dns01.OptionNameServers: a.DNS.Servers[0]},
	}
	lag.Store(1 << 30)
	if got := fmt.Sprint(a.try(t.Context(), zone, 50*time.Millisecond)); !strings.Contains(got, "more than 50ms, specify a longer --timeout") {
		t.Errorf("got %s", got)
	}
	lag.Store(2)
	if err = a.try(t.Context(), zone, time.Minute); err != nil {
		t.Error(err)
	}
}
