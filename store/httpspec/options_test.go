package httpspec_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"skep/store/httpspec"
)

func TestParse_ReadsOptions(t *testing.T) {
	for text, c := range map[string]struct {
		want   string
		closed bool // on a proxy that lacks options
	}{
		"request-header.x-env=a: b, c|request-header.Cookie=": {want: "RequestHeaders:[{Name:Cookie Value:} {Name:X-Env Value:a: b, c}]", closed: true},
		"response-header.allow=GET\n":                         {want: "ResponseHeaders:[{Name:Allow Value:GET}]", closed: true},
		"hsts=true":                                           {want: "HSTS:max-age=31536000 ", closed: true},
		"hsts=false":                                          {want: "HSTS: "},
		"protocol=https":                                      {want: "HTTPS:true", closed: true},
		"sticky=true":                                         {want: "Sticky:Lax"},
		"check=/up?deep=1|judge=false":                        {want: "Check:/up?deep=1 Unjudged:true"},
		"judge=true":                                          {want: "Unjudged:false"},

		"forward-auth=https://Auth.test/v?a=b|forward-auth-headers=remote-user": {want: "AuthHost:auth.test AuthTarget:/v?a=b AuthHeaders:[Remote-User]", closed: true},
	} {
		for _, given := range []string{site + text, "api." + strings.ReplaceAll(site+text, "|", "|api.")} {
			routes, err := httpspec.Parse(labels(given))
			if err != nil || len(routes) != 1 || !strings.Contains(fmt.Sprintf("%+v", routes[0]), c.want) {
				t.Fatalf("%s: got %+v, %v", given, routes, err)
			}
			if older := routes[0].WithoutOptions(); (older.Auth != "") != c.closed || older.NeedsOptions() {
				t.Errorf("%s: an older proxy gets %+v", given, older)
			}
		}
	}
	routes, err := httpspec.Parse(labels("request-header.host=a.test|request-header.port=1|request-header.protocol=h2c"))
	if err != nil || routes[0].Name != "request-header" || routes[0].NeedsOptions() {
		t.Errorf("a route with the name of a key: %+v, %v", routes, err)
	}
}

func TestParse_NamesTheWrongOption(t *testing.T) {
	for text, want := range map[string]string{
		"request-header.A=secret\r\nB: 2":       "skep.http.request-header.A: a header value must be one line",
		"response-header.A=secret\x00":          "must be one line",
		"response-header.A B=1":                 "is not a valid header name",
		"response-header.=1":                    "is not a valid header name",
		"response-header=A: 1":                  "the name of the header is missing",
		"request-header.host=b.test":            "only the proxy sets Host",
		"response-header.content-length=1":      "only the proxy sets Content-Length",
		"request-header.A=1|request-header.a=":  "names the same header",
		"hsts=yes":                              "is not true, false, subdomains or preload",
		"hsts=true|tls=off":                     "skep.http.hsts: browsers ignore it",
		"sticky=JSESSIONID":                     "is not true, false or cross-site",
		"forward-auth=http://authelia:9091/api": "expected the URL of a route",
		"forward-auth=https://a:secret@b.test/": "expected the URL of a route",
		"forward-auth=https://b.test/a b":       "is not a path",
		"forward-auth-headers=Remote-User":      "nothing to copy",
		"check=health":                          "skep.http.check: \"health\" is not a path",
		"check=/%zz":                            "is not a path",
		"compress=gzip":                         "neither true nor false",
		"rate-limit=100":                        "is not a rate such as 20/s",
		"rate-limit=0/s":                        "is not a rate",
		"maintenance=off":                       "is not true, false or a message",
		"maintenance-allow=office":              "is not an address",
		"judge=no":                              "neither true nor false",
	} {
		if _, err := httpspec.Parse(labels(site + text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestParse_DeliveryNeedsLevel5(t *testing.T) {
	for text, c := range map[string]struct {
		want   string
		closed bool
	}{
		"compress=true":             {want: "Compress:true"},
		"compress=false":            {want: "Compress:false"},
		"rate-limit=300/m":          {want: "Rate:300 RatePeriod:1m0s"},
		"maintenance=false":         {want: "Maintenance: "},
		"maintenance=Back at noon.": {want: "Maintenance:Back at noon.", closed: true},
	} {
		routes, err := httpspec.Parse(labels(site + text))
		if err != nil || !strings.Contains(fmt.Sprintf("%+v", routes[0]), c.want) {
			t.Fatalf("%s: got %+v, %v", text, routes, err)
		}
		for _, older := range []httpspec.Route{routes[0].WithoutDelivery(), routes[0].WithoutOptions()} {
			if !reflect.DeepEqual(older.Delivery, httpspec.Delivery{}) || (len(older.Allow) > 0) != c.closed {
				t.Errorf("%s: an older proxy gets %+v", text, older)
			}
		}
	}
}

func TestParse_MaintenanceCoversTheWholeService(t *testing.T) {
	labels := map[string]string{"skep.http.maintenance": "Later.", "skep.http.maintenance-allow": "192.0.2.0/24", "skep.http.status.maintenance": "false"}
	for _, name := range []string{"", "api.", "status."} {
		labels["skep.http."+name+"host"] = name + "a.test"
		labels["skep.http."+name+"port"] = "80"
	}
	routes, err := httpspec.Parse(labels)
	if err != nil {
		t.Fatal(err)
	}
	if api := routes[1]; api.Maintenance != "Later." || len(api.MaintenanceAllow) != 1 {
		t.Errorf("the second route has %+v", api.Delivery)
	}
	if status := routes[2]; status.Maintenance != "" {
		t.Errorf("the route that opts out has %+v", status.Delivery)
	}
}
