package lease

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/presence"
	"skep/store/pace"
)

// Warden is a node's side of the leases. For each volume whose home is this node, it sends questions and extends the
// deadline when a promise comes back. For each volume whose standby is this node, it answers with a promise not to take
// over for [Length]. All of its state is in its [Dir], so another process can take its place at any time.
type Warden struct {
	dir Dir
	id  uint64
	// mu keeps the changes of the files in order.
	mu sync.Mutex
}

// NewWarden returns a warden of the leases in dir.
func NewWarden(dir Dir) *Warden {
	return &Warden{dir: dir, id: rand.Uint64()} //nolint:gosec // it only has to differ between boots
}

// Question is a datagram, and the nodes that it is for.
type Question struct {
	To   []netip.Addr
	Data []byte
}

// Questions returns a question for each lease that this node has to renew, and its notices. day is the time of day.
func (w *Warden) Questions(day time.Time) (all []Question) {
	for _, volume := range w.dir.Volumes() {
		t, err := w.dir.open(volume)
		if err != nil {
			continue // it has just ended
		}
		now := w.dir.Now()
		deadline, begun := t.deadline()
		isHome := len(t.Ask) > 0
		m := message{header: header{Asker: w.id, Asked: now, Day: day.UnixNano()}, volume: volume}
		// After a lapse no task runs here, and further questions would only keep the standby from taking over.
		// After a waiver they would make a standby that has rebooted believe in the lease again.
		if over := begun && (deadline <= now || deadline == never); isHome && !over {
			all = append(all, Question{To: t.Ask, Data: m.sign(QuestionMagic, t.Key)})
		}
		if m.notice = t.notice(); isHome && m.isNotice() {
			all = append(all, Question{To: t.Ask, Data: m.sign(QuestionMagic, t.Key)})
		}
		t.close()
	}
	return all
}

// Renew extends a lease if a datagram is a valid promise for it. A term begins only with a promise from the
// leader, after one from the standby. From then on a promise from either extends it. A waiver lifts the
// deadline, and a dismissal makes it pass.
func (w *Warden) Renew(data []byte) {
	m, ok := decode(data, promiseMagic, waiverMagic, dismissalMagic)
	if !ok || m.Asker != w.id {
		return
	}
	t, err := w.dir.open(m.volume)
	if err != nil {
		return
	}
	defer t.close()
	w.mu.Lock()
	defer w.mu.Unlock()
	deadline, begun := t.deadline()
	now := w.dir.Now()
	next := m.Asked + Length
	kind := string(m.Magic[:])
	switch {
	case !signedWith(data, t.Key):
		// The promise is forged, or is for another term.
	case deadline == never, !begun && kind != promiseMagic:
		// There is no deadline to change.
	case !begun && !m.ByLeader:
		// Record the standby's answer. It cannot begin the term: only the leader knows that the term is current.
		_ = t.write(secondedFile, true)
	case !begun && t.read(secondedFile, new(bool)) != nil:
		// The leader has answered, but the standby has not yet, and may be unreachable. The term does not
		// begin, because the tasks must not depend on the leader alone.
	case begun && deadline <= now:
		// A lapse is final, because the leader may have counted on it.
	case kind == waiverMagic:
		_ = t.write(deadlineFile, never)
	case kind == dismissalMagic:
		// After a late one, or during a shutdown, no failover would follow. The failed disk may be that of
		// another volume of the task.
		timely := now-m.Asked <= dismissalLife && !t.has(shutdownFile)
		stillFailed := slices.ContainsFunc(w.dir.States(), func(s State) bool { return s.Notice.DiskFailed != 0 })
		if timely && stillFailed && t.write(deadlineFile, now) == nil {
			_ = t.write(dismissedFile, now) // else the leader waits as for a home that is silent
		}
	case next > max(deadline, now):
		_ = t.write(deadlineFile, next) // after a failure, the next promise tries again
	}
}

