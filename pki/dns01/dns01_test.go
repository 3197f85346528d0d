package dns01

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
)

const (
	token  = "sesame"
	record = "_acme-challenge.a.test"
)

// zoneAPI is the TXT record of a provider's API, with its values in quotes.
type zoneAPI struct {
	http.ServeMux
	mu     sync.Mutex
	values []string
}

func (z *zoneAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if given := r.Header.Get("Authorization"); given != "Bearer "+token {
		w.WriteHeader(http.StatusUnauthorized)
		fmt.Fprintf(w, `{"errors":[{"code":9109,"message":"bad %s"}],"error":{"code":"unauthorized","message":"bad %[1]s"}}`, given)
		return
	}
	z.ServeMux.ServeHTTP(w, r)
}

func (z *zoneAPI) drop(value string) {
	z.values = slices.DeleteFunc(z.values, func(v string) bool { return v == value })
}

func cloudflareAPI() *zoneAPI {
	z := new(zoneAPI)
	const shown = `{"id":%q,"type":"TXT","name":"` + record + `","content":%q,"ttl":60}`
	z.HandleFunc("GET /zones", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"success":true,"result":[{"id":"z1","name":"a.test"}]}`)
	})
	z.HandleFunc("POST /zones/z1/dns_records", func(w http.ResponseWriter, r *http.Request) {
		var sent struct{ Type, Name, Content string }
		if json.NewDecoder(r.Body).Decode(&sent) != nil || sent.Type != "TXT" || strings.TrimSuffix(sent.Name, ".a.test") != "_acme-challenge" {
			http.Error(w, `{"errors":[{"code":9000}]}`, http.StatusBadRequest)
		} else if slices.Contains(z.values, sent.Content) {
			http.Error(w, `{"errors":[{"code":81058,"message":"An identical record already exists."}]}`, http.StatusBadRequest)
		} else {
			z.values = append(z.values, sent.Content)
			fmt.Fprintf(w, `{"result":`+shown+`}`, "new", sent.Content)
		}
	})
	z.HandleFunc("GET /zones/z1/dns_records", func(w http.ResponseWriter, r *http.Request) {
		var found []string
		for _, v := range z.values {
			if q := r.URL.Query(); strings.TrimSuffix(q.Get("name"), ".") == record && strings.Contains(v, q.Get("content.contains")) {
				found = append(found, fmt.Sprintf(shown, strings.Trim(v, `"`), v))
			}
		}
		fmt.Fprintf(w, `{"result":[%s]}`, strings.Join(found, ","))
	})
	z.HandleFunc("DELETE /zones/z1/dns_records/{id}", func(w http.ResponseWriter, r *http.Request) {
		z.drop(`"` + r.PathValue("id") + `"`)
		fmt.Fprintf(w, `{"result":{"id":%q}}`, r.PathValue("id"))
	})
	return z
}

// hetznerAPI is busy at the first change, and makes each only when its action is polled.
func hetznerAPI() *zoneAPI {
	z := new(zoneAPI)
	const path = "/zones/a.test/rrsets/_acme-challenge/TXT"
	var pending func()
	z.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
		var records []string
		for _, v := range z.values {
			records = append(records, fmt.Sprintf(`{"value":%q}`, v))
		}
		if len(records) == 0 {
			http.Error(w, `{"error":{"code":"not_found"}}`, http.StatusNotFound)
			return
		}
		fmt.Fprintf(w, `{"rrset":{"records":[%s]}}`, strings.Join(records, ","))
	})
	z.HandleFunc("POST "+path+"/actions/{action}", func(w http.ResponseWriter, r *http.Request) {
		var sent struct{ Records []struct{ Value string } }
		if json.NewDecoder(r.Body).Decode(&sent) != nil || pending == nil {
			pending = func() {}
			http.Error(w, `{"error":{"code":"conflict"}}`, http.StatusConflict)
			return
		}
		pending = map[string]func(){
			"add_records":    func() { z.values = append(z.values, sent.Records[0].Value) },
			"remove_records": func() { z.drop(sent.Records[0].Value) },
		}[r.PathValue("action")]
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, `{"action":{"id":7,"status":"running","error":null}}`)
	})
	z.HandleFunc("GET /actions/7", func(w http.ResponseWriter, _ *http.Request) {
		pending()
		fmt.Fprint(w, `{"action":{"id":7,"status":"success","error":null}}`)
	})
	return z
}

