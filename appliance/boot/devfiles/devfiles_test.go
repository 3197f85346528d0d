package devfiles_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"skep/appliance/boot/devfiles"
	"skep/store/needs"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestMakeStatic_OpensOnlyHarmlessDevicesToAll(t *testing.T) {
	needs.Root(t)
	dev := t.TempDir()
	for range 2 { // the second time they exist, as do those of loaded drivers
		check(t, devfiles.MakeStatic(dev, "# A comment.\ntun net/tun c10:200\ndm_mod mapper/control c10:236\n"))
	}
	for name, want := range map[string]struct{ mode, minor uint32 }{
		"net/tun": {mode: 0o666, minor: 200}, "mapper/control": {mode: 0o600, minor: 236},
	} {
		var got unix.Stat_t
		check(t, unix.Stat(filepath.Join(dev, name), &got))
		if got.Mode != unix.S_IFCHR|want.mode || got.Rdev != unix.Mkdev(10, want.minor) {
			t.Errorf("%s has mode %o and number %x", name, got.Mode, got.Rdev)
		}
	}
}

func TestLinkSerialPorts_FollowsTheDevices(t *testing.T) {
	needs.Root(t)
	tree := fstest.MapFS{}
	for name, text := range map[string]string{
		"1-1/idVendor": "1a86", "1-1/product": "USB2.0-Ser!", "1-1/if/bInterfaceNumber": "00", "1-1/if/port/port_number": "0",
		"1-2/manufacturer": " Acme  A/S ", "1-2/product": "Bee II", "1-2/serial": "DE12", "1-2/if/bInterfaceNumber": "02",
		"uart/id": "", "dev/ttyUSB0": "", "dev/ttyACM0": "", "dev/ttyACM1": "",
	} {
		tree[name] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	for tty, device := range map[string]string{"ttyUSB0": "1-1/if/port", "ttyACM0": "1-2/if", "ttyS0": "uart"} {
		tree["class/tty/"+tty+"/device"] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("../../../" + device)}
	}
	root := t.TempDir()
	check(t, os.CopyFS(root, tree))
	expect := func(want map[string]string) {
		t.Helper()
		check(t, devfiles.LinkSerialPorts(root, root+"/dev"))
		got := map[string]string{}
		links, _ := filepath.Glob(root + "/dev/serial/by-id/*")
		for _, link := range links {
			got[filepath.Base(link)], _ = os.Readlink(link)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	const modem = "usb-Acme_A_S_Bee_II_DE12-if02"
	expect(map[string]string{"usb-1a86_USB2.0-Ser_-if00-port0": "../../ttyUSB0", modem: "../../ttyACM0"})
	check(t, os.RemoveAll(root+"/class/tty/ttyUSB0"))
	check(t, os.Rename(root+"/class/tty/ttyACM0", root+"/class/tty/ttyACM1"))
	expect(map[string]string{modem: "../../ttyACM1"})
}
