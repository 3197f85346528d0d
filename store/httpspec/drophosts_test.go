package httpspec_test

import (
	"maps"
	"slices"
	"testing"

	"skep/store/httpspec"
)

func TestDropHosts_RemovesARouteOnlyWithItsLastHost(t *testing.T) {
	labels := map[string]string{
		"other":                             "kept",
		"skep.http.host":                    "Shop.test",
		"skep.http.port":                    "80",
		"skep.http.request-header.X-Tenant": "a",
		"skep.http.api.host":                "shop.test, staging.test",
		"skep.http.api.redirect":            "www.shop.test",
		"skep.http.api.path":                "/api",
		"skep.http.api.port":                "90",
	}
	dropped := httpspec.DropHosts(labels, func(host string) bool { return host != "staging.test" })
	want := map[string]string{"other": "kept", "skep.http.api.host": "staging.test", "skep.http.api.path": "/api", "skep.http.api.port": "90"}
	if !maps.Equal(labels, want) || !slices.Equal(dropped, []string{"shop.test", "www.shop.test"}) {
		t.Errorf("dropped %v, and left %v", dropped, labels)
	}
}
