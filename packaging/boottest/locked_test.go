package boottest_test

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

// TestImage_IsUpdatedWhileLocked updates a manager with autolock. It starts locked, keeps
// the update all the same, and is unlocked over the network. The key for updates is a file
// of the hypervisor.
func TestImage_IsUpdatedWhileLocked(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o := newOperator(t, api)
	public := regexp.MustCompile(`RW[\w+/]+`).FindString(tool(t, o.dir, o.binary, "os", "key", "key"))
	if err := os.WriteFile(dir+"/update.pub", []byte(public), 0o600); err != nil {
		t.Fatal(err)
	}
	file := o.save("os: {update_key: /etc/skep/update.pub}\nswarm: {advertise: eth0, init: {autolock: true}}\n")
	m := start(t, dir, "locked", append(ownDisk(t, dir, imageDisk(t, "-cloud")),
		"-fw_cfg", "name=opt/skep/swarm.yaml,file="+file, "-fw_cfg", "name=opt/skep/update.pub,file="+dir+"/update.pub",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api), "-device", "virtio-net-pci,netdev=u,romfile=")...)
	key := m.until("SWMKEY", o.skep("swarm", "unlock-key", "-q"))
	m.once("runs next", o.skep("os", "update", o.nextUpdate()))
	m.once("^locked", o.skep("info", "--format", "{{.Swarm.LocalNodeState}}"))
	m.once("", o.typing(key, "swarm", "unlock"))
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.once("B +next +runs\nA +.* is kept", o.skep("os", "status"))
	m.powerOff()
}

// TestImage_EncryptsAfterATypoInItsFirstNodeFile corrects the file between two boots.
func TestImage_EncryptsAfterATypoInItsFirstNodeFile(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o := newOperator(t, api)
	hardware := append(ownDisk(t, dir, imageDisk(t, "-cloud")), userNetwork(api)...)
	m := start(t, dir, "typo", append(hardware, "-fw_cfg", "name=opt/skep/swarm.yaml,file="+o.save("encryption: key\nhostnme: vm1\n"))...)
	m.until("will not be formatted until the node file is valid", m.console)
	m.starts(1)
	m.powerOff()

	m = start(t, dir, "corrected", append(hardware, "-fw_cfg", "name=opt/skep/swarm.yaml,file="+o.save("encryption: key\nhostname: vm1\n"))...)
	m.until("waiting for its encryption key", o.skep("status"))
	m.powerOff()
}

// TestImage_LocksOnlyAtABoot has no time server, and boots the second time with a dead clock battery. The
// machine accepts its operator's certificate only if it has saved the time.
func TestImage_LocksOnlyAtABoot(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o := newOperator(t, api)
	file := o.save("swarm: {advertise: eth0, init: {autolock: true}}\n")
	hardware := append(ownDisk(t, dir, imageDisk(t, "-cloud")), "-fw_cfg", "name=opt/skep/swarm.yaml,file="+file,
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376", api), "-device", "virtio-net-pci,netdev=u,romfile=")
	m := start(t, dir, "first", hardware...)
	key := m.until("SWMKEY", o.skep("swarm", "unlock-key", "-q"))
	m.once("(?s)restart.*The change is confirmed", o.typing("log: {format: json}", "node-file", "apply", "--patch", "-"))
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.powerOff()

	m = start(t, dir, "second", append(hardware, "-rtc", "base=2010-01-01")...)
	m.until("^locked", o.skep("info", "--format", "{{.Swarm.LocalNodeState}}"))
	m.once("", o.typing(key, "swarm", "unlock"))
	m.until("Ready +Active +Leader", o.skep("node", "ls"))
	m.powerOff()
}

// TestImage_GetsTheTimeByACardThatIsPluggedInLater starts a machine without a network and
// with a clock of years ago, at which it accepts no operator's certificate.
func TestImage_GetsTheTimeByACardThatIsPluggedInLater(t *testing.T) {
	needsVM(t)
	t.Parallel()
	dir, api := t.TempDir(), port(t)
	o := newOperator(t, api)
	serveTime(t)
	file := o.save("network: {ntp: [10.0.2.2]}\n") // QEMU's address for this machine's loopback
	m := start(t, dir, "late", append(ownDisk(t, dir, imageDisk(t, "-cloud")),
		"-fw_cfg", "name=opt/skep/swarm.yaml,file="+file, "-rtc", "base=2020-01-01", "-device", "pcie-root-port,id=socket1,chassis=1",
		"-netdev", fmt.Sprintf("user,id=u,hostfwd=tcp:127.0.0.1:%d-:2376", api))...)
	m.until("MARK.* api", m.console)
	m.command(`{"execute":"device_add","arguments":{"driver":"virtio-net-pci","netdev":"u","bus":"socket1","romfile":""}}`)
	text := m.until(".", o.skep("info", "--format", "{{.SystemTime}}"))
	if at, err := time.Parse(time.RFC3339Nano, strings.TrimSpace(text)); err != nil || time.Since(at).Abs() > time.Minute {
		t.Errorf("the machine's time is %s: %v", text, err)
	}
	m.powerOff()
}

// serveTime answers NTP requests on loopback.
func serveTime(t *testing.T) {
	t.Helper()
	c, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:123")
	if err != nil {
		t.Fatalf("needs root, and no other time server: %v", err)
	}
	t.Cleanup(func() { _ = c.Close() })
	go func() { // until it is closed
		for request := make([]byte, 48); ; {
			_, from, err := c.ReadFrom(request)
			if err != nil {
				return
			}
			const since1900 = 2208988800
			reply := make([]byte, 48)
			reply[0], reply[1] = 4<<3|4, 1 // version 4, server; stratum 1
			copy(reply[24:32], request[40:])
			for _, at := range []int{16, 32, 40} { // reference, receive and transmit time
				binary.BigEndian.PutUint32(reply[at:], uint32(time.Now().Unix()+since1900))
			}
			_, _ = c.WriteTo(reply, from)
		}
	}()
}
