package boottest_test

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/net/kernel"
	"skep/net/link/vmtest"
	"skep/store/needs"
)

var vsockToo = flag.Bool("vsock", false, "also unlock a node by vsock; takes a processor for half a minute")

// A packet of vsock is a header and data.
const (
	headerSize = 44
	hypervisor = 2
	guestCID   = 7

	opRequest, opResponse, opReset, opShutdown, opData, opCredit, opAskCredit = 1, 2, 3, 4, 5, 6, 7

	credit = 1 << 20
)

// streams are connections from the hypervisor to its guest.
type streams struct {
	device *vhostDevice
	mu     sync.Mutex
	open   map[uint32]*stream // by the port here
}

// stream is one of them.
type stream struct {
	of         *streams
	here, port uint32
	answered   chan bool

	mu       sync.Mutex
	news     *sync.Cond
	in       bytes.Buffer
	received uint32
	ended    bool
}

func newStreams() *streams {
	s := &streams{open: map[uint32]*stream{}}
	s.device = &vhostDevice{config: binary.LittleEndian.AppendUint64(nil, guestCID), handle: s.handle}
	return s
}

func (s *streams) handle(p []byte) {
	word := func(at int) uint32 { return binary.LittleEndian.Uint32(p[at:]) }
	s.mu.Lock()
	c := s.open[word(20)]
	s.mu.Unlock()
	op := binary.LittleEndian.Uint16(p[30:])
	if c == nil || c.port != word(16) {
		if op != opReset {
			(&stream{of: s, here: word(20), port: word(16)}).send(opReset, 0, nil)
		}
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch op {
	case opResponse:
		c.answered <- true
	case opData:
		c.in.Write(p[headerSize:][:word(24)])
		c.received += word(24)
		c.send(opCredit, 0, nil)
	case opAskCredit:
		c.send(opCredit, 0, nil)
	case opReset, opShutdown:
		if c.ended = true; len(c.answered) == 0 {
			c.answered <- false
		}
	}
	c.news.Broadcast()
}

// send sends a packet. Requests are small, so the guest's credit is never used up.
func (c *stream) send(op uint16, flags uint32, data []byte) {
	var p []byte
	for _, n := range []uint64{hypervisor, guestCID} {
		p = binary.LittleEndian.AppendUint64(p, n)
	}
	for _, n := range []uint32{c.here, c.port, uint32(len(data)), 1 | uint32(op)<<16, flags, credit, c.received} {
		p = binary.LittleEndian.AppendUint32(p, n)
	}
	c.of.device.send(append(p, data...))
}

// dial connects a port of the hypervisor with one of the guest.
func (s *streams) dial(here, port uint32) (*stream, error) {
	c := &stream{of: s, here: here, port: port, answered: make(chan bool, 2)}
	c.news = sync.NewCond(&c.mu)
	s.mu.Lock()
	s.open[here] = c
	s.mu.Unlock()
	c.send(opRequest, 0, nil)
	select {
	case ok := <-c.answered:
		if ok {
			return c, nil
		}
		return nil, syscall.ECONNREFUSED
	case <-time.After(30 * time.Second):
		return nil, errors.New("the guest does not answer")
	}
}

func (c *stream) Read(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.in.Len() == 0 {
		if c.ended {
			return 0, io.EOF
		}
		c.news.Wait()
	}
	return c.in.Read(p)
}

func (c *stream) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), 2048)
		c.send(opData, 0, rest[:n])
		rest = rest[n:]
	}
	return len(p), nil
}

func (c *stream) Close() error {
	c.send(opShutdown, 3, nil)
	return nil
}

// forward has programs that know no vsock reach the guest's API by a unix socket.
// Each connection comes from the next port here.
func (s *streams) forward(t *testing.T, from uint32) (host string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "api")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for ; ; from++ {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func(from uint32) {
				defer func() { _ = c.Close() }()
				guest, err := s.dial(from, 2375)
				if err != nil {
					return
				}
				go func() { _, _ = io.Copy(guest, c); _ = guest.Close() }()
				_, _ = io.Copy(c, guest)
			}(from)
		}
	}()
	return "unix://" + path
}

