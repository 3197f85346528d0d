package cli_test

import (
	"strings"
	"testing"

	"skep/admin/cli"
)

func TestWireGuard_AsksToUpdateAnOlderNode(t *testing.T) {
	serveAPI(t, nil)
	if got := run(t, cli.Config{}, "swarm", "update", "--wireguard"); got.code == 0 || !strings.Contains(got.stderr, "update the nodes first") {
		t.Errorf("got %+v", got)
	}
}
