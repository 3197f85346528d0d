package porttest

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

const enableProxy = "skep http enable --directory https://127.0.0.1:14000/dir"

func TestUfw_OpensExactlyTheListedPorts(t *testing.T) {
	t.Parallel()
	r := newRig(t, nodetest.Rental{Ufw: true})
	r.manager.Shell(t, "busybox httpd -p 22")
	r.run(enableProxy)
	r.run("skep network create --ipv6 own")
	r.run(create + "--name db -p 5432:5432 --label skep.public-ports=5432" + server(5432))
	r.run(create + "--name web -p 8080:80 -p 8080:80/udp" + server(80))
	r.run(create + "--name direct -p mode=host,published=8082,target=82" + server(82))
	r.run("skep run -d --init --name alone --network own -p 8084:82 -p 8084:82/udp -p 8089:82" + server(82))
	r.run("skep run -d --init --name twin --network own -p 8088:8080 -p 8088:8080/udp" + server(8080)) // inside, it has the port of web
	r.run("skep run -d --init --name hosted --network host" + server(8086))

	// These rules are too wide: they open the database, and forget the user's bridge.
	r.manager.Shell(t, fmt.Sprintf("ufw route allow in on sk%[1]s && ufw route allow out on sk%[1]s", r.manager.Scope()))
	r.awaitOpen(5432, 8080, 8082)
	r.manager.AwaitNamed(t, "containers on network own cannot reach other machines")
	r.manager.Shell(t, r.page.Find(r.run("skep status"), "to allow that traffic[^:]*, run: (.*)"))
	r.reachOut("bridge", "own")
	r.awaitOpen(5432, 8080, 8082)

	r.typeNext(6, "ufw ", "")
	r.manager.Shell(t, "ufw route delete allow out on sk"+r.manager.Scope())
	r.awaitOpen(22, 80, 443, 8080)
	r.manager.AwaitWell(t)
	r.echo("web", 80)
	r.echo("alone", 82)
	r.echo("twin", 8080)
	r.echo("", 8086)
	r.await("udp")

	r.manager.Shell(t, "ufw route allow proto tcp from 198.51.100.0/24 to any port 5432; ufw limit 2377/tcp; ufw allow 8086/udp")
	r.open("", "8080/tcp", "8080/udp", "8082/tcp", "8084/tcp", "8086/tcp")
	r.await("udp", 8080, 8086)
	r.awaitOpen(22, 80, 443, 2377, 8080, 8082, 8084, 8086)
	status := r.run("skep status")
	for _, row := range []string{
		`22/tcp +program busybox +anyone`, `443/tcp +Skep \(HTTP proxy\)`, `2377/tcp +Skep \(managers\)`, `5432/tcp +service db +only 198.51.100.0/24`,
		`8080/tcp +service web +anyone +m1 +203.0.113.11, 2001:db8::11`, `8082/tcp +service direct`, `8084/tcp +container alone`, `8086/tcp +container hosted`,
	} {
		r.page.Find(status, "("+row+")")
	}

	r.manager.Shell(t, "ufw delete limit 2377/tcp") // it would ban a stranger who waits for the tasks
	r.manager.PowerOff(t)
	r.manager.PowerOn(t)
	r.manager.Start(t)
	r.run("skep start twin alone")
	r.awaitOpen(80, 443, 8080, 8082, 8084)
}

func TestUfw_AnUpgradeNextToDockerClosesOnlyDeniedPorts(t *testing.T) {
	t.Parallel()
	r := newRig(t, nodetest.Rental{Ufw: true})
	r.run(create + "--name web -p 5432:80 -p 8080:80 -p 8082:80" + server(80))
	r.manager.Stop(t)
	// An upgraded machine may have this state: an empty file, Skep's chain, and a ufw rule that the chain overrides.
	r.manager.Shell(t, fmt.Sprintf(`: >data/network/beside-docker
iptables -N SKEP-%[1]s; iptables -A SKEP-%[1]s -i sk%[1]s+ -j ACCEPT; iptables -A SKEP-%[1]s -o sk%[1]s+ -j ACCEPT
iptables -I FORWARD -j SKEP-%[1]s; ufw route allow in on sk%[1]s+; ufw route deny 5432/tcp`, r.manager.Scope()))
	r.manager.Start(t)
	r.awaitOpen(8080, 8082)
	r.manager.AwaitNamed(t, "bypass ufw.*: 8080/tcp, 8082/tcp")

	status := r.run("skep status")
	r.manager.Shell(t, r.page.Find(status, "to keep 8080/tcp open, first run: (.*)"))
	r.manager.Shell(t, r.page.Find(status, "to close all .* run: (.*)"))
	r.awaitOpen(8080)
	r.reachOut("bridge")
	r.manager.AwaitWell(t)
}

