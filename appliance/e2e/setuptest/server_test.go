package setuptest

import (
	"bufio"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/creack/pty"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// watch runs a line, and calls react for each line of its output. Its input is a terminal on which typed is waiting.
func (r *rig) watch(line, typed string, react func(line string)) error {
	r.tb.Helper()
	keyboard, terminal, err := pty.Open()
	must(r.tb, err)
	defer keyboard.Close()
	defer terminal.Close()
	_, err = keyboard.WriteString(typed)
	must(r.tb, err)
	cmd := r.command("exec " + line + " 2>&1")
	cmd.Stdin = terminal
	out, err := cmd.StdoutPipe()
	must(r.tb, err)
	must(r.tb, r.laptop.DoInNetwork(cmd.Start))
	for lines := bufio.NewScanner(out); lines.Scan(); {
		r.tb.Log(lines.Text())
		react(lines.Text())
	}
	return cmd.Wait()
}

func TestServer_ASudoPasswordAndARateLimitLeadToASite(t *testing.T) {
	r := newTestRig(t)
	n := r.server("s1")
	const add = "skep node add --name prod --email ops@example.com ssh://alice@s1"
	r.fails(add, "s1: connect: .*sudo needs a password")
	r.run("ssh root@s1 'ufw limit ssh; ufw --force enable'")
	r.wantLogins(1)

	var out strings.Builder
	err := r.watch(add, "wrong\nit's $(secret)\n", func(line string) { out.WriteString(line) })
	if !regexp.MustCompile(`try again.*advertises 203\.0\.113\.12.*ufw route allow in on.*ufw allow 80`).MatchString(out.String()) || err == nil {
		t.Fatalf("%v; want a failure that names the missing rules", err)
	}
	r.wantLogins(2) // the second checks the new group
	must(t, r.watch(add+" --open-firewall", "it's $(secret)\n", func(string) {}))
	r.wantLogins(1)
	r.deploySite(n)
	r.wantLogins(1)

	n.PowerOff(t)
	n.BootDebian(t)
	r.visit(n)
}

func TestServer_AllFindingsComeTogether(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	r.server("s1")
	r.server("s2")
	r.run(`ssh root@s1 'systemd-run --socket-property=ListenStream=80 true; mkdir /var/lib/skep; mount -t tmpfs -o size=9m tmpfs /var/lib/skep'`)
	r.run("ssh root@s2 hostname s1; : >skep_9.0.0_arm64.deb")
	r.fails("skep node add --name prod --email ops@example.com --package skep_9.0.0_arm64.deb ssh://root@s1 ssh://ci@s2 ssh://root@$s2:2",
		"s1: check: port 80/tcp is in use by systemd", "s1: check: .* 9 MiB free", "s2: check: .* also named s1", "s2: check: the machine's architecture is amd64, but",
		":2: connect: .*Connection refused")
	r.run("ssh root@s2 '! ls /usr/bin/skep && ! ls /etc/swarm.yaml'")
}

func TestServer_ASwarmGrowsBehindFirewallsAndAJumpHost(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	first := r.server("s1")
	r.server("s2")
	r.Rent(t, nodetest.Rental{NAT: true})
	third := r.server("s3")
	r.ssh.Configure(t, "ProxyJump root@s2")
	r.run("for s in s1 s2 s3; do ssh root@$s 'ufw allow ssh; ufw --force enable'; done")
	r.run("skep node add --name prod --open-firewall --email ops@example.com ssh://root@s1")
	r.run("docker --context prod node ls", "s1 +Ready")

	// The printed rules are enough.
	for _, step := range []string{"join the swarm", "test the firewall"} {
		out := r.fails("skep node add --manager ssh://ci@s2", "s2: "+step)
		r.run("skep node add --dry-run ssh://ci@s2") // a pending join is no obstacle
		for _, rule := range regexp.MustCompile(`(?:on (s\d): )?(ufw (?:route )?allow .*)`).FindAllStringSubmatch(out, -1) {
			if rule[1] == "" {
				rule[1] = "s2"
			}
			r.run("ssh root@" + rule[1] + " '" + rule[2] + "'")
		}
	}
	r.run("skep node add --manager ssh://ci@s2", "two managers")
	r.ssh.Logins()
	r.run("skep node add --manager --open-firewall --autolock --unlock-key-file key.txt ssh://root@s3", `advertises 203\.0\.113\.14`, "3 managers")
	r.wantLogins(3)

	first.PowerOff(t)
	r.await("skep node ls", "s1 +Down")
	r.deploySite(third)
	first.BootDebian(t)
	r.await("skep swarm unlock --all <key.txt", "s1: unlocked")
	r.await("skep status --check", "")

	r.run("skep node demote s1")
	r.await("skep node ls", "no longer a manager")
	r.run("ssh root@s1 systemctl stop skep; skep node add ssh://root@s1", "Skep is stopped", "now connects to ssh://")
	r.run("docker --context prod node ls", "s1 +Ready")
}

func TestServer_ARunThatIsCutAfterAnyStepIsFinishedByTheNext(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	r.server("s1")
	second := r.server("s2")
	const add = "skep node add --name prod --email ops@example.com --autolock --unlock-key-file key.txt ssh://ci@s1 ssh://root@s2"
	seen := map[string]bool{}
	for runs := 1; ; runs++ {
		var isCut bool
		r.ssh.Logins()
		err := r.watch(add, "", func(line string) {
			if strings.Contains(line, "firewall") {
				t.Error("a lost connection is blamed on a firewall")
			}
			step := regexp.MustCompile(`\d+ of \d+ MiB.*`).ReplaceAllString(line, "")
			if isCut || seen[step] {
				return
			}
			seen[step] = true
			isCut = true
			must(t, os.WriteFile(r.laptop.Path("offline"), nil, 0o600))
			for _, login := range r.ssh.Logins() {
				pid, _ := strconv.Atoi(login)
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
			}
		})
		must(t, os.RemoveAll(r.laptop.Path("offline")))
		if err == nil {
			break
		}
		if !isCut || runs == 40 {
			t.Fatalf("run %d: %v", runs, err)
		}
	}
	r.run("skep node ls --format '{{.Hostname}} {{.Status}}'; skep service ls -q", "^s1 Ready\ns2 Ready\n$")
	r.run("skep swarm unlock-key -q | cmp - key.txt")
	r.deploySite(second)
}

func TestServer_APackageWaitsForTheLockAndReplacesAnUpload(t *testing.T) {
	r := newTestRig(t)
	needs.Long(t)
	if *release == "" {
		needs.Missing(t, "needs -release: run make test-setup")
	}
	n := r.server("s1")
	r.run("skep node add --name prod --email ops@example.com ssh://ci@s1")
	r.deploySite(n)
	const state = "skep ps -q; ssh root@s1 cat /etc/swarm.yaml"
	before := r.run(state)

	r.run(`ssh root@s1 "systemd-run -u upgrades apt-get -y -o 'DPkg::Pre-Invoke::=touch /run/held; sleep infinity' remove ufw"`)
	r.await("ssh root@s1 ls /run/held", "")
	var waited bool
	must(t, r.watch("skep node add --package $RELEASE ssh://ci@s1", "", func(line string) {
		if strings.Contains(line, "waiting for another program") {
			waited = true
			r.run("ssh root@s1 systemctl kill -s KILL upgrades")
		}
	}))
	r.run(`ssh root@s1 'dpkg --verify skep && [ /proc/$(systemctl show -P MainPID skep)/exe -ef /usr/bin/skep ] && find /etc /var/cache -name "*.dpkg-*" -o -name "skep-*"'`, "^$")
	if after := r.run(state); after != before || !waited {
		t.Errorf("waited for the lock: %t; %s became %s", waited, before, after)
	}
	r.run(": >skep_0.9.0_amd64.deb; skep node add --package skep_0.9.0_amd64.deb ssh://ci@s1", "keeping Skep .* not newer")

	// By hand, too, the package asks nothing about the node file.
	r.server("s2")
	r.run("skep node add --package $RELEASE/skep-*-linux-amd64.tar.gz ssh://ci@s2")
	r.run("cat $RELEASE/skep_*_amd64.deb | ssh root@s2 'cat >skep.deb && dpkg -i skep.deb'; skep -H ssh://ci@s2 ps")
	third := r.server("s3")
	r.run("skep node add --package $RELEASE ssh://root@s3", `uploading skep_.*\.deb`, "2 workers")
	r.visit(third)
}

func TestServer_OfThePreviousReleaseIsAddedByASudoUser(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	r.server("s1")
	second := r.server("s2")
	r.run("install " + nodetest.Released(t, nodetest.PreviousRelease) + " " + second.Path("debian/usr/bin/skep"))
	r.run("skep node add --name prod --email ops@example.com ssh://root@s1 ssh://ci@s2", "1 manager and 1 worker")
	r.deploySite(second)

	// An uploaded binary is upgraded by the command line's own.
	r.run("printf '#!/bin/sh\\n[ $1 = --version ] && echo skep version 1.0.0 || exec skep.real \"$@\"' | ssh root@s2 'cd /usr/bin; mv skep skep.real; cat >skep; chmod +x skep'")
	upgrade := regexp.MustCompile(`--package [^']*`).FindString(r.run("skep node add ssh://ci@s2", "keeping Skep 1.0.0"))
	r.run("skep node add " + upgrade + " ssh://ci@s2; ssh root@s2 cat /usr/bin/skep | cmp - skep")
	r.visit(second)

	// A second computer finds a server that has got Docker since.
	r.run("ssh root@s1 ln -sf false /usr/bin/docker; export DOCKER_CONFIG=second; skep node add --name prod ssh://root@s1; skep context ls", "s1/run/skep.sock")
	r.run("ssh root@s1 rm /usr/bin/docker; skep node add ssh://root@s1")

	// The server's own context now points to the server, as if the command had been run there.
	r.run("tar -c .docker | ssh root@s1 tar -x; skep node ls; docker --context prod node ls")
}

func TestServer_TakesAFlashedWorkerAndIsRestoredAfterItsLoss(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	n := r.server("s1")
	r.run("skep node add --name prod --email ops@example.com ssh://ci@s1")
	r.flashed("w1")
	r.run("skep node add $w1; docker --context prod node ls", "1 manager and 1 worker")
	r.deploySite(n)
	r.run("echo 'a long passphrase' >passphrase; skep backup --passphrase-file passphrase FILE")

	n.PowerOff(t)
	n.InstallDebian(t, r.ssh)
	r.fails("skep node add ssh://ci@s1", "--install-only")
	hints := regexp.MustCompile(`'(skep .*?)'`).FindAllStringSubmatch(r.run("skep node add --install-only ssh://ci@s1"), 2)
	r.run(hints[0][1] + " --passphrase-file passphrase")
	r.run(hints[1][1], "already a manager")
	r.visit(n)
}

func TestServer_WorkersBehindNATAndUfwAreAddedOneByOneAndPromoted(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	r.Rent(t, nodetest.Rental{NAT: true})
	for _, name := range []string{"s1", "s2", "s3"} {
		r.server(name)
		r.run("ssh root@" + name + " 'ufw allow ssh; ufw --force enable'; skep node add --name prod --open-firewall ssh://root@" + name)
	}
	r.run("ssh root@s2 ufw status", `10\.0\.0\.14`)
	r.run("for s in s1 s3; do ssh root@$s ufw allow 2376/tcp; done; skep credentials add bob --role admin")
	out := r.run("skep node add --manager ssh://root@s2 ssh://root@s3", "3 managers", "the firewall of s2 blocks it")
	if strings.Contains(out, "the firewall of s3") {
		t.Error("a warning names a firewall that admits the users")
	}
}

func TestServer_NoLongerAdmitsARemovedNode(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	for _, name := range []string{"s1", "s2"} {
		r.server(name)
		r.run("ssh root@" + name + " 'ufw allow ssh; ufw --force enable'; skep node add --name prod --open-firewall ssh://root@" + name)
	}
	const peers = "ssh root@s1 ufw status | grep -c 7946 || :"
	r.run(peers, `^[1-9]`)
	r.run("skep node rm --force s2", "s1: ufw delete allow")
	r.run(peers, `^0`)
	r.run("ssh root@s1 ufw status", `22/tcp +ALLOW`)
}

func TestServer_GetsCtrlCAlsoThroughAControlMaster(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	n := r.flashed("s1")
	n.ServeSSH(t, r.ssh)
	n.CLI(t, r.Docker).LoadBusybox()
	// The second run starts the master, and the third finds it.
	for _, config := range []string{"", "ControlMaster auto\nControlPersist 30\nControlPath " + r.laptop.Path("master"), ""} {
		r.ssh.Configure(t, config)
		cmd := r.command(`exec skep -H ssh://root@$s1 run --rm busybox sh -c 'trap "exit 3" INT; echo started; sleep 99 & wait'`)
		var terminal *os.File
		must(t, r.laptop.DoInNetwork(func() (err error) {
			terminal, err = pty.Start(cmd)
			return err
		}))
		line, _ := bufio.NewReader(terminal).ReadString('\n')
		_, _ = terminal.WriteString("\x03")
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 3 {
			t.Errorf("with %q: %s%v; want the container's status 3", config, line, err)
		}
		_ = terminal.Close()
	}
	r.run("ssh -O exit root@$s1")
}

func TestServer_OpeningTheFirewallNextToDockerClosesNoPort(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	n := r.server("s1")
	r.run("ssh root@s1 'ufw allow ssh; ufw --force enable; iptables -N DOCKER-USER; iptables -I FORWARD -j DOCKER-USER'")
	r.run("skep node add --name prod ssh://root@s1; skep service create -d -p 8080:80 skep/hello", "no CA certificates")
	visit := "curl -qfsS -m 5 http://" + n.Public().String() + ":8080/"
	r.await(visit, "path: /")
	r.run("skep node add --email ops@example.com --open-firewall ssh://root@s1")
	r.run("ssh root@s1 systemctl restart skep") // the node reads ufw's rules at once
	r.await(visit, "path: /")
}
