package openports

import (
	"net/netip"
	"os"
	"testing"

	"skep/net/firewall"
)

func TestOpening_NamesWhatElseTheRuleWouldOpen(t *testing.T) {
	to := func(owner, at, target string) listener {
		return listener{owner: owner, at: netip.MustParseAddrPort(at), target: netip.MustParseAddrPort(target)}
	}
	all := []listener{
		to("service web", "0.0.0.0:8081", "172.17.0.3:80"),
		to("container adminer", "0.0.0.0:9000", "172.17.0.4:80"),
		to("service api", "0.0.0.0:8080", "172.17.0.2:8080"),
		to("container local", "127.0.0.1:9001", "172.17.0.5:8080"),
	}
	m := machine{rules: &firewall.Ruleset{Ufw: true}}
	for i, want := range map[int]string{
		0: "# ufw cannot open it without port 9000 of container adminer: publish that at 127.0.0.1 first, or open both with: ufw route allow 80/tcp",
		2: "ufw route allow 8080/tcp",
	} {
		if got := m.opening(all[i], "tcp", all); got != want {
			t.Errorf("%s: got %q, want %q", all[i].owner, got, want)
		}
	}
}

func TestIdentify_KnowsTheKeeper(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"comm": "exe\n", "cmdline": "skep\x00keeper\x00"} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := identify(dir, nil); !got.skep {
		t.Errorf("got %+v", got)
	}
}