func TestDeploy_SaysOnceWhatItOpens(t *testing.T) {
	t.Parallel()
	r := newRig(t, nodetest.Rental{})
	r.Rent(t, nodetest.Rental{NAT: true})
	worker := r.Add(t, "w1", nodetest.Joiner)
	worker.WriteToken(t, r.manager)
	worker.Start(t)
	r.nodes = append(r.nodes, worker)
	silently := func(command string) {
		t.Helper()
		if out := r.run(command); strings.Contains(out, " opens ") {
			t.Errorf("%s says: %s", command, out)
		}
	}
	const deploy = "skep stack deploy --detach --resolve-image never -c stack.yml shop"
	const file = "services: {db: {image: '" + image + "', init: true, command: httpd -f -p 80, ports: [%s], deploy: {placement: {constraints: [node.role==manager]}}}}"
	r.page.Save("stack.yml", fmt.Sprintf(file, `"5432:80"`))
	entry := r.page.Find(r.run(deploy), `service shop_db opens port 5432/tcp .* write in ports: (.*)`)
	command := r.page.Find(r.run(create+"--name web --constraint node.role==manager -p 8080:80 -p 80 -p mode=host,published=8082,target=80"+server(80)), `opens .*port 8080/tcp.* run: (.*)`)
	r.awaitOpen(2377, 5432, 7946, 8080, 8082, 30000)
	silently(deploy)
	silently("skep service update -d --label-add a=b web")

	// The periodic repair would take up to a minute for each flush.
	began := time.Now()
	for range 2 {
		r.manager.Shell(t, "nft flush ruleset")
		if !nodetest.Eventually(func() bool { return r.answers("tcp", netip.AddrPortFrom(r.manager.Public(), 8080)) }) || time.Since(began) > 40*time.Second {
			t.Fatalf("the port was closed for %s after a flush", time.Since(began))
		}
	}

	r.page.Find(r.run("skep address add 203.0.113.200"), "(this public address exposes)")
	if !nodetest.Eventually(func() bool { return strings.Contains(fmt.Sprint(r.listed("tcp")), "203.0.113.200:8080") }) {
		t.Error("the floating address is not listed")
	}
	r.page.Find(r.run("skep status"), `(4789/udp .* only nodes)`)
	r.run("skep address rm 203.0.113.200")

	r.page.Save("stack.yml", fmt.Sprintf(file, entry))
	silently(deploy)
	second := r.page.Find(r.run("skep service update -d --publish-add 8084:81 web"), `opens port 8084/tcp.* run: (.*)`)
	silently(command + " --detach")
	silently(second + " --detach")
	r.awaitOpen(2377, 7946)
	r.await("udp")

	silently(r.page.Find(r.run(create+"--name back --replicas 0 -p 8086:80 "+image), "run: (.*)") + " --detach")
	silently("skep run --rm --network host busybox true")
	silently("skep create -p 127.0.0.1:8088:80 busybox")
	for command, what := range map[string]string{
		"skep service rollback -d back":                               "port 8086/tcp",
		"skep stack rollback --detach shop 1":                         "port 5432/tcp",
		create + "--name hosted --replicas 0 --network host " + image: "each port that it listens on",
		create + "--replicas 0 -p 9100-9119:9100-9119 " + image:       "port 9100/tcp and 19 more",
		"skep create -p 8088-8089:80-81/udp busybox":                  "port 8088/udp, port 8089/udp .* 127.0.0.1:8088:80/udp",
		"skep create -p 80 busybox":                                   "a random port for 80/tcp .* 127.0.0.1::80",
		"skep create -P --expose 80 busybox":                          "each port that it exposes",
		"skep run -d --rm --network host busybox true":                "each port that it listens on",
	} {
		r.page.Find(r.run(command), "(opens "+what+")")
	}
	silently("skep service update -d --label-add a=b hosted")
}

