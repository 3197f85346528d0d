package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/net/proxy"
	"skep/store/pace"
)

const (
	// A proxy that takes longer than this is taken to hang: to follow a Config, and to answer when it has
	// just started or nobody waits for it.
	setTimeout  = 4 * time.Second
	longTimeout = 15 * time.Second
	// exitTime is how long the end of a killed proxy is waited for.
	exitTime = 2 * time.Second
)

var (
	errEnded = errors.New("the proxy has exited")
	errHangs = errors.New("the proxy does not respond")
)

// instance is the node's side of one proxy process.
type instance struct {
	identity
	socket string // the path at which it listens
	pidfd  int
	conn   *net.UnixConn
	broken chan struct{} // closed when the connection has ended
	older  bool          // it ignores the options of routes, and has no access log
	// output and exit are set if this process has started it.
	output *os.File
	exit   chan error

	// What it has been sent. These belong to the Supervisor's mu.
	version      uint64
	ports        map[proxy.Port]bool
	certificates map[string]proxy.KeyPair

	writing sync.Mutex
	replies chan chan *message // of the messages that are under way
}

// attach begins to read the replies. It signals wake when the connection ends.
func (in *instance) attach(wake chan<- struct{}) {
	in.broken, in.replies, in.ports = make(chan struct{}), make(chan chan *message, 64), map[proxy.Port]bool{}
	go func() {
		defer pace.Signal(wake)
		defer close(in.broken)
		for {
			m, err := receive(in.conn, maxReply)
			if err != nil {
				return
			}
			select {
			case reply := <-in.replies:
				reply <- m
			default:
				closeAll(m.sockets)
				return // nobody has asked
			}
		}
	}()
}

func (in *instance) ended() bool {
	select {
	case <-in.broken:
		return true
	default:
		return false
	}
}

// call sends a message and returns the reply. Only that to kindFetch keeps its sockets.
func (in *instance) call(ctx context.Context, m *message, timeout time.Duration) (*message, error) {
	deadline, reply := time.Now().Add(timeout), make(chan *message, 1)
	if err := in.post(m, reply, deadline); err != nil {
		return nil, err
	}
	select {
	case answer := <-reply:
		if m.Kind != kindFetch {
			closeAll(answer.sockets)
		}
		return answer, answer.err()
	case <-in.broken:
		return nil, errEnded
	case <-time.After(time.Until(deadline)):
		return nil, errHangs
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (in *instance) post(m *message, reply chan *message, deadline time.Time) error {
	in.writing.Lock()
	defer in.writing.Unlock()
	select {
	case in.replies <- reply:
	default:
		return errHangs
	}
	_ = in.conn.SetWriteDeadline(deadline)
	err := send(in.conn, m)
	if err == nil {
		return nil
	}
	_ = in.conn.Close() // a part may have been written
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errHangs
	}
	return errEnded
}

// follow sends the sockets and certificates that the proxy lacks, and the rest of the Config.
func (in *instance) follow(ctx context.Context, c proxy.Config, open sockets, timeout time.Duration) (*message, error) {
	var fds []int
	ports := make(map[proxy.Port]bool, len(open))
	for p, fd := range open {
		if ports[p] = true; !in.ports[p] {
			fds = append(fds, fd)
		}
	}
	for some := range slices.Chunk(fds, maxSockets) {
		if _, err := in.call(ctx, &message{Kind: kindSockets, sockets: some}, timeout); err != nil {
			return nil, err
		}
	}
	if in.older {
		c = c.WithoutOptions()
	}
	m, all := &message{Kind: kindSet, Config: &c}, c.Certificates
	c.Certificates = map[string]proxy.KeyPair{}
	for name, pair := range all {
		if old, ok := in.certificates[name]; ok && old.Equal(pair) {
			m.Keep = append(m.Keep, name)
		} else {
			c.Certificates[name] = pair
		}
	}
	in.ports, in.certificates = ports, all
	return in.call(ctx, m, timeout)
}

// fetch adds the proxy's sockets to those that the node has.
func (in *instance) fetch(ctx context.Context, to sockets) error {
	for after := 0; after < 1<<17; {
		reply, err := in.call(ctx, &message{Kind: kindFetch, After: uint64(after)}, setTimeout)
		if err != nil || len(reply.sockets) == 0 {
			return err
		}
		after += len(reply.sockets)
		to.add(reply.sockets)
	}
	return errors.New("the proxy has too many sockets")
}

// kill ends the process and waits until its sockets are closed. It returns what is known of its end.
func (in *instance) kill() (cause string) {
	defer in.leave()
	_ = unix.PidfdSendSignal(in.pidfd, unix.SIGKILL, nil, 0) // it may have ended
	for deadline := time.Now().Add(exitTime); time.Now().Before(deadline); {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(in.pidfd), Events: unix.POLLIN}}, 100); n > 0 {
			break
		}
	}
	_ = os.Remove(in.socket) // else the next process of the node does it
	if in.output == nil {
		return "unknown cause"
	}
	text := make([]byte, maxLine)
	if n, _ := in.output.ReadAt(text, 0); n > 0 {
		return line(string(text[:n]))
	}
	select {
	case err := <-in.exit:
		return fmt.Sprint(err)
	case <-time.After(exitTime):
		return "the proxy process can't be killed"
	}
}

// leave lets the proxy go on alone.
func (in *instance) leave() {
	_ = in.conn.Close()
	<-in.broken
	_ = unix.Close(in.pidfd)
	if in.output != nil {
		_ = in.output.Close()
	}
}
