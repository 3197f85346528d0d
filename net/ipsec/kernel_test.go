// SPDX-License-Identifier: Apache-2.0

package ipsec_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"skep/net/ipsec"
	"skep/net/link/linktest"
	"skep/net/link/umltest"
	"skep/store/needs"
)

func TestMain(m *testing.M) { umltest.Main(m, linktest.Main) }

// TestInUML runs the tests of the kernel's part, which not every kernel has.
func TestInUML(t *testing.T) {
	umltest.Run(t, "^TestKernel", "veth", "esp4", "esp6", "xfrm_user", "gcm", "ctr", "seqiv", "ghash_generic", "aes_generic", "nfnetlink")
}

// TestProbe_SaysWhatTheKernelLacks runs where it lacks something, or else has it.
func TestProbe_SaysWhatTheKernelLacks(t *testing.T) {
	needs.Modules(t)
	if err := ipsec.Probe(); err != nil && !strings.Contains(err.Error(), "the kernel ") {
		t.Errorf("got %v, want what the kernel lacks", err)
	}
}

const port = 4790

// node is a machine with the encryption and a socket on the port.
type node struct {
	*testing.T
	addr   netip.Addr
	within func(func() error)
	ipsec  *ipsec.ESP
	lost   int // calls of Config.Lost
	socket *net.UDPConn
}

func newNode(t *testing.T, addr netip.Addr, within func(func() error)) *node {
	t.Helper()
	n := &node{T: t, addr: addr, within: within}
	within(func() (err error) {
		if n.socket, err = net.ListenUDP("udp", &net.UDPAddr{IP: addr.AsSlice(), Port: port}); err != nil {
			return err
		}
		n.ipsec, err = ipsec.Open(ipsec.Config{
			Scope: "00abcd", Lost: func() { n.lost++ }, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		})
		return err
	})
	t.Cleanup(func() {
		if err := n.ipsec.Destroy(context.WithoutCancel(t.Context())); err != nil { // or the next test inherits the keys
			t.Error(err)
		}
		n.ipsec.Close()
		_ = n.socket.Close()
	})
	return n
}

// pair is two nodes with a cable; the first is this machine.
func pair(t *testing.T) (a, b *node, cable string) {
	t.Helper()
	if !umltest.Inside() {
		t.Skip("runs in user-mode Linux: see TestInUML")
	}
	host := linktest.NewHost(t)
	a = newNode(t, host.Gateway, func(f func() error) {
		if err := f(); err != nil {
			t.Fatal(err)
		}
	})
	b = newNode(t, host.Address, func(f func() error) { host.Within(t, f) })
	return a, b, fmt.Sprintf("cable%d", host.Gateway.As4()[2])
}

func (n *node) set(out *uint32, peer *node, in ...uint32) {
	n.Helper()
	p := ipsec.Peer{Address: peer.addr}
	for _, spi := range in {
		p.In = append(p.In, key(spi))
	}
	if out != nil {
		p.Out = new(key(*out))
	}
	if err := n.ipsec.Set(n.Context(), ipsec.State{Port: port, Local: n.addr, Peers: []ipsec.Peer{p}}); err != nil {
		n.Fatal(err)
	}
}

// both sets keys between two nodes: from a to b, and from b to a.
func both(a, b *node, ab, ba uint32) {
	a.set(&ab, b, ba)
	b.set(&ba, a, ab)
}

func (n *node) send(to *node, text string) error {
	_, err := n.socket.WriteToUDPAddrPort([]byte(text), netip.AddrPortFrom(to.addr, port))
	return err
}

// receive is the next packet, or empty if none comes for so long.
func (n *node) receive(patience time.Duration) string {
	n.Helper()
	if err := n.socket.SetReadDeadline(time.Now().Add(patience)); err != nil {
		n.Fatal(err)
	}
	b := make([]byte, 2048)
	got, err := n.socket.Read(b)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		n.Fatal(err)
	}
	return string(b[:got])
}

func (n *node) passes(to *node, text string) {
	n.Helper()
	if err := n.send(to, text); err != nil {
		n.Fatal(err)
	}
	if got := to.receive(20 * time.Second); got != text {
		n.Errorf("%s to %s: got %q, want %q", n.addr, to.addr, got, text)
	}
}

func (n *node) fails(to *node, why string) {
	n.Helper()
	// A policy may refuse at once, or later drop in silence.
	if err := n.send(to, why); err != nil && !errors.Is(err, unix.EPERM) && !errors.Is(err, unix.EAGAIN) {
		n.Fatal(err)
	}
	if got := to.receive(300 * time.Millisecond); got != "" {
		n.Errorf("%s to %s: %q arrived", n.addr, to.addr, got)
	}
}

