package nodeadd

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// withPrograms runs a script on a server that has only grep and these programs, and returns its output.
func withPrograms(t *testing.T, programs map[string]string, script string, args ...string) string {
	t.Helper()
	dir := t.TempDir()
	grep, err := exec.LookPath("grep")
	if err != nil {
		t.Fatal(err)
	}
	if err = os.Symlink(grep, filepath.Join(dir, "grep")); err != nil {
		t.Fatal(err)
	}
	for name, text := range programs {
		if err = os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("/bin/sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Env = []string{"PATH=" + dir}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestActiveFirewall_IsTheOneThatBlocks(t *testing.T) {
	const ufwOff, rejects = "echo Status: inactive", "echo -A INPUT -j REJECT --reject-with icmp-host-prohibited"
	for name, tt := range map[string]struct {
		programs map[string]string
		want     firewall
	}{
		"nothing":       {},
		"ufw":           {programs: map[string]string{"ufw": "echo Status: active", "iptables-save": "echo :INPUT DROP"}, want: ufw},
		"firewalld":     {programs: map[string]string{"ufw": ufwOff, "firewall-cmd": ""}, want: firewalld},
		"Oracle":        {programs: map[string]string{"ufw": ufwOff, "iptables-save": rejects, "netfilter-persistent": ""}, want: savedIptables},
		"an IPv6 guard": {programs: map[string]string{"iptables-save": "", "ip6tables-save": "echo :INPUT DROP"}, want: plainIptables},
		"only a ban":    {programs: map[string]string{"iptables-save": "echo -A INPUT -s 192.0.2.1/32 -j DROP; echo :FORWARD DROP"}},
	} {
		if got := withPrograms(t, tt.programs, activeFirewall); firewall(got) != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestAddRule_AddsNoRuleOfIptablesTwice(t *testing.T) {
	programs := map[string]string{"iptables": `if [ "$1" = -C ]; then [ "$4" = known ]; else echo "$@"; fi`}
	for _, how := range []string{"-I", "-A"} {
		for source, want := range map[string]string{"known": "", "new": how + " INPUT -s new"} {
			if got := withPrograms(t, programs, changeRule, "iptables", how, "INPUT", "-s", source); got != want {
				t.Errorf("%s: ran %q, want %q", source, got, want)
			}
		}
	}
}

func TestChangeRule_DeletesOnlyARuleOfIptablesThatExists(t *testing.T) {
	programs := map[string]string{"iptables": `if [ "$1" = -C ]; then [ "$4" = known ]; else echo "$@"; fi`}
	for source, want := range map[string]string{"known": "-D INPUT -s known", "new": ""} {
		if got := withPrograms(t, programs, changeRule, "iptables", "-D", "INPUT", "-s", source); got != want {
			t.Errorf("%s: ran %q, want %q", source, got, want)
		}
	}
}

func TestAdvice_NamesOnlyTheFirewallThatIsOn(t *testing.T) {
	o := openings{peers: []netip.Addr{addressIn("10.0.0.2"), addressIn("2001:db8::2")}}
	for f, want := range map[firewall]string{
		noFirewall:    "n1 must admit 10.0.0.2 2001:db8::2",
		ufw:           "on n1: ufw allow from 10.0.0.2 to any port 2377,7946 proto tcp",
		plainIptables: "on n1: ip6tables -I INPUT -s 2001:db8::2 -p udp -m multiport --dports 2377,4789,7946 -j ACCEPT",
		savedIptables: "on n1: netfilter-persistent save",
	} {
		if got := fmt.Sprint(o.advice("n1", f, swarmState{})); !strings.Contains(got, want) || strings.Contains(got, "ufw") != (f == ufw) {
			t.Errorf("%q: got %s, want %s", f, got, want)
		}
	}
}

func TestCommands_ForFirewalldAreThoseOfTheManual(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/firewall.md")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, command := range (openings{bridge: "sk0a1b2c", proxy: true}).commands(firewalld, swarmState{}) {
		got = append(got, "$ "+strings.Join(command, " ")+"\n")
	}
	_, section, _ := strings.Cut(string(manual), "\n## firewalld\n")
	for line := range strings.Lines(strings.Split(section, "```\n")[1]) {
		if !strings.Contains(line, "--add-source") && !strings.Contains(strings.Join(got, ""), line) {
			t.Errorf("--open-firewall leaves out %s", line)
		}
	}
}
