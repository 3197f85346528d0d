package keeper

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/dns"
	"skep/store/durable"
)

const (
	// timeout limits an exchange with a keeper.
	timeout    = 5 * time.Second
	maxMessage = 64 << 10

	// The files in the run directory.
	socketName = "keeper.sock"
	namesName  = "names.json"
)

// The kinds of messages. They and the file of names are a format: a node takes over from the
// keeper of an earlier version.
const (
	kindServer = "server" // a container's name server, with its sockets of UDP and TCP
	kindDrop   = "drop"   // it was closed
	kindTick   = "tick"   // the node's process runs
	kindFetch  = "fetch"  // a later process asks for all name servers
	kindEnd    = "end"    // the keeper is to end
)

// message is one packet between a node and a keeper.
type message struct {
	Kind   string
	ID     string       `json:",omitempty"` // of a container
	Server dns.Handover `json:",omitzero"`
	// Witness, in a tick, has the keeper answer other nodes although the process runs.
	Witness bool `json:",omitempty"`

	files []*os.File // that came with it
}

func (m message) close() {
	for _, f := range m.files {
		_ = f.Close()
	}
}

func (m message) adopt(r *dns.Resolver) error {
	if len(m.files) != 2 {
		return fmt.Errorf("received the DNS server of %s with %d sockets instead of 2", m.ID, len(m.files))
	}
	return r.Adopt(m.Server, m.files[0], m.files[1])
}

// errSocketClosed says that a socket was closed before it could be sent.
var errSocketClosed = errors.New("socket is closed")

func send(conn *net.UnixConn, m message, sockets ...syscall.Conn) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return withDescriptors(sockets, nil, func(fds []int) error {
		var rights []byte
		if len(fds) > 0 {
			rights = unix.UnixRights(fds...)
		}
		_ = conn.SetWriteDeadline(time.Now().Add(timeout))
		_, _, err := conn.WriteMsgUnix(b, rights, nil)
		return err
	})
}

// withDescriptors calls f with the descriptors of the sockets, which stay open meanwhile.
func withDescriptors(sockets []syscall.Conn, fds []int, f func([]int) error) error {
	if len(sockets) == 0 {
		return f(fds)
	}
	raw, err := sockets[0].SyscallConn()
	if err != nil || raw.Control(func(fd uintptr) { err = withDescriptors(sockets[1:], append(fds, int(fd)), f) }) != nil {
		return errSocketClosed
	}
	return err
}

func receive(conn *net.UnixConn) (m message, err error) {
	b, control := make([]byte, maxMessage), make([]byte, unix.CmsgSpace(2*4))
	n, controlSize, _, _, err := conn.ReadMsgUnix(b, control)
	if err != nil {
		return m, err
	}
	if n == 0 {
		return m, io.EOF
	}
	parts, _ := unix.ParseSocketControlMessage(control[:controlSize]) // the kernel made them
	for _, p := range parts {
		fds, _ := unix.ParseUnixRights(&p)
		for _, fd := range fds {
			m.files = append(m.files, os.NewFile(uintptr(fd), "socket"))
		}
	}
	if json.Unmarshal(b[:n], &m) != nil {
		m.close()
		return message{}, nil //nolint:nilerr // it was too long; the next one can be read
	}
	return m, nil
}

// unixConn turns a file into a connection, and closes the file.
func unixConn(f *os.File) (*net.UnixConn, error) {
	defer f.Close()
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	return conn.(*net.UnixConn), nil
}

// atSocket calls f with the address of a socket in dir, whose path may be too long for one.
func atSocket[T any](dir, name string, f func(*net.UnixAddr) (T, error)) (v T, err error) {
	d, err := os.Open(dir)
	if err != nil {
		return v, err
	}
	defer d.Close()
	return f(&net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), name), Net: "unixpacket"})
}

// dial connects to the keeper of a run directory. It returns nil if there is none.
func dial(dir string) *net.UnixConn {
	conn, err := atSocket(dir, socketName, func(a *net.UnixAddr) (*net.UnixConn, error) { return net.DialUnix(a.Net, nil, a) })
	if err != nil {
		return nil
	}
	return conn
}

func saveNames(dir string, names dns.Names) error {
	b, err := json.Marshal(names)
	if err != nil {
		return err
	}
	return durable.ReplaceVolatile(filepath.Join(dir, namesName), b)
}

func loadNames(dir string) (names dns.Names, err error) {
	b, err := os.ReadFile(filepath.Join(dir, namesName))
	if err == nil {
		err = json.Unmarshal(b, &names)
	}
	return names, err
}