// sniffer reads the packets of a cable.
type sniffer struct {
	*testing.T
	fd int
}

func sniff(t *testing.T, device string) *sniffer {
	t.Helper()
	l, err := netlink.LinkByName(device)
	if err != nil {
		t.Fatal(err)
	}
	all := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(all))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: l.Attrs().Index}); err != nil {
		t.Fatal(err)
	}
	return &sniffer{t, fd}
}

// seen is how many frames there were: in ESP, and that hold the text.
func (s *sniffer) seen(text string) (encrypted, plain int) {
	s.Helper()
	b := make([]byte, 4096)
	for {
		n, _, err := unix.Recvfrom(s.fd, b, 0)
		if errors.Is(err, unix.EAGAIN) {
			return encrypted, plain
		}
		if err != nil {
			s.Fatal(err)
		}
		if n > 23 && b[12] == 8 && b[13] == 0 && b[23] == unix.IPPROTO_ESP {
			encrypted++
		}
		if bytes.Contains(b[:n], []byte(text)) {
			plain++
		}
	}
}

func TestKernel_Probe(t *testing.T) {
	if !umltest.Inside() {
		t.Skip("runs in user-mode Linux: see TestInUML")
	}
	if err := ipsec.Probe(); err != nil {
		t.Error(err)
	}
}

func TestKernel_PacketsAreUnreadable(t *testing.T) {
	a, b, cable := pair(t)
	wire := sniff(t, cable)
	a.passes(b, "before there is a state all is clear")
	if e, c := wire.seen("all is clear"); e != 0 || c != 1 {
		t.Fatalf("the sniffer saw %d frames in ESP and %d in clear, want 0 and 1", e, c)
	}
	before := a.ipsec.Guards()
	both(a, b, 0x201, 0x102)
	if after := a.ipsec.Guards(); before || !after {
		t.Errorf("the port is guarded: %v without a state and %v with one", before, after)
	}
	for range 20 {
		a.passes(b, "nobody is to read this")
		b.passes(a, "nor the answer: nobody is to read this")
	}
	if e, c := wire.seen("nobody is to read"); e != 40 || c != 0 {
		t.Errorf("%d frames in ESP and %d in clear, want 40 and 0", e, c)
	}
}

