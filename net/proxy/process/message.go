package process

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/proxy"
)

const (
	maxMessage = 256 << 20
	// maxReply is lower, because the node does not trust the proxy.
	maxReply = 16 << 20
	// maxSockets is the most sockets in one message. The kernel's limit is 253.
	maxSockets = 200
)

// The kinds of messages from the node. The proxy answers each, in order. Messages are a format: a node
// takes over from the proxy of another version. Unknown fields are ignored, and unknown kinds get an error.
const (
	kindHello    = "hello"    // the reply has Identity, Retiring, Options and Troubles
	kindFetch    = "fetch"    // the reply has some sockets, without the first After; none at the end
	kindSockets  = "sockets"  // they are served from the next kindSet on
	kindSet      = "set"      // has Config and Keep; the reply has Broken
	kindRetire   = "retire"   // has Linger
	kindStats    = "stats"    // the reply has Stats
	kindRequests = "requests" // has After; the reply has Requests
	kindLog      = "log"      // has After, up to which the access log is written; the reply has Lines, and their end in After
)

// message is sent as four bytes of length, which carry the sockets, and then JSON.
type message struct {
	Kind   string        `json:",omitempty"`
	Config *proxy.Config `json:",omitempty"`
	// Keep names the certificates that are left out of Config because they have not changed.
	Keep   []string      `json:",omitempty"`
	After  uint64        `json:",omitempty"`
	Linger time.Duration `json:",omitempty"`

	Error    string            `json:",omitempty"`
	Identity identity          `json:",omitzero"`
	Retiring bool              `json:",omitempty"`
	Broken   map[string]string `json:",omitempty"`
	Stats    proxy.Stats       `json:",omitzero"`
	Requests []proxy.Request   `json:",omitempty"`
	// Options is set by a proxy that knows the options of routes, and kindLog.
	Options  bool           `json:",omitempty"`
	Troubles proxy.Troubles `json:",omitzero"`
	Lines    []byte         `json:",omitempty"`

	sockets []int
}

// identity is what a proxy can't change: its program and its network namespace, which is "" for an empty one.
type identity struct{ Program, Namespace string }

func send(conn *net.UnixConn, m *message) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	var rights []byte
	if len(m.sockets) > 0 {
		rights = unix.UnixRights(m.sockets...)
	}
	if _, _, err = conn.WriteMsgUnix(binary.BigEndian.AppendUint32(nil, uint32(len(body))), rights, nil); err == nil {
		_, err = conn.Write(body)
	}
	return err
}

func receive(conn *net.UnixConn, limit uint32) (*message, error) {
	head, control := make([]byte, 4), make([]byte, unix.CmsgSpace(4*maxSockets))
	n, controlSize, _, _, err := conn.ReadMsgUnix(head, control)
	if err != nil {
		return nil, err
	}
	m := &message{}
	parts, _ := unix.ParseSocketControlMessage(control[:controlSize]) // the kernel made them
	for _, p := range parts {
		fds, _ := unix.ParseUnixRights(&p)
		m.sockets = append(m.sockets, fds...)
	}
	if _, err = io.ReadFull(conn, head[n:]); err == nil {
		err = m.read(conn, binary.BigEndian.Uint32(head), limit)
	}
	if err != nil {
		closeAll(m.sockets)
		return nil, err
	}
	return m, nil
}

func (m *message) read(r io.Reader, size, limit uint32) error {
	if size > limit {
		return fmt.Errorf("message of %d bytes", size)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return err
	}
	return json.Unmarshal(body, m)
}

func (m *message) err() error {
	if m.Error == "" {
		return nil
	}
	return errors.New(line(m.Error))
}
