package setuptest

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/store/needs"
)

// uplinkUnit takes the network away during a shutdown, as ifupdown and NetworkManager do. Whatever outlives the units
// can then tell nobody.
const uplinkUnit = `[Unit]
Before=network.target network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/true
ExecStop=/usr/sbin/iptables -I OUTPUT ! -o lo -j DROP
[Install]
WantedBy=multi-user.target
`

// waitsForStoppedHome is what status says of a volume whose home went down after Skep was stopped there.
const waitsForStoppedHome = `will not fail over automatically: s\d was shut down.* Skep was stopped.*is missing the last writes`

// stoppable is a volume that fails over, on Debian servers with systemd. Its standby is refreshed only once an hour, so
// a failover loses every row unless the home has handed the volume over.
type stoppable struct {
	*rig
	rows int
}

func newStoppable(t *testing.T, workers ...string) *stoppable {
	t.Helper()
	s := &stoppable{rig: newTestRig(t)}
	nodetest.BusyboxArchive(t, s.laptop.Path("busybox.tar"))
	must(t, os.WriteFile(s.laptop.Path("uplink.service"), []byte(uplinkUnit), 0o600))
	names := append([]string{"s1", "s2", "s3"}, workers...)
	for _, name := range names {
		s.run("install skep " + s.server(name).Path("debian/usr/bin/skep")) // an upload takes much longer
		s.run("ssh root@" + name + " 'cat >/etc/systemd/system/uplink.service; systemctl -q enable --now uplink' <uplink.service")
	}
	return s
}

// deploy creates the swarm and the service. The first home is s1, which is also the leader.
func (s *stoppable) deploy(workers ...string) {
	s.tb.Helper()
	s.run("skep node add --name prod --manager ssh://root@s1 ssh://root@s2 ssh://root@s3")
	for _, name := range workers {
		s.run("skep node add ssh://root@" + name)
	}
	for _, n := range s.Nodes()[1:] {
		s.run("ssh root@" + n.Name + " 'skep load -q && skep tag busybox localhost:1/db' <busybox.tar")
	}
	s.run(`skep volume create -d skep -o copies=1 db; skep volume move db s1
		skep service create -q -d --init --no-resolve-image --name db --mount src=db,dst=/d localhost:1/db sleep 1d`)
	s.write()
	s.run("skep volume update db -o copies=2 -o every=1h -o failover=auto")
}

// home returns the node that runs the task.
func (s *stoppable) home() (home *nodetest.Node) {
	s.tb.Helper()
	if !nodetest.Eventually(func() bool {
		for _, home = range s.Nodes()[1:] {
			if id, err := s.containerOn(home); err == nil && id != "" {
				return true
			}
		}
		return false
	}) {
		s.run("skep status")
		s.tb.Fatal("the task does not run")
	}
	return home
}

func (s *stoppable) containerOn(n *nodetest.Node) (string, error) {
	if !n.Running() {
		return "", nil
	}
	return s.try("ssh root@" + n.Name + " skep ps -q -f name=db")
}

// write adds a row, and fails unless all earlier ones are there.
func (s *stoppable) write() {
	s.tb.Helper()
	s.rows++
	const add = `ssh root@%s 'skep exec $(skep ps -q -f name=db) sh -c "echo >>/d/rows; sync /d/rows; wc -l </d/rows"'`
	if got := strings.TrimSpace(s.run(fmt.Sprintf(add, s.home().Name))); got != fmt.Sprint(s.rows) {
		s.tb.Fatalf("the volume has %s rows, want %d", got, s.rows)
	}
}

// arm waits until the volume is ready to fail over, and writes a row that its standby lacks. other is a prefix for
// commands on another manager than the home.
func (s *stoppable) arm() (home *nodetest.Node, other string) {
	s.tb.Helper()
	home, other = s.home(), "ssh root@s2 "
	if home.Name == "s2" {
		other = "ssh root@s3 "
	}
	s.await(other+"skep node ls --format {{.Status}}{{.ManagerStatus}} | sort -u", `^(Ready\n)?ReadyLeader\nReadyReachable\n$`)
	s.await(other+"skep volume ls", "ready to fail over")
	s.write()
	return home, other
}

// stopCase is a way to stop Skep and its machine.
type stopCase struct {
	// commands run on the home. They end with a shutdown, unless cutsPower is set.
	commands  string
	cutsPower bool
	// mayHandOver is set if Skep may still be running when the shutdown begins. Otherwise the volume must wait.
	mayHandOver bool
	// undo runs on that machine after its next boot.
	undo string
}