func TestKernel_ClearTextIsDropped(t *testing.T) {
	a, b, cable := pair(t)
	both(a, b, 0x201, 0x102)
	a.passes(b, "well")
	if err := b.ipsec.Destroy(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.fails(a, "clear text of a peer")
	a.fails(b, "encrypted for one who has no key")
	stranger := linktest.NewHost(t)
	c := newNode(t, stranger.Address, func(f func() error) { stranger.Within(t, f) })
	c.fails(a, "clear text of a stranger")

	// With a state and no peers nothing passes in either direction, and nothing is sent.
	if err := a.ipsec.Set(t.Context(), ipsec.State{Port: port, Local: a.addr}); err != nil {
		t.Fatal(err)
	}
	wire := sniff(t, cable)
	b.fails(a, "to a network that has no peers yet")
	a.fails(b, "from a network that has no peers yet")
	if _, c := wire.seen("from a network"); c != 0 {
		t.Errorf("%d frames left in clear", c)
	}
	if err := a.ipsec.Set(t.Context(), ipsec.State{}); err != nil {
		t.Fatal(err)
	}
	b.passes(a, "the port is free again")
}

// TestKernel_RotationLosesNothing changes the keys under a stream of packets, in
// the managers' steps.
func TestKernel_RotationLosesNothing(t *testing.T) {
	a, b, _ := pair(t)
	const packets = 400
	ab, ba := uint32(0x201), uint32(0x102)
	both(a, b, ab, ba)
	lost := 0
	for i := range packets {
		next := uint32(i/100)<<16 + 0x1000
		switch i % 100 {
		case 20: // add, at one and then at the other
			a.set(&ab, b, ba, ba+next)
		case 30:
			b.set(&ba, a, ab, ab+next)
		case 50: // use
			b.set(new(ba+next), a, ab, ab+next)
		case 60:
			a.set(new(ab+next), b, ba, ba+next)
		case 80: // remove
			ab, ba = ab+next, ba+next
			a.set(&ab, b, ba)
		case 90:
			b.set(&ba, a, ab)
		}
		from, to := a, b
		if i%2 == 1 {
			from, to = b, a
		}
		if err := from.send(to, fmt.Sprint(i)); err != nil {
			t.Fatalf("packet %d: %v", i, err)
		}
		if got := to.receive(20 * time.Second); got != fmt.Sprint(i) {
			lost++
		}
	}
	if lost > 0 {
		t.Errorf("lost %d of %d packets", lost, packets)
	}
}

func TestKernel_CheckRepairs(t *testing.T) {
	a, b, _ := pair(t)
	both(a, b, 0x201, 0x102)
	repaired := func(want int) {
		t.Helper()
		if got, err := a.ipsec.Check(t.Context()); err != nil || got != want {
			t.Errorf("repaired %d things (%v), want %d", got, err, want)
		}
	}
	repaired(0)
	if err := netlink.XfrmPolicyFlush(); err != nil {
		t.Fatal(err)
	}
	repaired(6) // four blocks, in and out
	a.passes(b, "again")
	if err := netlink.XfrmStateDel(&netlink.XfrmState{Dst: a.addr.AsSlice(), Proto: netlink.XFRM_PROTO_ESP, Spi: 0x102}); err != nil {
		t.Fatal(err)
	}
	repaired(1) // the key to receive with
	repaired(0)
	a.passes(b, "and again")
	// Unwanted policies of ours are removed, and those of others stay.
	other := &netlink.XfrmState{
		Src: net.IPv4(192, 0, 2, 1), Dst: net.IPv4(192, 0, 2, 2), Proto: netlink.XFRM_PROTO_ESP, Mode: netlink.XFRM_MODE_TRANSPORT,
		Spi: 0x999, Reqid: 0x5e00abcd, Aead: &netlink.XfrmStateAlgo{Name: "rfc4106(gcm(aes))", Key: make([]byte, 20), ICVLen: 128},
	}
	foreign := *other
	foreign.Spi, foreign.Reqid = 0x998, 7
	if err := errors.Join(netlink.XfrmStateAdd(other), netlink.XfrmStateAdd(&foreign)); err != nil {
		t.Fatal(err)
	}
	repaired(1)
	if err := netlink.XfrmStateDel(&foreign); err != nil {
		t.Errorf("what is not ours is gone: %v", err)
	}
}

// A lost key for sending is not used again: the other end would take all
// that comes for replays, and counters must not repeat.
func TestKernel_ALostKeyIsNotUsedAgain(t *testing.T) {
	a, b, _ := pair(t)
	both(a, b, 0x201, 0x102)
	a.passes(b, "before")
	boot := a.ipsec.Boot()
	if err := netlink.XfrmStateFlush(netlink.XFRM_PROTO_ESP); err != nil {
		t.Fatal(err)
	}
	for range 2 { // once to find out, and once to leave it
		if _, err := a.ipsec.Check(t.Context()); err != nil {
			t.Fatal(err)
		}
		if again := a.ipsec.Boot(); again == boot || a.lost != 1 {
			t.Errorf("boot %s after %s, told %d times", again, boot, a.lost)
		}
		a.fails(b, "with a key that counts from the start")
	}
	both(a, b, 0x301, 0x102)
	a.passes(b, "with keys for the new boot")
	b.passes(a, "and back")
}

// A node that stops sending to a peer gets the same key when it starts again. A peer that has missed the pause
// still knows which sequence numbers it has seen.
func TestKernel_AKeyContinuesAfterAPause(t *testing.T) {
	for name, during := range map[string]ipsec.State{"no peer": {Port: port}, "no network": {}} {
		t.Run(name, func(t *testing.T) {
			a, b, _ := pair(t)
			both(a, b, 0x201, 0x102)
			a.passes(b, "before")
			if err := a.ipsec.Set(t.Context(), during); err != nil {
				t.Fatal(err)
			}
			a.fails(b, "during the pause")
			if n, err := a.ipsec.Check(t.Context()); n != 0 || err != nil {
				t.Errorf("repaired %d things (%v), want none", n, err)
			}
			both(a, b, 0x201, 0x102)
			a.passes(b, "to a peer that has missed the pause")
			b.passes(a, "and back")

			if err := errors.Join(a.ipsec.Set(t.Context(), during), b.ipsec.Destroy(t.Context())); err != nil {
				t.Fatal(err)
			}
			both(a, b, 0x201, 0x103)
			a.passes(b, "to a peer that has removed the key")
			if a.lost != 0 {
				t.Error("the node has asked for new keys")
			}
		})
	}
}

func TestKernel_AKeyThatIsLostDuringAPauseIsNotUsedAgain(t *testing.T) {
	a, b, _ := pair(t)
	both(a, b, 0x201, 0x102)
	a.passes(b, "before")
	if err := errors.Join(a.ipsec.Set(t.Context(), ipsec.State{}), netlink.XfrmStateFlush(netlink.XFRM_PROTO_ESP)); err != nil {
		t.Fatal(err)
	}
	both(a, b, 0x201, 0x102)
	if a.lost != 1 {
		t.Errorf("the node has asked for new keys %d times, want once", a.lost)
	}
}

func TestKernel_OnlyTheNewestKeyStaysAndDestroyRemovesIt(t *testing.T) {
	a, b, _ := pair(t)
	expect := func(when string, want int) {
		t.Helper()
		if states, err := netlink.XfrmStateList(netlink.FAMILY_ALL); err != nil || len(states) != want {
			t.Errorf("%s the kernel has %d keys (%v), want %d", when, len(states), err, want)
		}
	}
	for _, spi := range []uint32{0x201, 0x202} {
		both(a, b, spi, 0x102)
		expect("while they are in use", 2)
		if err := a.ipsec.Set(t.Context(), ipsec.State{}); err != nil {
			t.Fatal(err)
		}
		expect("during a pause", 1)
	}
	if err := a.ipsec.Destroy(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("at the end", 0)
}

// TestKernel_SequenceNumbersContinue: after 2^32 packets an SA without extended sequence
// numbers ends.
func TestKernel_SequenceNumbersContinue(t *testing.T) {
	a, b, _ := pair(t)
	both(a, b, 0x201, 0x102)
	a.passes(b, "first")
	const almost = 0xfffffff0
	jump := func(n *node, spi uint32, dst netip.Addr, out, in uint32) {
		n.within(func() error { return count(spi, dst, out, in) })
	}
	jump(a, 0x201, b.addr, almost, 0)
	jump(b, 0x201, b.addr, 0, almost)
	for i := range 40 {
		a.passes(b, fmt.Sprintf("packet %d", i))
	}
}

// count sets how many packets an SA has sent or received
// (XFRM_MSG_NEWAE with XFRMA_REPLAY_ESN_VAL).
func count(spi uint32, dst netip.Addr, out, in uint32) error {
	req := nl.NewNetlinkRequest(nl.XFRM_MSG_NEWAE, unix.NLM_F_REPLACE|unix.NLM_F_ACK)
	id := make([]byte, 48) // struct xfrm_aevent_id
	copy(id, dst.AsSlice())
	binary.BigEndian.PutUint32(id[16:], spi)
	binary.NativeEndian.PutUint16(id[20:], unix.AF_INET)
	id[22] = unix.IPPROTO_ESP
	req.AddData(raw(id))
	const window = 1024
	esn := binary.NativeEndian.AppendUint32(nil, window/32) // words of the bitmap
	for _, v := range []uint32{out, in, 0, 0, window} {     // oseq, seq, oseq_hi, seq_hi, replay_window
		esn = binary.NativeEndian.AppendUint32(esn, v)
	}
	req.AddData(nl.NewRtAttr(nl.XFRMA_REPLAY_ESN_VAL, append(esn, make([]byte, window/8)...)))
	_, err := req.Execute(unix.NETLINK_XFRM, 0)
	return err
}

// raw is a part of a message as it is.
type raw []byte

func (r raw) Len() int          { return len(r) }
func (r raw) Serialize() []byte { return r }

func TestKernel_ABootOutlivesTheProcess(t *testing.T) {
	if !umltest.Inside() {
		t.Skip("runs in user-mode Linux: see TestInUML")
	}
	c := ipsec.Config{Scope: "00abcd", File: filepath.Join(t.TempDir(), "boot"), Logger: slog.New(slog.DiscardHandler)}
	var boots [2]string
	for i := range boots {
		e, err := ipsec.Open(c)
		if err != nil {
			t.Fatal(err)
		}
		boots[i] = e.Boot()
		e.Close()
	}
	if boots[0] == "" || boots[0] != boots[1] {
		t.Errorf("boots %q, want one", boots)
	}
}

// A process that has heard no manager yet has no State, and must leave the kernel alone.
func TestKernel_CheckBeforeSetKeepsTheEncryption(t *testing.T) {
	a, b, cable := pair(t)
	both(a, b, 0x201, 0x102)
	a.passes(b, "before")
	next, err := ipsec.Open(ipsec.Config{Scope: "00abcd", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	if n, err := next.Check(t.Context()); n != 0 || err != nil {
		t.Errorf("repaired %d things (%v), want none", n, err)
	}
	wire := sniff(t, cable)
	a.passes(b, "top secret")
	if _, plain := wire.seen("top secret"); plain > 0 {
		t.Error("the packet was sent in the clear")
	}
}