// Promise returns the standby's answer to a datagram, or nil.
func (w *Warden) Promise(data []byte) []byte {
	m, ok := decode(data, QuestionMagic)
	if !ok {
		return nil
	}
	t, err := w.dir.open(m.volume)
	if err != nil {
		return nil
	}
	defer t.close()
	if isHome := len(t.Ask) > 0; isHome || !signedWith(data, t.Key) {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	var last promised
	_ = t.read(promisedFile, &last) // the first promise has none before it
	last.take(m)
	if !m.isNotice() {
		last.At = w.dir.Now()
	}
	// The promise is noted before it is sent, so the node never reports a longer silence than there was.
	if t.write(promisedFile, last) != nil || m.isNotice() {
		return nil
	}
	m.ByLeader = false
	if t.has(shutdownFile) {
		return m.sign(waiverMagic, t.Key)
	}
	return m.sign(promiseMagic, t.Key)
}

// Run sends questions and answers those of other nodes until ctx ends. Questions go to the port of gossip. It works both
// in the machine's network namespace and in that of the WireGuard tunnel.
func (w *Warden) Run(ctx context.Context, port uint16, t link.Tunnel) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return OnPort(port, t)(ctx, func(question []byte, reply func([]byte)) {
			if promise := w.Promise(question); promise != nil {
				reply(promise)
			}
		})
	})
	g.Go(func() error {
		return t.BothSides(ctx, func(ctx context.Context, side link.Side) error {
			var conn *net.UDPConn
			err := side.Open(func() (err error) {
				conn, err = openSender()
				return err
			})
			if err != nil {
				return fmt.Errorf("open socket for leases: %w", err)
			}
			g.Go(func() error { return w.receive(ctx, conn) })
			defer conn.Close()
			for ; err == nil; err = pace.Pause(ctx, Interval) {
				w.ask(conn, port, side)
			}
			return err
		})
	})
	return g.Wait()
}

// openSender opens a socket whose IPv4 datagrams have no UDP checksum, which the HMAC makes unnecessary. A receiver's
// wireguard-go merges a burst of datagrams with checksums into one packet (GRO). The kernel splits that again only for
// UDP sockets, so the raw socket of [OnPort] would lose the questions of a home with several volumes.
func openSender() (*net.UDPConn, error) {
	conn, err := net.ListenUDP("udp", nil)
	if err != nil {
		return nil, err
	}
	raw, err := conn.SyscallConn()
	if err == nil {
		var optionErr error
		err = raw.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_NO_CHECK, 1) })
		err = errors.Join(err, optionErr)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

func (w *Warden) receive(ctx context.Context, conn *net.UDPConn) error {
	for b := make([]byte, maxMessage); ; {
		n, err := conn.Read(b)
		if err != nil {
			return errors.Join(ctx.Err(), err)
		}
		w.Renew(b[:n])
	}
}

// ask sends the current questions to those of their addresses that are reached from one network namespace.
func (w *Warden) ask(conn *net.UDPConn, port uint16, side link.Side) {
	for _, q := range w.Questions(time.Now()) {
		for _, to := range q.To {
			if !side.Has(to) {
				continue
			}
			// Datagrams for a dead neighbour fill the socket's buffer, and must not hold up the others for long.
			_ = conn.SetWriteDeadline(time.Now().Add(Interval / 10))
			_, _ = conn.WriteToUDPAddrPort(q.Data, netip.AddrPortFrom(to, port)) // it is asked again
		}
	}
}

// Listener calls take with each question that reaches the node, until ctx ends. take may keep both arguments.
type Listener func(ctx context.Context, take func(question []byte, reply func([]byte))) error

// OnPort returns the listener for questions to a port. It leaves the port to its owner.
func OnPort(port uint16, t link.Tunnel) Listener {
	return func(ctx context.Context, take func([]byte, func([]byte))) error {
		return presence.Listen(ctx, port, t, QuestionMagic, take)
	}
}
