package boottest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/net/link/vmtest"
	"skep/store/needs"
)

var deb = flag.String("deb", "", "the package to install on an emulated Debian")

// debianAddress is that of testdata/debian/card.network.
const debianAddress = "10.77.0.21"

// diary is a site whose page lists its starts and stops. It takes a while to stop and never syncs, so
// the page has a stop only if the machine has waited for the container, and then written its disk.
const diary = `trap 'sleep 2; printf "stop " >>/site/index.html; exit' TERM
printf 'start ' >>/site/index.html
httpd -f -p 8080 -h /site & wait`

// TestDebian_KeepsASiteThroughUpgradeRebootAndPoweroff boots Debian from a disk, with systemd and only cgroup
// version 2. The machine installs the previous release, and joins a manager that is not emulated.
func TestDebian_KeepsASiteThroughUpgradeRebootAndPoweroff(t *testing.T) {
	if *deb == "" {
		needs.Missing(t, "takes a package: make test-image, or make packages and -args -deb $PWD/bin/skep_*.deb")
	}
	t.Parallel()
	binary := nodetest.Binary(t)
	swarm := nodetest.NewSwarm(t, binary, binary)
	swarm.Form(t, "m1")
	manager := swarm.Node(t, "m1")
	cli := manager.CLI(t, binary)
	skep := func(args ...string) func(context.Context) (string, error) {
		return func(context.Context) (string, error) { return cli.Try(args...) }
	}
	const image = "127.0.0.1:1/site" // no registry has it, so it comes from the manager
	cli.LoadBusybox()
	cli.Run("tag", "busybox", image)
	cli.Run("swarm", "update", "--dispatcher-heartbeat", "30s") // an emulated machine may be slow, but is not down
	cli.Run("http", "enable", "--directory", "https://127.0.0.1:1/dir")

	m := &debianMachine{dir: t.TempDir(), tap: swarm.PlugEmulated(t, "debian"), neighbour: manager}
	tool(t, "", "testdata/debian/disk.sh", m.dir, *deb, nodetest.Released(t, nodetest.PreviousRelease))
	m.switchOn(t, "first")
	m.until("^cgroup2fs\n", m.shell("stat -f -c %T /sys/fs/cgroup"))
	m.once("\nactive\n", m.shell("dpkg -i /old.deb && systemctl is-active skep"))
	token := strings.TrimSpace(cli.Run("swarm", "join-token", "-q", "worker"))
	m.once("joined", m.shell(fmt.Sprintf("skep swarm join --token %s %s", token, manager.Addr)))

	// No constraint holds the task on the machine: its volume must.
	cli.Run("node", "update", "--availability", "pause", "m1")
	cli.Run("service", "create", "-d", "--name", "site", "--no-resolve-image", "--mount", "src=pages,dst=/site,volume-driver=local", "--stop-grace-period", "1m",
		"--label", "skep.http.host=site.test", "--label", "skep.http.port=8080", "--label", "skep.http.tls=off", image, "sh", "-c", diary)
	m.serves("start ")
	cli.Run("node", "update", "--availability", "active", "m1")

	m.once("", m.shell("dpkg -i /new.deb"))
	const version = "{{.Description.Engine.EngineVersion}}"
	m.until(regexp.QuoteMeta(cli.Run("node", "inspect", "-f", version, "m1")), skep("node", "inspect", "-f", version, "debian"))
	m.once("", m.shell("[ /proc/$(systemctl show -P MainPID skep)/exe -ef /usr/bin/skep ]"))
	m.well(skep("status"))
	m.serves("start ")

	m.shutDown("reboot")
	m.serves("start stop start ")
	m.until("debian +Ready +Active", skep("node", "ls"))
	m.well(skep("status"))

	m.shutDown("poweroff")
	m.awaitEnd()
	manager.AwaitNamed(t, "waiting for node debian, which has volume pages: it is in maintenance")
	m.switchOn(t, "second")
	m.serves("start stop start stop start ")
	m.until("debian +Ready +Active", skep("node", "ls"))
	m.well(skep("status"))
	m.once(`^(debian\n)+$`, skep("service", "ps", "--format", "{{.Node}}", "site"))
}

// debianMachine is the machine of testdata/debian/disk.sh.
type debianMachine struct {
	*bootedMachine
	dir string
	tap *os.File
	// neighbour is on the same switch. Commands and visitors come from there.
	neighbour *nodetest.Node
}

func (m *debianMachine) switchOn(t *testing.T, name string) {
	t.Helper()
	// NVMe and ext4 are built into this kernel, so it needs no initramfs.
	m.bootedMachine = startPlugged(t, m.tap, "52:54:00:00:00:21", m.dir, name, "-m", "1024",
		"-drive", "if=none,id=d,format=raw,cache=unsafe,file="+m.dir+"/disk", "-device", "nvme,serial=debian,drive=d",
		"-kernel", vmtest.FindKernel(t).Image(), "-append", "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet net.ifnames=0 "+
			"no_timer_check cryptomgr.notests mitigations=off systemd.journald.forward_to_console=1")
}

// ask sends a text to an address, and returns all that comes back.
func (m *debianMachine) ask(ctx context.Context, address, text string) (string, error) {
	var c net.Conn
	err := m.neighbour.DoInNetwork(func() (err error) {
		c, err = new(net.Dialer).DialContext(ctx, "tcp", address)
		return err
	})
	if err != nil {
		return "", err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err = io.WriteString(c, text); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(c)
	return string(answer), err
}

// shell returns a command line that root types on the machine.
func (m *debianMachine) shell(line string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		out, err := m.ask(ctx, debianAddress+":23", "("+line+") </dev/null; echo status $?; exit\n")
		if err == nil && !strings.HasSuffix(out, "status 0\n") {
			err = errors.New(line + " failed")
		}
		return out, err
	}
}

// shutDown types reboot or poweroff.
func (m *debianMachine) shutDown(command string) {
	m.t.Helper()
	m.once("typed", func(ctx context.Context) (string, error) {
		// The shutdown may end the shell before that has told a status.
		return m.ask(ctx, debianAddress+":23", "echo typed; exec "+command+"\n")
	})
}

// serves waits until the proxies of both nodes answer with a page.
func (m *debianMachine) serves(page string) {
	m.t.Helper()
	for _, host := range []string{m.neighbour.Addr.String(), debianAddress} {
		m.until("\r\n\r\n"+page+"$", func(ctx context.Context) (string, error) {
			return m.ask(ctx, host+":80", "GET / HTTP/1.0\r\nHost: site.test\r\n\r\n")
		})
	}
}
