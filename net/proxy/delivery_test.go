package proxy_test

import (
	"bufio"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"testing"

	pt "skep/net/proxy/proxytest"
)

// fetch asks a.test with some headers, and returns the status, the header and the body without its compression.
func fetch(t *testing.T, method, target string, headers ...string) string {
	t.Helper()
	r := pt.Must(http.NewRequestWithContext(t.Context(), method, "https://a.test"+target, nil))
	r.Header.Set("Accept-Encoding", "identity")
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}
	resp := pt.Must(pt.Client(t, false).Do(r)) //nolint:bodyclose // the next line does
	defer resp.Body.Close()
	body := io.Reader(resp.Body)
	if resp.Header.Get("Content-Encoding") == "gzip" && method != http.MethodHead {
		body = pt.Must(gzip.NewReader(body))
	}
	return fmt.Sprintf("%d %v %s", resp.StatusCode, resp.Header, pt.Must(io.ReadAll(body)))
}

func TestCompress_OnlyTextThatIsWholeAndPlain(t *testing.T) {
	page := strings.Repeat("a line of the page\n", 5000) + "the end"
	b := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Etag", `"1"`)
		maps.Copy(w.Header(), r.URL.Query())
		switch r.URL.Path {
		case "/part":
			w.WriteHeader(http.StatusPartialContent)
		case "/same":
			w.WriteHeader(http.StatusNotModified)
		case "/small":
			fmt.Fprint(w, "the end")
			return
		}
		fmt.Fprint(w, page)
	})
	s := serve(t, pt.Config(labelled(pt.Route("a.test", "/", b), "compress=true"), pt.Route("a.test", "/plain", b)))
	const accepts = "Accept-Encoding: br, GZIP;q=0.5"
	got := fetch(t, "GET", "/", accepts)
	contains(t, "a page", got[:300], "Content-Encoding:[gzip]", "Vary:[Accept-Encoding]", `Etag:[W/"1"]`)
	if sent := lastRequest(t, s).Bytes; !strings.HasSuffix(got, "] "+page) || sent > int64(len(page))/10 {
		t.Errorf("%d bytes were sent, and became %d", sent, len(got))
	}
	contains(t, "a client without gzip", fetch(t, "GET", "/", "Accept-Encoding: gzip;q=0, br")[:300], "!gzip", "Vary:[Accept-Encoding]", `Etag:["1"]`)
	contains(t, "HEAD", fetch(t, "HEAD", "/", accepts), "Content-Encoding:[gzip]", "!Content-Length", `Etag:[W/"1"]`)
	contains(t, "an unchanged page", fetch(t, "GET", "/same", accepts), "304 ", "!gzip", "Vary:[Accept-Encoding]", `Etag:["1"]`)
	contains(t, "an unchanged page that came compressed", fetch(t, "GET", "/same", accepts, `If-None-Match: "0", W/"1"`), `Etag:[W/"1"]`)
	for _, target := range []string{
		"/plain", "/small", "/part", "/?Content-Type=image/png", "/?Content-Type=text/event-stream", "/?Content-Type=" + url.QueryEscape("application/grpc+json"),
		"/?Content-Type=application/x-ndjson", "/?Content-Encoding=br", "/?Cache-Control=no-transform", "/?X-Accel-Buffering=no",
	} {
		if got = fetch(t, "GET", target, accepts); strings.Contains(got, "gzip") || !strings.HasSuffix(got, "the end") {
			t.Errorf("%s: got %.300s", target, got)
		}
	}
}

func TestCompress_ShrinksTextWithoutRepetitions(t *testing.T) {
	noise := make([]byte, 200_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	page := base64.StdEncoding.EncodeToString(noise)
	s := serve(t, pt.Config(labelled(pt.Route("a.test", "/", pt.Backend(t, pt.Says(page))), "compress=true")))
	got := fetch(t, "GET", "/", "Accept-Encoding: gzip")
	if sent := lastRequest(t, s).Bytes; !strings.HasSuffix(got, "] "+page) || sent > int64(len(page))*8/10 {
		t.Errorf("%d bytes were sent for %d, and became %d", sent, len(page), len(got))
	}
}

func TestCompress_HoldsNoPieceBack(t *testing.T) {
	read := make(chan struct{})
	b := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "the first line")
		_ = http.NewResponseController(w).Flush()
		select {
		case <-read:
		case <-r.Context().Done():
		}
	})
	serve(t, pt.Config(labelled(pt.Route("a.test", "/", b), "compress=true")))
	r := pt.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, "https://a.test/", nil))
	r.Header.Set("Accept-Encoding", "gzip")
	resp := pt.Must(pt.Client(t, true).Do(r)) //nolint:bodyclose // the next line does
	defer resp.Body.Close()
	pt.Equal(t, "before the end", pt.Must(bufio.NewReader(pt.Must(gzip.NewReader(resp.Body))).ReadString('\n')), "the first line\n")
	close(read)
}

func TestRateLimit_CountsEachClientAcrossChanges(t *testing.T) {
	c := pt.Config(labelled(pt.Route("a.test", "/", pt.Backend(t, pt.Says("page"))), "rate-limit=2/h"))
	c.Trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	s := serve(t, c)
	from := func(client string) string { return fetch(t, "GET", "/", "X-Forwarded-For: "+client) }
	contains(t, "the first two", from("2001:db8::1")+from("2001:db8::2"), "!429")
	s.Set(c)
	contains(t, "the third of a /64", from("2001:db8::3"), "429 ", "Retry-After:[1")
	contains(t, "another client", from("192.0.2.1"), "200 ")
	pt.Equal(t, "refusals", s.Stats().Refused["rate"], 1)
	pt.Equal(t, "troubles after one", len(s.Troubles().Refusals), 0)
	for range 9 {
		from("2001:db8::3")
	}
	contains(t, "troubles after ten", fmt.Sprint(s.Troubles().Refusals), "rate 10 2001:db8::3 at service ")
}

func TestMaintenance_AnswersInPlaceOfTheTasks(t *testing.T) {
	c := pt.Config(labelled(pt.Route("a.test", "/", pt.Backend(t, pt.Says("page"))), "maintenance=Back <soon> & 100%", "maintenance-allow=192.0.2.0/24"))
	c.Trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	s := serve(t, c)
	contains(t, "a visitor", fetch(t, "GET", "/"), "503 ", "Retry-After", "no-store", "text/html", ">Back &lt;soon&gt; &amp; 100%</p>")
	lastRequest(t, s)
	for name, service := range s.Stats().Services {
		if len(service.Tasks) > 0 {
			t.Errorf("the judge gets %v of %s", service.Tasks, name)
		}
	}
	contains(t, "the office", fetch(t, "GET", "/", "X-Forwarded-For: 192.0.2.9"), "200 ", "page")
}
