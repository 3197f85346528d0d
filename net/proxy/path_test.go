package proxy

import (
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"skep/store/httpspec"
)

func testTable() *table {
	var routes []Route
	for _, r := range []httpspec.Route{
		{Name: "root", Hosts: []string{"a.test", "one.test", "::1"}, Path: "/"},
		{Name: "second", Hosts: []string{"a.test"}, Path: "/"},
		{Name: "api", Hosts: []string{"a.test", "api.w.test"}, Path: "/api", Strip: true},
		{Name: "admin", Hosts: []string{"a.test"}, Path: "/admin", Auth: "users"},
		{Name: "open", Hosts: []string{"a.test"}, Path: "/admin/open"},
		{Name: "keys", Hosts: []string{"a.test"}, Path: "/api/v1/keys", Auth: "users"},
		{Name: "asks", Hosts: []string{"asks.test"}, Path: "/", Options: httpspec.Options{AuthHost: "a.test"}},
		{Name: "wild", Hosts: []string{"*.w.test"}, Path: "/"},
	} {
		r.TLS = httpspec.Off
		routes = append(routes, Route{Route: r})
	}
	t, _ := newTable(routes)
	return t
}

func TestTable_KeepsHostsAndPathsInTheirRoutes(t *testing.T) {
	table := testTable()
	for c := range strings.SplitSeq(`a.test / root /
A.Test.:8080 /x root /x
[0::1]:80 / root /
a.test:x / invalid
a.test:80@b / invalid
*.w.test / invalid
a.test.. / none
x.w.test /api wild /api
x.y.w.test / none
.w.test / none
w.test / none
api.w.test / none
api.w.test /api/..%2fx ambiguous
a.test /api api /
a.test /api//x api /x
a.test /apix root /apix
a.test /API root /API
a.test /api/a%2Fb%20c//d;e api /a%2Fb%20c//d;e
a.test /files/a%2Fb/admin root /files/a%2Fb/admin
a.test /x/a...b root /x/a...b
a.test /admin/ admin /admin/
a.test //admin admin /admin
a.test /%61dmin/x admin /admin/x
a.test /x/../admin admin /admin
a.test /x/%2e%2E/admin/. admin /admin/
a.test /../../admin admin /admin
a.test /admin/open/.. admin /admin/
a.test /admin/%6fpen/x open /admin/open/x
a.test /admin/OPEN admin /admin/OPEN
a.test /admin/open/..;/x ambiguous
a.test /admin/open/..%2fx ambiguous
a.test /admin/open/%252e%252e/x ambiguous
a.test /admin/open/..\x ambiguous
a.test /ADMIN ambiguous
a.test /admin;x ambiguous
a.test /;x/admin ambiguous
a.test /admin%2fx ambiguous
a.test /%2fadmin ambiguous
a.test /\admin ambiguous
a.test /admin. ambiguous
a.test /admin%20 ambiguous
a.test /admin%00 ambiguous
a.test /admin#x ambiguous
a.test /%2561dmin ambiguous
a.test /api//v1/keys ambiguous
a.test /api/v1;a%2fb/keys ambiguous
a.test /login;next=%2Forders root /login;next=%2Forders
a.test /login;next=%2Fadmin root /login;next=%2Fadmin
a.test /files/a%3Bb%2Fc.txt root /files/a%3Bb%2Fc.txt
a.test /files/a%2F..%2Fb root /files/a%2F..%2Fb
a.test /api/x;next=%2Fv1%2Fkeys api /x;next=%2Fv1%2Fkeys
a.test /;a%2fb/admin ambiguous
a.test /x%2F..%2Fadmin ambiguous
a.test /x%2F..%2Fapi ambiguous
asks.test /public/..%2Fadmin ambiguous
asks.test /public/..;/admin ambiguous
asks.test /public/../admin asks /admin
asks.test /files/a%2Fb;c asks /files/a%2Fb;c
one.test /a/..%2f;b%2f root /a/..%2f;b%2f`, "\n") {
		f := strings.SplitN(c, " ", 3)
		got := "none"
		if name, _, ok := splitHost(f[0]); !ok {
			got = "invalid"
		} else if s := table.site(name); s != nil {
			if r, forward, ambiguous := s.match(f[1]); ambiguous {
				got = "ambiguous"
			} else if r != nil {
				got = r.Name + " " + forward
			}
		}
		if got != f[2] {
			t.Errorf("%s %s: got %s, want %s", f[0], f[1], got, f[2])
		}
	}
}

// FuzzMatch reads the forwarded path as backends do, by any sequence of their habits.
func FuzzMatch(f *testing.F) {
	for _, seed := range []string{"/admin/open/%2e./x", "/x;/..%5cAdmin", "/api/v1/%6beys/", "//./admin;a/open"} {
		f.Add("A.test:80", seed, uint16(0o4321))
		f.Add("x.w.test.", seed, uint16(0o143210))
	}
	table, parameters := testTable(), regexp.MustCompile(`;[^/]*`)
	pieces := strings.Fields(`/ / / admin admin/open/ api/v1 keys Admin %61dmin x . .. %2e %252e %2f %252f %5c \ ; %3b %`)
	habits := []func(string) string{
		func(p string) string { return p },
		func(p string) string {
			if decoded, err := url.PathUnescape(p); err == nil {
				return decoded
			}
			return p
		},
		func(p string) string { return strings.ReplaceAll(p, `\`, "/") },
		func(p string) string { return parameters.ReplaceAllString(p, "") },
		path.Clean,
		strings.ToLower,
	}
	f.Fuzz(func(t *testing.T, host, raw string, order uint16) {
		if name, _, ok := splitHost(host); ok && table.site(name) != nil && strings.ContainsAny(name, "/\\@ \r\n\"") {
			t.Fatalf("host %q", name)
		}
		if order >= 1<<15 { // each byte stands for a piece that matters
			var b strings.Builder
			for _, c := range []byte(raw[:min(len(raw), 8)]) {
				b.WriteString(pieces[int(c)%len(pieces)])
			}
			raw = b.String()
		}
		s := table.site("a.test")
		r, forward, _ := s.match("/" + raw)
		if r == nil {
			return
		}
		if !strings.HasPrefix(forward, "/") || strings.HasPrefix(forward, "//") {
			t.Fatalf("forwards %q", forward)
		}
		if r.Strip {
			forward = r.Path + forward
		}
		read, decodings := forward, 0
		for ; order > 0; order /= 8 {
			habit := int(order%8) % len(habits)
			if habit == 1 {
				decodings++
			}
			if decodings <= maxDecodings {
				read = habits[habit](read)
			}
		}
		within := func(r *route) bool { return r.Path == "/" || strings.HasPrefix(read+"/", r.Path+"/") }
		for _, other := range s.routes {
			if !within(r) || other.guarded() && len(other.segments) > len(r.segments) && within(other) {
				t.Fatalf("%q goes to %s as %q, and is read as %q", raw, r.Name, forward, read)
			}
		}
	})
}