func TestProviders_ChangeOneValueOfARecord(t *testing.T) {
	for kind, z := range map[string]*zoneAPI{Cloudflare: cloudflareAPI(), Hetzner: hetznerAPI()} {
		server := httptest.NewServer(z)
		t.Cleanup(server.Close)
		p, err := New(kind, "a.test", server.URL, token+"\r\n")
		if err != nil {
			t.Fatal(err)
		}
		for i, step := range []struct {
			change      func(context.Context, string, string) error
			value, want string
		}{
			{p.Add, "one", `"one"`},
			{p.Add, "two", `"one" "two"`},
			{p.Add, "one", `"one" "two"`},
			{p.Remove, "one", `"two"`},
			{p.Remove, "one", `"two"`},
		} {
			err = step.change(t.Context(), record, step.value)
			z.mu.Lock()
			if got := strings.Join(z.values, " "); err != nil || got != step.want {
				t.Errorf("%s, step %d: got %s, %v", kind, i, got, err)
			}
			z.mu.Unlock()
		}
		p, _ = New(kind, "a.test", server.URL, "mistyped")
		if got := fmt.Sprint(p.Add(t.Context(), record, "one")); !strings.Contains(got, "401") || strings.Contains(got, "mistyped") {
			t.Errorf("%s: got %s", kind, got)
		}
	}
}

func TestNew_RefusesByName(t *testing.T) {
	for _, c := range []struct{ kind, server, credentials, want string }{
		{RFC2136, "127.0.0.1", "key \"k.\" {\r\n\talgorithm HMAC-SHA512;\r\n\tsecret \"c2VzYW1l\";\r\n};", ""},
		{RFC2136, "[::1]:5353", "# hmac-sha256:k:c2VzYW1l\nkey:\n  - id: k\n    algorithm: hmac-sha256\n    secret: c2VzYW1l\n", ""},
		{RFC2136, "::1", "k:c2VzYW1l\n", ""},
		{RFC2136, "127.0.0.1", "hmac-md5:k:c2VzYW1l", "credentials: the key's algorithm"},
		{RFC2136, "127.0.0.1", "c2VzYW1l", "credentials: expected a TSIG key"},
		{RFC2136, "", "k:c2VzYW1l", "server: "},
		{RFC2136, "dns://localhost", "k:c2VzYW1l", "server: "},
		{Hetzner, "http://api.test", "c2VzYW1l", "server: "},
		{Cloudflare, "", "user\nc2VzYW1l", "credentials: "},
		{"other", "", "c2VzYW1l", "provider: "},
	} {
		got := ""
		if _, err := New(c.kind, "a.test", c.server, c.credentials); err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "c2VzYW1l") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func FuzzParseKey(f *testing.F) {
	f.Add(`key k { algorithm hmac-sha1; secret "c2VzYW1l"; };`)
	f.Add("# hmac-sha256:k:c2VzYW1l")
	f.Fuzz(func(t *testing.T, text string) {
		if key, err := parseKey(text); err == nil && (key.name == "" || key.secret == "" || !strings.HasPrefix(key.algorithm, "hmac-sha")) {
			t.Errorf("accepted %+v", key)
		}
	})
}

// nameServer has the value "one" once has is set.
func nameServer(t *testing.T, has *atomic.Bool) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		reply := new(dns.Msg).SetReply(q)
		if has.Load() {
			rr, _ := dns.NewRR(record + ". TXT one")
			reply.Answer = []dns.RR{rr}
		}
		_ = w.WriteMsg(reply)
	})}
	go func() { _ = server.ActivateAndServe() }()
	return conn.LocalAddr().String()
}

func TestAwait_NamesTheServerThatLags(t *testing.T) {
	var primary, secondary atomic.Bool
	primary.Store(true)
	lagging := nameServer(t, &secondary)
	servers := nameServer(t, &primary) + "," + lagging
	var got error
	for patience := 200 * time.Millisecond; patience < time.Minute && !strings.Contains(fmt.Sprint(got), "has not reached"); patience *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		got = Resolver{}.Await(ctx, record, "one", servers)
		cancel()
	}
	if !strings.Contains(fmt.Sprint(got), "has not reached the name server "+lagging+":") {
		t.Errorf("got %v", got)
	}
	secondary.Store(true)
	if err := (Resolver{}).Await(t.Context(), record, "one", servers); err != nil {
		t.Error(err)
	}
}
