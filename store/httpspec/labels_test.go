package httpspec_test

import (
	"fmt"
	"maps"
	"net/netip"
	"path"
	"reflect"
	"strings"
	"testing"

	"skep/store/httpspec"
)

// labels reads KEY=VALUE between bars. A key without "skep." gets the proxy's prefix.
func labels(text string) map[string]string {
	all := map[string]string{}
	for pair := range strings.SplitSeq(text, "|") {
		key, value, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(strings.ToLower(key), "skep.") {
			key = "skep.http." + key
		}
		all[key] = value
	}
	return all
}

const site = "host=a.test|port=80|"

func TestParse_ReadsRoutes(t *testing.T) {
	got, err := httpspec.Parse(labels("skep.cron=x|host= Shop.Example.com., bücher.test\n shop.example.com,|port=8080 |redirect=www.example.com|" +
		"api.host=*.example.com|api.port=9|api.path=/v1/rpc/|api.strip=true|api.tls=secret:Site.pem|api.protocol=h2c|" +
		"api.allow=10.1.2.3/8, ::1|api.auth=users|lan.host=192.168.1.50|lan.port=9|lan.tls=off"))
	want := []httpspec.Route{
		{Hosts: []string{"shop.example.com", "xn--bcher-kva.test"}, Redirects: []string{"www.example.com"}, Port: 8080, Path: "/", TLS: httpspec.Auto},
		{
			Name: "api", Hosts: []string{"*.example.com"}, Port: 9, Path: "/v1/rpc", Strip: true, TLS: httpspec.FromSecret, Secret: "Site.pem", H2C: true,
			Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("::1/128")}, Auth: "users",
		},
		{Name: "lan", Hosts: []string{"192.168.1.50"}, Port: 9, Path: "/", TLS: httpspec.Off},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if ports := httpspec.Ports(got); fmt.Sprint(ports) != "[9 8080]" {
		t.Errorf("ports %v", ports)
	}
}

func TestParse_NamesTheWrongLabel(t *testing.T) {
	var routes, hosts strings.Builder
	for i := range 101 {
		fmt.Fprintf(&routes, "r%d.port=1|", i)
		fmt.Fprintf(&hosts, "h%d.test,", i)
	}
	for text, want := range map[string]string{
		site + "hots=x":                "skep.http.hots: unknown label: the supported keys are host, port",
		site + "Host=x":                "skep.http.Host: unknown",
		site + "skep.https.host=x":     "skep.https.host: unknown label: expected skep.http.KEY",
		site + "Skep.HTTP.host=x":      "Skep.HTTP.host: unknown",
		site + "a.b.host=x":            "skep.http.a.b.host: unknown",
		site + "API.host=x":            "skep.http.API.host: a route name",
		site + "api.host=b.test":       "skep.http.api.port is missing",
		"port=80":                      "skep.http.host is missing",
		"port=80|host=":                "skep.http.host: want 1 to 100 names",
		"port=80|host=https://a.test":  "leave out the scheme",
		"port=80|host=a.test:443":      "leave out the scheme",
		"port=80|host=a..test":         "is not a name",
		"port=80|host=a.*.test":        "is not a name",
		"port=80|host=192.168.1.500":   "is not a name",
		"port=80|host=`a.test`":        "is not a name",
		"port=80|host=10.0.0.1":        "set skep.http.tls to off",
		"host=a.test|port=0":           "is not a port",
		"host=a.test|port=65536":       "is not a port",
		"host=a.test|port=80:8080":     "is not a port",
		site + "path=api":              "is not a prefix",
		site + "path=":                 "is not a prefix",
		site + "path=/api/*":           "is not a prefix",
		site + "path=/a%2fb":           "is not a prefix",
		site + "path=/a/../b":          "one that consists of dots",
		site + "path=//":               "empty path segment",
		site + "strip=true":            "nothing to strip",
		site + "path=/a|strip=yes":     "neither true nor false",
		site + "tls=true":              "is not auto, off, internal or secret:NAME",
		site + "tls=secret:":           "want the name of a secret",
		site + "protocol=grpc":         "h2c, which is for gRPC",
		site + "allow=":                "skep.http.allow: want 1 to 256",
		site + "allow=10.0.0.0/33":     "is not an address",
		site + "auth=":                 "skep.http.auth: want the name of a secret",
		site + "auth=ann:$2y$password": "skep.http.auth: want the name of a secret",
		site + "redirect=a.test":       "is also a host of the route",

		site + "b.host=A.test|b.port=1":                             "skep.http.b.host: a.test is already in use by label skep.http.host",
		site + "b.host=b.test|b.port=1|b.path=/b|b.redirect=a.test": "skep.http.b.redirect: a.test",
		site + "b.host=a.test|b.port=1|b.path=/b|b.tls=off":         "skep.http.b.tls: a.test is also served",
		site + "path=/" + strings.Repeat("a", 300):                  "at most 256 characters",
		routes.String() + "port=1":                                  "at most 32 routes",
		"port=1|host=" + hosts.String():                             "want 1 to 100 names",
	} {
		if _, err := httpspec.Parse(labels(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "$2y") {
			t.Errorf("%.80s: got %v, want %s", text, err, want)
		}
	}
}

// What is accepted is complete and in its normal form, and means the same when it is read again.
func FuzzParse(f *testing.F) {
	f.Add(site + "path=/a/b/|strip=1|redirect=www.A.test.")
	f.Add("x.host=*.bücher.test,::1|x.port=1|x.tls=off|x.allow=::/0")
	f.Add(site + "tls=secret:a|auth=b|protocol=h2c")
	f.Add(site + "request-header.A=b|response-header.c=|hsts=preload|sticky=1|forward-auth=https://b.test/c?d|check=/")
	f.Fuzz(func(t *testing.T, text string) {
		given := labels(text)
		routes, err := httpspec.Parse(given)
		if err != nil {
			if !strings.HasPrefix(err.Error(), "label ") || len(err.Error()) > 2000 {
				t.Fatalf("error %q", err)
			}
			return
		}
		again := maps.Clone(given)
		for _, r := range routes {
			odd := func(c rune) bool { return c <= ' ' || c > '~' || c == '/' || 'A' <= c && c <= 'Z' }
			if len(r.Hosts) == 0 || r.Port == 0 || path.Clean("/"+r.Path) != r.Path || strings.ContainsFunc(strings.Join(r.Names(), ""), odd) {
				t.Fatalf("accepted %+v", r)
			}
			if strings.ContainsAny(fmt.Sprint(r.Options), "\r\n\x00") {
				t.Fatalf("accepted %+v", r)
			}
			again[r.Label("host")], again[r.Label("path")] = strings.Join(r.Hosts, ","), r.Path
		}
		if same, failed := httpspec.Parse(again); failed != nil || !reflect.DeepEqual(same, routes) {
			t.Fatalf("%+v became %+v, %v", routes, same, failed)
		}
	})
}