func TestDataStores_AdmitNoStrangerUnlessALabelSaysSo(t *testing.T) {
	t.Parallel()
	r := newRig(t, nodetest.Rental{})
	worker := r.Add(t, "w1", nodetest.Joiner)
	worker.WriteToken(t, r.manager)
	worker.Start(t)
	r.nodes = append(r.nodes, worker)
	const onManager = "--constraint node.role==manager "
	r.run("skep network create --ipv6 own")
	label := r.page.Find(r.run(create+onManager+"--name db --label skep.ingress.ipv6=true -p 5432:5432"+server(5432)), `add the label (\S+)`)
	r.run(create + onManager + "--name direct -p mode=host,published=8082,target=6379" + server(6379))
	r.page.Find(r.run("skep run -d --init --name alone --network own -p 0.0.0.0:8084:2375 -p [::]:8084:2375"+server(2375)), "(skep.public-ports=2375)")
	r.run("skep run -d --init --name asked --label skep.public-ports=3306 -p 8088:3306" + server(3306))
	admitsItsOwn := func() {
		t.Helper()
		for _, port := range []uint16{5432, 8082, 8084} {
			get := fmt.Sprintf("timeout 2 busybox wget -O- http://%s/ 2>&1 || true", netip.AddrPortFrom(r.manager.Addr, port))
			if !nodetest.Eventually(func() bool { return strings.Contains(worker.Shell(t, get), "404") }) {
				t.Fatalf("port %d does not answer on the private network: %s", port, worker.Shell(t, get))
			}
		}
	}
	admitsItsOwn()
	r.awaitOpen(2377, 8088)
	r.page.Find(r.run("skep status"), `(5432/tcp +service db +only private addresses .*2001:db8::11)`)
	r.manager.Stop(t)
	r.manager.Start(t)
	admitsItsOwn()
	r.awaitOpen(2377, 8088)

	r.run("skep service update -d --label-add " + label + " db")
	r.run("skep service update -d --label-add skep.public-ports=6379 direct")
	r.awaitOpen(2377, 5432, 8082, 8088)
	r.run("skep service rollback -d db")
	r.run("skep service update -d --label-rm skep.public-ports direct")
	r.awaitOpen(2377, 8088)
}

// onBus makes firewalld and its client use a message bus of the test's machine.
const onBus = "export DBUS_SYSTEM_BUS_ADDRESS=unix:abstract=firewalld; "

const startFirewalld = onBus + `
dbus-daemon --session --address=$DBUS_SYSTEM_BUS_ADDRESS --fork
root=$(dirname "$(command -v firewalld)")/../..
cp -a "$root/etc/firewalld" firewalld
firewalld --nofork --nopid --system-config "$PWD/firewalld" --default-config "$root/usr/lib/firewalld" --log-target console >firewalld.log 2>&1 &`

func TestFirewalld_OpensExactlyTheListedPorts(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("firewalld"); err != nil {
		needs.Extra(t, "firewalld, which make test-sites unpacks")
	}
	r := newRig(t, nodetest.Rental{})
	r.manager.Shell(t, startFirewalld)
	if !nodetest.Eventually(func() bool { return r.manager.Shell(t, onBus+"firewall-cmd --state || true") == "running\n" }) {
		t.Fatal(r.manager.Shell(t, "cat firewalld.log"))
	}
	r.run(enableProxy)
	r.run("skep network create --ipv6 own")
	r.run(create + "--name db -p 5432:5432 --label skep.public-ports=5432" + server(5432))
	r.run(create + "--name web -p 8080:80 -p 8080:80/udp" + server(80))
	r.run("skep run -d --init --name alone --network own -p 8084:80 -p 8084:80/udp -p 8088:80" + server(80))
	r.run("skep run -d --init --name hosted --network host" + server(8086))
	r.awaitOpen(5432, 8080, 8084, 8088)
	r.echo("web", 80)
	r.echo("alone", 80)
	r.await("udp", 8080, 8084)

	r.manager.AwaitNamed(t, "because firewalld .* keep published ports closed")
	r.manager.Shell(t, onBus+r.page.Find(r.run("skep status"), "to allow that traffic[^:]*, run: (.*)"))
	r.awaitOpen()
	r.reachOut("bridge", "own")

	// The page has to work without the hint.
	r.manager.Shell(t, onBus+"rm firewalld/direct.xml firewalld/zones/trusted.xml; firewall-cmd --reload")
	r.awaitOpen(5432, 8080, 8084, 8088)
	for strings.HasPrefix(r.page.Left()[0], "ufw ") {
		r.page.Take("ufw ")
	}
	r.typeNext(len(r.page.Left()), "firewall-cmd ", onBus)
	r.awaitOpen(80, 443, 8080)
	r.await("udp")
	r.open(onBus, "8080/tcp", "8080/udp", "8084/tcp", "8084/udp", "8086/tcp")
	r.awaitOpen(80, 443, 8080, 8084, 8086)
	r.await("udp", 8080, 8084)
	r.reachOut("bridge", "own")
	r.manager.AwaitWell(t)
}
