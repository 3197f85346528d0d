package httpapi_test

import (
	"testing"

	"github.com/moby/moby/client"

	"skep/admin/engine/httpapi"
)

// Releases and the command line use the library's version wherever they do not negotiate one.
func TestMaxVersion_IsThatOfTheClientLibrary(t *testing.T) {
	if served := httpapi.VersionString(httpapi.MaxVersion); served != client.MaxAPIVersion {
		t.Errorf("the node serves API %s, and the client library speaks %s: implement its changes, or keep the older library", served, client.MaxAPIVersion)
	}
}
