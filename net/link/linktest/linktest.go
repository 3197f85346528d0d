// SPDX-License-Identifier: Apache-2.0

// Package linktest runs tests in network and mount namespaces of their own, so that
// they can change the network without any effect on the machine.
//
// It needs no privileges if the kernel lets users make namespaces. Otherwise no test
// runs, and the output says so; see skep/store/needs.
package linktest

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/store/needs"
)

const inside = "SKEP_LINKTEST_INSIDE"

// apart returns the environment variables of which one is set if the network is the
// tests' own: in the namespace of [Main], and in the machines of vmtest and umltest.
func apart() []string { return []string{inside, "SKEP_VM_INSIDE", "SKEP_UML_INSIDE"} }

// Main runs the tests of a package in new namespaces. TestMain calls it. It does not
// return.
func Main(m *testing.M) {
	code := 0
	if os.Getenv(inside) == "" {
		code = again(m)
	} else if err := prepare(); err != nil {
		code = refused(m, fmt.Errorf("prepare test namespaces: %w", err))
	} else {
		code = m.Run()
	}
	os.Exit(code) //nolint:forbidigo // the verdict of the process inside is this one's
}

func again(m *testing.M) int {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	if uid, gid := os.Geteuid(), os.Getegid(); uid != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: uid, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: gid, Size: 1}}
	}
	err := cmd.Run()
	if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
		return failed.ExitCode()
	}
	if err != nil {
		return refused(m, fmt.Errorf("run tests in namespaces of their own: %w", err))
	}
	return 0
}

// refused skips all tests, because they could change the machine's own network. Kernels, seccomp
// filters and security modules each refuse namespaces with a different error.
func refused(m *testing.M, err error) int {
	fmt.Fprintln(os.Stderr, err)
	return needs.MissingForAll(m, "needs to create network namespaces")
}

func prepare() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	return link.Loopback()
}

// Host is a network namespace that acts as another machine, connected to this one by a
// cable.
type Host struct {
	// Path is the path of its namespace.
	Path string
	// Address is the host's, and Gateway this machine's address at the cable.
	Address, Gateway netip.Addr
}

// NewHost makes a host whose default route is by the cable. If this machine has no
// default route, it gets one by the cable, too.
func NewHost(tb testing.TB) *Host {
	tb.Helper()
	needs.Modules(tb)
	n := freeCable(tb)
	h := &Host{
		Path:    filepath.Join(tb.TempDir(), "ns"),
		Gateway: netip.AddrFrom4([4]byte{198, 51, n, 1}),
		Address: netip.AddrFrom4([4]byte{198, 51, n, 2}),
	}
	here, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		tb.Fatal(err)
	}
	defer here.Close()
	name := fmt.Sprintf("cable%d", n)
	if err := link.Create(h.Path, func() error { return h.plug(here, name) }); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if l, err := netlink.LinkByName(name); err == nil {
			_ = netlink.LinkDel(l)
		}
		if err := link.Remove(h.Path); err != nil {
			tb.Error(err)
		}
	})
	return h
}

// freeCable returns the first free number for a cable.
func freeCable(tb testing.TB) byte {
	tb.Helper()
	c, err := link.Open()
	if err != nil {
		tb.Fatal(err)
	}
	defer c.Close()
	names, err := c.Names("cable")
	if err != nil {
		tb.Fatal(err)
	}
	n := byte(1)
	for slices.Contains(names, fmt.Sprintf("cable%d", n)) {
		n++
	}
	return n
}

func (h *Host) plug(here *netlink.Handle, name string) error {
	self, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer func() { _ = self.Close() }()
	pair := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: name, TxQLen: -1}, PeerName: "eth0", PeerNamespace: netlink.NsFd(self.Fd()), PeerTxQLen: -1,
	}
	if err = here.LinkAdd(pair); err != nil {
		return err
	}
	if err = setUp(here, name, h.Gateway); err != nil {
		return err
	}
	there, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer there.Close()
	if err = errors.Join(link.Loopback(), setUp(there, "eth0", h.Address)); err != nil {
		return err
	}
	l, err := there.LinkByName("eth0")
	if err != nil {
		return err
	}
	return there.RouteAdd(&netlink.Route{LinkIndex: l.Attrs().Index, Gw: h.Gateway.AsSlice()})
}

func setUp(h *netlink.Handle, name string, a netip.Addr) error {
	l, err := h.LinkByName(name)
	if err != nil {
		return err
	}
	err = h.AddrAdd(l, &netlink.Addr{IPNet: &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(24, 32)}})
	return errors.Join(err, h.LinkSetUp(l))
}

// Within runs f on a thread in the host's namespace.
func (h *Host) Within(tb testing.TB, f func() error) {
	tb.Helper()
	if err := link.Within(h.Path, f); err != nil {
		tb.Fatal(err)
	}
}

// OpenIn opens a connection to the namespace at path. The namespace does not end while
// it is open.
func OpenIn(path string) (*link.Conn, error) {
	var c *link.Conn
	err := link.Within(path, func() (err error) {
		c, err = link.Open()
		return err
	})
	return c, err
}
