// SPDX-License-Identifier: Apache-2.0

package publish_test

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"skep/net/nft"
	"skep/net/publish"
	"skep/store/needs"
)

// People save their firewall with "nft list ruleset". One rule that does not load again loses all of it at the next boot.
func TestPlan_SurvivesASavedRuleset(t *testing.T) {
	needs.Modules(t)
	needs.Program(t, "nft")
	c, err := nft.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	n := local()
	n.Subnet6 = netip.MustParsePrefix("fd00:1::/64")
	endpoints := []publish.Endpoint{end("172.17.0.2", own("tcp", "", 8080, 80)), end("fd00:1::2", own("udp", "::", 5353, 53))}
	for _, table := range []nft.Table{publish.Plan(n, endpoints), publish.Plan6(n, endpoints)} {
		if err := c.Replace(table); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Delete(table.Family, table.Name) }()
	}
	out, err := exec.Command("sh", "-ec", `saved=$(nft list ruleset); nft flush ruleset; echo "$saved" | nft -f -; nft list ruleset`).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, want := range []string{"dnat to 172.17.0.2:80\n", "dnat to [fd00:1::2]:53\n"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("no %q in:\n%s", want, out)
		}
	}
}
