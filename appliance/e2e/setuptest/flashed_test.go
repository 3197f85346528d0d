package setuptest

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

func (r *rig) reflash(n *nodetest.Node) {
	r.tb.Helper()
	n.PowerOff(r.tb)
	must(r.tb, os.RemoveAll(n.Path("data")))
	n.Start(r.tb)
}

func (r *rig) cutPower(managers []*nodetest.Node) {
	r.tb.Helper()
	for _, n := range managers {
		n.PowerOff(r.tb)
	}
	for _, n := range managers {
		n.Launch(r.tb)
		r.await("skep -H "+n.Host()+" info", "Swarm: locked")
	}
}

func TestFlashed_ThreeManagersSurviveAPowerCutAndADeadDisk(t *testing.T) {
	r := newTestRig(t)
	managers := []*nodetest.Node{r.flashed("m1"), r.flashed("m2"), r.flashed("m3")}
	const add = "skep --context prod node add --manager --autolock --unlock-key-file unlock.key $m1 $m2 $m3"
	r.run(add+" --dry-run; [ ! -e unlock.key ]", "will create the swarm", "will join as a manager")
	r.fails("skep context inspect prod")
	r.run(add, `m1 is ready, and advertises 10\.0\.0\.12`, "works to and from 2 nodes", "3 managers and 0 workers")
	r.run("skep context use prod; skep status --check")
	const members = "docker --context prod node ls --format '{{.ID}} {{.Status}}'; cat unlock.key"
	before := r.run(members, `(Ready\n.*){3}SWMKEY-1-`)
	r.run(add, "already a manager")
	r.run("skep service ls -q; skep network ls -q -f name=skep-node-add", "^$")
	if after := r.run(members); after != before {
		t.Errorf("a second run changed %s to %s", before, after)
	}
	r.run("skep node update --label-add disk=ssd m1; skep service create -d --name db --constraint node.labels.disk==ssd --mount src=rows,dst=/rows,volume-driver=local skep/hello")
	r.await("skep service ls", "1/1")

	r.cutPower(managers)
	r.flashed("w1")
	r.fails("skep node add $w1", "is locked", "Nothing was changed")
	r.run("skep swarm unlock --all <unlock.key")
	r.await("skep status --check", "")

	r.reflash(managers[0])
	r.await("skep node ls", "m1 +Down")
	r.run("skep http ls; skep notify ls", "using the manager at")
	r.fails("skep volume promote none", "using the manager at")
	r.fails("skep node add $m1", "old node entry .* manager m1", "local volume rows", "EMPTY", "--replace")
	r.run("skep node add --replace $m1 $w1", "3 managers and 1 worker")
	r.run("docker --context prod node inspect -f '{{.Spec.Labels}} {{.Spec.Role}}' m1", `^map\[disk:ssd\] manager`)
	for range 3 { // the Raft log still has the old m1
		r.cutPower(managers)
		r.run("skep swarm unlock --all <unlock.key")
	}
	for _, n := range managers {
		if log := n.Log(); strings.Contains(log, "SWMTKN") || strings.Contains(log, "SWMKEY") {
			t.Errorf("the log of %s has a token or the key", n.Name)
		}
	}
}

func TestFlashed_ALostSwarmIsNotCreatedAgain(t *testing.T) {
	r := newTestRig(t)
	first := r.flashed("m1")
	r.fails("skep node add $m1", "--name")
	r.fails("skep credentials other >/dev/null; skep node add --name other $m1", "Its node file must have")
	first.Stop(t)
	r.fails("skep node add --name prod --timeout 1s $m1", "no response", "use ssh://")
	must(t, r.watch("skep node add --name prod $m1", "", func(line string) {
		if strings.Contains(line, "waiting up to") {
			first.Start(t)
		}
	}))
	stranger := r.flashed("m2")
	r.run("skep -H " + stranger.Host() + " swarm init --advertise-addr $m2 >/dev/null")
	hint := regexp.MustCompile(`skep .*leave --force`).FindString(r.fails("skep node add $m2", "another swarm"))
	r.run(hint+"; skep node add --autolock --unlock-key-file unlock.key $m2", "1 manager and 1 worker")
	r.reflash(first)
	r.fails("skep node add --replace $m1", "skep context rm --force prod")
	r.run("skep -H "+first.Host()+" info", "Swarm: inactive")
	r.fails("skep context rm --force prod; skep node add --name prod --autolock --unlock-key-file unlock.key $m1", "key of another swarm")
	r.run("skep node add --name prod $m1; skep node ls", "Leader")
}

func TestFlashed_ABlockedOverlayPortFailsTheCommand(t *testing.T) {
	needs.Long(t)
	r := newTestRig(t)
	r.flashed("m1")
	walled := r.flashed("w1")
	walled.Shell(t, "iptables -A INPUT -p udp --dport 4789 -j DROP")
	r.fails("skep node add --name prod $m1 $w1", "UDP port 4789 do not get through between w1 and m1", `w1 must admit 10\.0\.0\.12`)
	r.run("skep --context prod service ls -q", "^$")
	walled.Shell(t, "iptables -F INPUT")
	r.run("skep node add --name prod --manager $m1 $w1", "will be promoted", "WARNING: with two managers")
	third := r.flashed("m3")
	r.run("skep node add --manager $m3")
	third.PowerOff(t)
	r.reflash(walled)
	r.await("skep status", "--force-new-cluster")
	hint := regexp.MustCompile(`skep --context .* status`).FindString(r.fails("skep node add --replace $w1"))
	r.run(hint, "--force-new-cluster")
}

func TestFlashed_CommandsAtOnceCreateOneSwarm(t *testing.T) {
	r := newTestRig(t)
	r.flashed("m1")
	r.flashed("m2")
	r.run("skep node add --name prod $m1 & skep node add --name prod $m2; wait $!", "1 manager and 1 worker")
}