// TestVsock_UnlocksALockedNode is the hypervisor of a machine whose node is locked.
func TestVsock_UnlocksALockedNode(t *testing.T) {
	if !*vsockToo {
		needsVM(t)
	}
	t.Parallel()
	k := vmtest.FindKernel(t)
	binary := nodetest.Binary(t)
	s := newStreams()
	lines := s.boot(t, k, lockedGuest(t, k, binary))
	await := func(want *regexp.Regexp) string {
		t.Helper()
		var log strings.Builder
		for line := range lines {
			log.WriteString(line + "\n")
			if m := want.FindStringSubmatch(line); m != nil {
				return m[1]
			}
		}
		t.Fatalf("the machine ended without %s:\n%s", want, log.String())
		return ""
	}
	key := await(regexp.MustCompile(`^BOOTTEST locked (SWMKEY-1-\S+)`))
	docker := func(host, in string, args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), binary, append([]string{"-H", host}, args...)...)
		cmd.Stdin = strings.NewReader(in)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	root, user := s.forward(t, 100), s.forward(t, 5000)
	if out, err := docker(user, key, "swarm", "unlock"); err == nil || !strings.Contains(out, "hypervisor is viewer") {
		t.Errorf("a user of the hypervisor who is not root unlocked the node: %v %s", err, out)
	}
	if out, err := docker(root, strings.Replace(key, "SWMKEY-1-", "SWMKEY-1-x", 1), "swarm", "unlock"); err == nil {
		t.Errorf("a wrong key unlocked the node: %s", out)
	}
	if out, err := docker(root, key, "swarm", "unlock"); err != nil {
		t.Fatalf("unlock: %v %s", err, out)
	}
	await(regexp.MustCompile(`^BOOTTEST (active)`))
	if out, err := docker(root, "", "node", "ls"); err != nil || !strings.Contains(out, "Leader") {
		t.Errorf("node ls: %v %s", err, out)
	}
	if out, err := docker(root, "swarm: {labels: {by: vsock}}", "node-file", "apply", "--patch", "-"); err != nil || !strings.Contains(out, "The change is confirmed") {
		t.Errorf("node-file apply: %v %s", err, out)
	}
	if out, err := docker(user, "", "node-file", "get"); err == nil {
		t.Errorf("a user of the hypervisor who is not root read the node file: %s", out)
	}
}

func lockedGuest(t *testing.T, k vmtest.Kernel, binary string) string {
	t.Helper()
	busybox := needs.Program(t, "busybox")
	i := vmtest.NewInitrd(t)
	for _, dir := range []string{"dev", "proc", "run", "sys", "tmp", "var"} {
		i.Dir(dir)
	}
	i.Copy("init", "testdata/vsock/init")
	i.Copy("etc/skep.yaml", "testdata/vsock/skep.yaml")
	i.Copy("bin/busybox", busybox)
	i.Copy("bin/skep", binary)
	i.Link("bin/docker", "skep")
	i.Modules(k, append(kernel.Modules(), "overlay", "virtio_pci", "vmw_vsock_virtio_transport", "vsock_loopback")...)
	return i.Finish()
}

// boot starts a machine with the device, and returns the lines of its console.
func (s *streams) boot(t *testing.T, k vmtest.Kernel, initrd string) <-chan string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "vhost")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	// Its clock is this machine's: the other side of the connections is here.
	cmd := exec.CommandContext(t.Context(), "qemu-system-x86_64", "-machine", "q35,memory-backend=mem",
		"-object", "memory-backend-memfd,id=mem,size=1G,share=on", "-m", "1G", "-cpu", "max,-cx16", "-smp", "1",
		"-accel", "tcg,thread=single", "-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio",
		"-chardev", "socket,id=vsock,path="+path, "-device", "vhost-user-vsock-pci,chardev=vsock",
		"-kernel", k.Image(), "-initrd", initrd, "-append", "console=ttyS0 panic=-1 loglevel=4 no_timer_check cryptomgr.notests")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = t.Output()
	lines := make(chan string)
	go func() { // until the machine ends
		c, err := l.AcceptUnix()
		if err == nil {
			err = s.device.serve(c)
		}
		if err != nil && t.Context().Err() == nil {
			t.Logf("device: %v", err)
		}
	}()
	runtime.LockOSThread() // the machine dies with it
	if err := cmd.Start(); err != nil {
		t.Fatalf("qemu-system-x86 is missing: %v", err)
	}
	go func() {
		defer close(lines)
		for in := bufio.NewScanner(out); in.Scan(); {
			select {
			case lines <- strings.TrimRight(in.Text(), "\r"):
			case <-t.Context().Done():
			}
		}
	}()
	t.Cleanup(func() {
		_ = l.Close()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		t.Logf("the machine used %v of the processors", (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Round(time.Second))
	})
	return lines
}
