// SPDX-License-Identifier: Apache-2.0

package migratetest

import (
	"fmt"
	"regexp"
	"testing"
)

// bootUfw starts ufw before dockerd, as systemd does, with the ports that Docker's swarm needs. Its
// files are the machine's own.
const bootUfw = defaultRoute + `cp -a /etc/ufw /run/ufw; mount --bind /run/ufw /etc/ufw
ufw allow 2377,7946/tcp; ufw allow 4789,7946/udp; ufw --force enable`

const bootLegacy = defaultRoute + `for name in iptables ip6tables; do ln -sf "$(command -v xtables-legacy-multi)" $name; done`

func TestBoot_WithUfw(t *testing.T) {
	r := newBootedRig(t, bootUfw, "mgr1", "wrk1")
	r.deploySite()
	for _, n := range r.machines {
		r.run(n, "ufw allow 2378/tcp")
	}
	r.formSkep(initSkep)

	// The administrator has forgotten the port of Skep's networks.
	r.refused("skep migrate move site", "after 30s", "network site_default between machines, from mgr1 to wrk1: no answer", "It runs in Docker again")
	r.awaitSite("docker")

	for _, n := range r.machines {
		r.run(n, "ufw allow 4790/udp")
	}
	r.has(r.run(r.manager, "skep migrate move site"), "answers:  port 8080 of site_web on mgr1", "answers:  traffic from site_worker to other machines")
	r.verifySite()
	for _, n := range r.machines {
		r.run(n, "ufw reload")
	}
	r.verifySite()
}

func TestBoot_WithUfwAfterDockerAndSkep(t *testing.T) {
	r := newBootedRig(t, defaultRoute+"cp -a /etc/ufw /run/ufw; mount --bind /run/ufw /etc/ufw", "mgr1")
	r.deploySite()
	r.formSkep(initSkep)
	r.run(r.manager, "skep migrate move site")
	awaitClosed := func(port int) {
		t.Helper()
		r.eventually(r.outside, fmt.Sprintf("! busybox nc -w 1 %s %d </dev/null", r.manager.Addr, port))
	}

	r.run(r.manager, "ufw --force enable; ufw route deny 8081/tcp")
	awaitClosed(8081)
	r.awaitHello(r.manager, 8080)
	r.eventually(r.manager, "skep status | grep 'bypass ufw.*: 8080/tcp'")

	r.run(r.manager, "ufw route allow in on sk"+r.manager.Scope()+"+; ufw route allow 8081/tcp; ufw reload")
	awaitClosed(8080)
	r.awaitHello(r.manager, 8081)
}

func TestBoot_WithIptablesLegacy(t *testing.T) {
	r := newBootedRig(t, bootLegacy, "mgr1", "wrk1")
	r.deploySite()
	r.run(r.manager, "iptables-legacy -S FORWARD | grep -e '-P FORWARD DROP'")
	r.formSkep(initSkep)

	r.refused("skep migrate move site", "nothing was stopped")
	said := r.refused("skep migrate plan", "persist after a reboot")
	for _, n := range r.machines {
		advice := regexp.MustCompile(`cannot: +on ` + n.Name + `, .*to allow that traffic[^:]*, run: (.*)`).FindStringSubmatch(said)
		if advice == nil {
			t.Fatalf("plan has no command for %s", n.Name)
		}
		r.run(n, advice[1])
	}
	r.run(r.manager, "skep migrate move site")
	r.verifySite()
}
