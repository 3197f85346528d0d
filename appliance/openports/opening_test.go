package openports

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"skep/net/firewall"
	"skep/net/link"
	"skep/store/needs"
)

// machineAfter returns a machine with the rules that a script leaves in a new network namespace.
func machineAfter(t *testing.T, script string) *machine {
	t.Helper()
	m := new(machine)
	if err := link.WithinNew(func() error {
		out, err := exec.Command("sh", "-ec", strings.ReplaceAll(script, "iptables ", "iptables-nft ")).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		m.rules, err = firewall.Read()
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestOpening_WorksForPlainRulesAfterUfwWasDisabled(t *testing.T) {
	needs.Root(t)
	needs.Program(t, "iptables-nft")
	const rules = "iptables -N ufw-before-input; iptables -A INPUT -j REJECT; iptables -A FORWARD -j REJECT\n"
	at, container := netip.MustParseAddrPort("0.0.0.0:80"), netip.MustParseAddrPort("172.17.0.2:8080")
	toProxy := firewall.Packet{To: netip.MustParseAddrPort("203.0.113.1:80"), In: firewall.Device{Name: "eth0", Index: 2}}
	toContainer := toProxy
	toContainer.Target = container
	toContainer.Out = firewall.Device{Name: "sk0a1b2c", Index: 3}
	closed := machineAfter(t, rules)
	for _, p := range []firewall.Packet{toProxy, toContainer} {
		command := closed.opening(listener{at: at, target: p.Target}, p)
		if !strings.HasPrefix(command, "iptables ") {
			t.Fatalf("got %q", command)
		}
		if verdict, _ := machineAfter(t, rules+command).rules.Admits(p); verdict != firewall.Passes {
			t.Errorf("%q does not open the port", command)
		}
	}
}