func (s *stoppable) survive(c stopCase) {
	s.tb.Helper()
	home, other := s.arm()
	// The shutdown may close the connection before the shell exits.
	out, _ := s.try(fmt.Sprintf("ssh root@%s 'set -e; %s; echo typed'", home.Name, c.commands))
	s.tb.Logf("on %s: %s\n%s", home.Name, c.commands, out)
	if c.cutsPower {
		home.PowerOff(s.tb)
	} else {
		home.AwaitHalt(s.tb)
	}
	s.await(other+"skep node ls", home.Name+" +Down")
	if !c.mayHandOver {
		s.await(other+"skep status", waitsForStoppedHome)
	}
	home.BootDebian(s.tb)
	if c.undo != "" {
		s.run(fmt.Sprintf("ssh root@%s '%s'", home.Name, c.undo))
	}
	s.await(other+"skep node ls", home.Name+" +Ready +Active")
	s.await(other+"skep volume ls", "ready to fail over")
	s.write()
}

func TestRule_NothingThatAPersonDoesOnPurposeLosesAWrite(t *testing.T) {
	needs.Long(t)
	s := newStoppable(t, "s4")
	s.deploy("s4")
	s.survive(stopCase{commands: "systemctl stop skep; systemctl poweroff"})
	s.survive(stopCase{commands: "systemctl stop skep", cutsPower: true})
	s.survive(stopCase{commands: "systemctl restart --no-block skep; systemctl reboot", mayHandOver: true})

	s.run("skep volume move db s4")
	s.survive(stopCase{
		commands: "systemctl disable --now skep; systemctl mask skep; systemctl reboot",
		undo:     "systemctl unmask skep; systemctl enable --now skep",
	})
	preremove, err := os.ReadFile("../../../packaging/host/preremove")
	must(t, err)
	must(t, os.WriteFile(s.Node(t, "s4").Path("debian/root/preremove"), preremove, 0o600))
	s.survive(stopCase{commands: "sh preremove remove; systemctl poweroff"})

	s.run("skep volume move db s1")
	s.survive(stopCase{
		commands: "skep node update --availability drain s1; systemctl poweroff", mayHandOver: true,
		undo: "for i in $(seq 120); do skep node update --availability active s1 && break; sleep 1; done",
	})
	if all := s.run("skep volume ls --all"); strings.Contains(all, "set aside") {
		t.Error("a former home had writes that the volume lacks")
	}
}

func TestStop_AndAStartLeaveTheTaskAndItsFailoverAsTheyWere(t *testing.T) {
	needs.Long(t)
	s := newStoppable(t)
	s.deploy()
	home, other := s.arm()
	before, _ := s.containerOn(home)
	s.run("ssh root@s1 systemctl stop skep")
	s.await(other+"skep node ls", "s1 +Disconnected")
	s.run("ssh root@s1 systemctl start skep")
	s.arm()
	if after, _ := s.containerOn(home); after != before {
		t.Errorf("container %q has become %q", before, after)
	}
	home.PowerOff(t)
	s.await(other+"skep status", "has failed over from s1")
}

func TestUpgrade_EndsNoMaintenanceAndAPoweroffAfterItLosesNoWrite(t *testing.T) {
	needs.Long(t)
	s := newStoppable(t)
	s.run("install " + nodetest.Released(t, nodetest.PreviousRelease) + " " + s.Node(t, "s1").Path("debian/usr/bin/skep"))
	s.deploy()
	s.arm()
	s.run("skep node update --label-add skep.maintenance=active --availability drain s1")
	s.await("ssh root@s1 skep ps -q", "^$")
	s.run("ssh root@s1 'cat >/usr/bin/skep.new; chmod +x /usr/bin/skep.new; mv /usr/bin/skep.new /usr/bin/skep; systemctl restart skep' <skep")
	s.await("ssh root@s1 skep node ls", `s1 +Ready`)
	// The node has been healthy for longer than it needs to report its return.
	s.run("ssh root@s1 skep service create -q --no-resolve-image --init --name probe localhost:1/db sleep 1d")
	s.run("skep node ls", `s1 +Ready +Drain`)
	s.run("skep node update --label-rm skep.maintenance --availability active s1")
	s.survive(stopCase{commands: "systemctl restart skep; systemctl poweroff", mayHandOver: true})
}
